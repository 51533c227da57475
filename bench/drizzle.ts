/**
 * Compares Drizzle with `@libsql/client` over HTTPS and over a WebSocket, on the leader of three
 * servers, in paired rounds with a control. It needs Node.js 26, which the servers then use too.
 *
 *   node --import=tsx bench/drizzle.ts [--rounds N] [--ms N] [--callers N]
 */
import { delimiter, dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { items, itemsTable, times } from './lib/cliffs/orms.ts';
import { load } from './lib/cliffs/packages.ts';
import { Site } from './lib/cliffs/site.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { pairedRatio } from './lib/shop/report.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '7' },
    ms: { type: 'string', default: '700' },
    callers: { type: 'string', default: '16' },
  },
});
const warmUpRounds = 3;
const rows = 10_000;

const { eq } = load('drizzle-orm');
const { drizzle } = load('drizzle-orm/libsql/web');
type Database = ReturnType<typeof drizzle>;

const someRow = () => eq(items.id, 1 + Math.floor(Math.random() * rows));
const read = (db: Database) => db.select().from(items).where(someRow());
const insert = (db: Database) => db.insert(items).values({ amount: 1, note: 'new' });
const workloads: Readonly<Record<string, (db: Database) => Promise<unknown>>> = {
  'read by key': read,
  insert,
  'transaction of a read and an insert': (db) =>
    db.transaction((tx: Database) => read(tx).then(() => insert(tx))),
};

/** Returns the operations per second of all callers together. */
async function rateOf(operate: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  let count = 0;
  const call = async (): Promise<void> => {
    for (; performance.now() - start < Number(values.ms); count++) await operate();
  };
  await Promise.all(times(Number(values.callers), call));
  return (1000 * count) / (performance.now() - start);
}

// The servers take `node` from the PATH.
const { env } = process;
env.PATH = `${dirname(process.execPath)}${delimiter}${env.PATH}`;
const site = await Site.start(3, undefined);
try {
  const { address, database, secure } = await site.target(
    await site.create({ tables: itemsTable(rows) }),
  );
  const clients: Database[] = ['https', 'wss', 'https'].map((scheme) =>
    drizzle({
      connection: { url: `${scheme}://${address}/${database}/`, authToken: secure?.token },
    }),
  );
  const lines = [['per second', 'https:', 'wss:', 'ratio', 'control']];
  for (const [name, operate] of Object.entries(workloads)) {
    const sides = clients.map((db) => ({ db, rates: [] as number[] }));
    for (let round = -warmUpRounds; round < Number(values.rounds); round++) {
      for (const { db, rates } of round % 2 === 0 ? sides : sides.toReversed()) {
        const rate = await rateOf(() => operate(db));
        if (round >= 0) rates.push(rate);
      }
    }
    const [http = [], ws = [], control = []] = sides.map(({ rates }) => rates);
    const medians = [http, ws].map((rates) => number(spreadOf(rates).median));
    lines.push([name, ...medians, pairedRatio(ws, http), pairedRatio(control, http)]);
  }
  process.stdout.write(table(lines));
  for (const db of clients) db.$client.close();
} finally {
  await site.stop();
}
