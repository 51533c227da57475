/** The CPU time of a server and our client for requests that go to one tenant after another. */
import { compare, forEach, type Side, type Site, startSite } from './site.ts';

const tables = 40;
const callsAtOnce = 8;
const requestsPerRound = 2000;
const statements = {
  read: 'SELECT * FROM t7 WHERE id = ?',
  write: 'UPDATE t7 SET count = count + 1 WHERE id = ?',
} as const;

/** Successive rounds continue the cycle, so each request goes to the least recently used tenant. */
function requests({ client, meter }: Site, kind: keyof typeof statements, tenants: number): Side {
  let next = 0;
  return async () => {
    await meter().untilQuiet();
    const [servers, own] = [meter(), process.cpuUsage()];
    await forEach(requestsPerRound, callsAtOnce, () => {
      const database = client.database(`tenant-${next++ % tenants}`);
      return database[kind === 'read' ? 'query' : 'exec'](statements[kind], [1]);
    });
    const { system, user } = process.cpuUsage(own);
    return (servers.usage().cpuMs + (system + user) / 1000) / requestsPerRound;
  };
}

export async function compareSpread(counts: readonly number[], rounds: number): Promise<void> {
  const site = await startSite(1);
  try {
    const schema = Array.from(
      { length: tables },
      (_, i) => `CREATE TABLE t${i} (id INTEGER PRIMARY KEY, name TEXT NOT NULL, count INTEGER);
        CREATE INDEX t${i}_by_name ON t${i} (name); INSERT INTO t${i} VALUES (1, 'first', 0);`,
    );
    await site.client.database('template').exec(`BEGIN; ${schema.join('')} COMMIT`);
    await forEach(Math.max(...counts), 16, (i) => site.client.copy('template', `tenant-${i}`));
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
