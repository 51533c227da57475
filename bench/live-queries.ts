/**
 * Different live queries on a follower, beside 1000 writes a second on three servers. Each query shows the newest rows of one room, and each
 * write goes to a random room of 1000. The round without queries is the control.
 *
 *   node --import=tsx bench/live-queries.ts [SECONDS] [QUERIES,QUERIES…]
 */
import { tmpdir } from 'node:os';
import { connect, type Database } from '../packages/client/src/index.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { metricOf } from '../test/support/subscriber.ts';
import { until } from '../test/support/until.ts';
import { writeEvenly } from './even-writes.ts';
import { ourKind } from './kinds.ts';
import { processorUs, watchMemory } from './processes.ts';
import { surroundingsFor } from './surroundings.ts';
import { ThreeServers } from './three-servers.ts';

const [seconds = '10', counts = '0,100,1000'] = process.argv.slice(2);
const ROOMS = 1000;
const ROWS = 100_000;
const WARM_UP_MS = 3000;
const NEWEST = 'SELECT id, sent, text FROM messages WHERE room = ? ORDER BY id DESC LIMIT 10';

const surroundings = await surroundingsFor({ networkDelayMs: 0, syncDelayMs: 0 }, tmpdir());
const cluster = await ThreeServers.start(ourKind({}), surroundings);
try {
  const leader = await cluster.leader();
  const follower = cluster.servers.find(({ address }) => address !== leader) as ServerProcess;
  const writer = await connect({ servers: [leader], database: 'chat', connections: 64 });
  await writer.exec(`
    CREATE TABLE messages (room, id, sent, text, PRIMARY KEY (room, id)) WITHOUT ROWID;
    WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
    INSERT INTO messages SELECT i % ${ROOMS}, -i, 0, hex(randomblob(25)) FROM n`);
  const rows = [
    '| live queries | writes/s | runs/s | lines/s | write to line, median / p99 | processor | memory |',
    '|---|---|---|---|---|---|---|',
  ];
  for (const count of counts.split(',')) rows.push(await measure(Number(count), writer, follower));
  process.stdout.write(`${rows.join('\n')}\n`);
  writer.close();
} finally {
  await cluster.stop();
  await surroundings.close();
}

/** A row of the table. Processor time and memory are those of the follower. @throws when a query lacks the last write of its room */
async function measure(count: number, writer: Database, follower: ServerProcess): Promise<string> {
  const reader = await connect({ servers: [follower.address], database: 'chat' });
  const shown = new Map<number, number>();
  let delaysMs: number[] = [];
  const loops = Array.from({ length: count }, async (_, room) => {
    for await (const rows of reader.live<{ id: number; sent: number }>(NEWEST, [room])) {
      const known = shown.get(room) ?? Number.POSITIVE_INFINITY;
      for (const { id, sent } of rows) if (id > known) delaysMs.push(performance.now() - sent);
      shown.set(room, rows[0]?.id ?? 0);
    }
  });
  await until(
    () => shown.size === count,
    () => 'the first results',
  );
  await write(writer, WARM_UP_MS);
  delaysMs = [];
  const sample = async () => [
    await metricOf(follower.address, 'dqlited_live_query_runs_total'),
    await metricOf(follower.address, 'dqlited_subscription_lines_total{kind="live"}'),
    processorUs(follower.processId) / 10_000,
  ];
  const peaks = watchMemory([() => follower.residentBytes()]);
  const before = await sample();
  const startedAt = performance.now();
  const writes = await write(writer, 1000 * Number(seconds));
  const rate = (amount: number): number =>
    Math.round((1000 * amount) / (performance.now() - startedAt));
  const [runs, lines, percent] = (await sample()).map((value, i) => rate(value - (before[i] ?? 0)));
  const writeRate = rate(writes);
  const megabytes = Math.round((peaks()[0] ?? 0) / 1024 ** 2);
  const last = await writer.query<{ room: number; id: number }>(
    'SELECT room, max(id) AS id FROM messages WHERE room < ? GROUP BY room',
    [count],
  );
  await until(
    () => last.every(({ id, room }) => shown.get(room) === id),
    () => 'the last results',
  );
  reader.close();
  await Promise.all(loops);
  delaysMs.sort((a, b) => a - b);
  const at = (part: number) => delaysMs[Math.floor(part * delaysMs.length)]?.toFixed(0);
  const delay = count === 0 ? '' : `${at(0.5)} / ${at(0.99)} ms`;
  return `| ${count} | ${writeRate} | ${runs} | ${lines} | ${delay} | ${percent} % | ${megabytes} MiB |`;
}

/** Returns the number of writes. */
function write(writer: Database, forMs: number): Promise<number> {
  const insert = writer.prepare(`INSERT INTO messages
    SELECT ?1, max(id) + 1, ?2, hex(randomblob(25)) FROM messages WHERE room = ?1`);
  const room = (): number => Math.floor(Math.random() * ROOMS);
  return writeEvenly(() => insert.exec([room(), performance.now()]), forMs);
}
