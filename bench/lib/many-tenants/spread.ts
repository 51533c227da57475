/** The CPU time of a server and our client for requests that go to one tenant after another. */
import { compare, forEach, type Side, type Site, startSite } from './site.ts';

const tables = 40;
const usualLoad = { callsAtOnce: 8, perRound: 2000, countsClient: true };
const fullLoad = { callsAtOnce: 64, perRound: 10_000, countsClient: false };
const warmUpRounds = 15;
const statements = {
  read: 'SELECT * FROM t7 WHERE id = ?',
  write: 'UPDATE t7 SET count = count + 1 WHERE id = ?',
} as const;

/** Successive rounds continue the cycle, so each request goes to the least recently used tenant. */
function requests(
  { client, meter }: Site,
  kind: keyof typeof statements,
  tenants: number,
  load = usualLoad,
): Side {
  let next = 0;
  return async () => {
    await meter().untilQuiet();
    const [servers, own] = [meter(), process.cpuUsage()];
    await forEach(load.perRound, load.callsAtOnce, () => {
      const database = client.database(`tenant-${next++ % tenants}`);
      return database[kind === 'read' ? 'query' : 'exec'](statements[kind], [1]);
    });
    const { system, user } = process.cpuUsage(own);
    const clientMs = load.countsClient ? (system + user) / 1000 : 0;
    return (servers.usage().cpuMs + clientMs) / load.perRound;
  };
}

export async function compareSpread(counts: readonly number[], rounds: number): Promise<void> {
  const site = await startSite(1);
  try {
    await addTenants(site, Math.max(...counts));
    for (const count of counts) {
      for (const kind of ['read', 'write'] as const) {
        const title = `a ${kind} spread over ${count} tenants, beside one tenant`;
        await compare(title, requests(site, kind, count), requests(site, kind, 1), rounds);
      }
    }
  } finally {
    await site.stop();
  }
}

/** Compares a server under full load with one of another checkout. The client's time does not count. */
export async function compareFullLoad(
  checkout: string,
  counts: readonly number[],
  rounds: number,
): Promise<void> {
  const [now, before] = await Promise.all([startSite(1), startSite(1, { checkout })]);
  try {
    await Promise.all([now, before].map((site) => addTenants(site, Math.max(...counts))));
    for (const count of [1, ...counts]) {
      for (const kind of ['read', 'write'] as const) {
        const title = `a ${kind} to one of ${count} tenants, beside the earlier build`;
        const own = requests(now, kind, count, fullLoad);
        const earlier = requests(before, kind, count, fullLoad);
        // The earlier build is also the control, and would otherwise be further into its warm-up.
        for (let round = 0; round < warmUpRounds; round++) await Promise.all([own(), earlier()]);
        await compare(title, own, earlier, rounds);
      }
    }
  } finally {
    await Promise.all([now.stop(), before.stop()]);
  }
}

async function addTenants({ client }: Site, count: number): Promise<void> {
  const schema = Array.from(
    { length: tables },
    (_, i) => `CREATE TABLE t${i} (id INTEGER PRIMARY KEY, name TEXT NOT NULL, count INTEGER);
      CREATE INDEX t${i}_by_name ON t${i} (name); INSERT INTO t${i} VALUES (1, 'first', 0);`,
  );
  await client.database('template').exec(`BEGIN; ${schema.join('')} COMMIT`);
  await forEach(count, 16, (i) => client.copy('template', `tenant-${i}`));
}
