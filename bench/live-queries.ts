/**
 * Measures live queries on a follower in a three-server cluster.
 *
 *   node --import=tsx bench/live-queries.ts [SECONDS] [QUERIES,QUERIES…]
 *
 * Runs distinct small queries at 1000 writes per second. Each query shows the newest rows of one
 * room, and each write goes to one of 1000 rooms at random. The round without queries is the
 * baseline.
 *
 *   node --import=tsx bench/live-queries.ts large
 *
 * Uses 1 MB results. Measures the bytes that a one-row write sends to 100 subscribers, and other
 * clients' latency while 1000 distinct queries start. Requires curl.
 */
import { execFile } from 'node:child_process';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect, type Database } from '../src/client/index.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { metricOf } from '../test/support/subscriber.ts';
import { until } from '../test/support/until.ts';
import { cpuTimeUs, watchMemory } from './lib/machine/processes.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { writeEvenly } from './lib/traffic/even-writes.ts';

const [seconds = '10', counts = '0,100,1000'] = process.argv.slice(2);
const rooms = 1000;
const rowCount = 100_000;
const warmUpMs = 3000;
const newest = 'SELECT id, sent, text FROM messages WHERE room = ? ORDER BY id DESC LIMIT 10';

const surroundings = await surroundingsFor({ networkDelayMs: 0, syncDelayMs: 0 }, tmpdir());
const cluster = await ThreeServers.start(ourKind({}), surroundings);
try {
  const leader = await cluster.leader();
  const follower = cluster.servers.find(({ address }) => address !== leader) as ServerProcess;
  const writer = await connect({ servers: [leader], database: 'chat', connections: 64 });
  const report = seconds === 'large' ? largeResults : smallResults;
  process.stdout.write(`${(await report(writer, follower)).join('\n')}\n`);
  writer.close();
} finally {
  await cluster.stop();
  await surroundings.close();
}

async function smallResults(writer: Database, follower: ServerProcess): Promise<string[]> {
  await writer.exec(`
    CREATE TABLE messages (room, id, sent, text, PRIMARY KEY (room, id)) WITHOUT ROWID;
    WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${rowCount})
    INSERT INTO messages SELECT i % ${rooms}, -i, 0, hex(randomblob(25)) FROM n`);
  const rows = [
    '| live queries | writes/s | runs/s | lines/s | write to line, median / p99 | CPU | memory |',
    '|---|---|---|---|---|---|---|',
  ];
  for (const count of counts.split(',')) rows.push(await measure(Number(count), writer, follower));
  return rows;
}

/**
 * Measures `count` live queries while writes are running, and returns the figures as one row of the
 * results table. CPU time and memory are measured on the follower.
 * @throws if a query misses the last write to the chat room that it watches
 */
async function measure(count: number, writer: Database, follower: ServerProcess): Promise<string> {
  const reader = await connect({ servers: [follower.address], database: 'chat' });
  const shown = new Map<number, number>();
  let delaysMs: number[] = [];
  const loops = Array.from({ length: count }, async (_, room) => {
    for await (const rows of reader.live<{ id: number; sent: number }>(newest, [room])) {
      const known = shown.get(room) ?? Number.POSITIVE_INFINITY;
      for (const { id, sent } of rows) if (id > known) delaysMs.push(performance.now() - sent);
      shown.set(room, rows[0]?.id ?? 0);
    }
  });
  await until(
    () => shown.size === count,
    () => 'the first results',
  );
  await write(writer, warmUpMs);
  delaysMs = [];
  const sample = async () => [
    await metricOf(follower.address, 'dqlited_live_query_runs_total'),
    await metricOf(follower.address, 'dqlited_subscription_lines_total{kind="live"}'),
    cpuTimeUs(follower.processId) / 10_000,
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

/** Inserts messages into random chat rooms at a steady rate, and returns the number of writes. */
function write(writer: Database, forMs: number): Promise<number> {
  const insert = writer.prepare(`INSERT INTO messages
    SELECT ?1, max(id) + 1, ?2, hex(randomblob(25)) FROM messages WHERE room = ?1`);
  const room = (): number => Math.floor(Math.random() * rooms);
  return writeEvenly(() => insert.exec([room(), performance.now()]), forMs);
}

async function largeResults(writer: Database, follower: ServerProcess): Promise<string[]> {
  await writer.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, n, pad);
    INSERT INTO t SELECT value, 0, hex(randomblob(45)) FROM generate_series(1, 10000)`);
  return [await measurePatch(writer, follower), ...(await measureFlood(follower))];
}

async function measurePatch(writer: Database, { address }: ServerProcess): Promise<string> {
  const clients = Array.from({ length: 100 }, () => subscribe(address, 'SELECT * FROM t'));
  const bytesAfter = async (lines: number): Promise<number> => {
    await until(
      () => clients.every(({ counts }) => counts.results >= lines),
      () => `${lines} results`,
    );
    return clients.reduce((sum, { socket }) => sum + socket.bytesRead, 0);
  };
  const first = await bytesAfter(1);
  await writer.exec('UPDATE t SET n = 1 WHERE id = 5000');
  const patches = (await bytesAfter(2)) - first;
  for (const { socket } of clients) socket.destroy();
  return `100 subscribers: ${first} bytes for the first result, ${patches} for a one-row write`;
}

async function measureFlood(server: ServerProcess): Promise<string[]> {
  const { address } = server;
  const startedAt = performance.now();
  const resident = watchMemory([() => server.residentBytes()]);
  const clients: ReturnType<typeof subscribe>[] = [];
  const isDone = (): boolean =>
    clients.length > 0 &&
    clients.every(({ counts, socket }) => counts.results > 0 || socket.closed);
  const probe = async (name: string, ...args: string[]): Promise<string> => {
    const timesMs: number[] = [];
    for (; !isDone(); await pause(50)) timesMs.push(await curlMs(...args));
    timesMs.sort((a, b) => a - b);
    const [median, worst] = [timesMs[timesMs.length >> 1], timesMs.at(-1)];
    return `${name}: median ${median} ms, worst ${worst} ms of ${timesMs.length}`;
  };
  const probes = Promise.all([
    probe('/livez', `http://${address}/livez`),
    probe('SELECT 1', '-d', 'SELECT 1', `http://${address}/chat`),
  ]);
  for (let i = 1; i <= 1000; i++) clients.push(subscribe(address, `SELECT * FROM t WHERE ${i}`));
  let heldBytes = 0;
  for (; !isDone(); await pause(500)) {
    heldBytes = Math.max(heldBytes, await metricOf(address, 'dqlited_live_query_memory_bytes'));
  }
  const tookSeconds = Math.round((performance.now() - startedAt) / 1000);
  const responses = await probes;
  const served = clients.filter(({ counts }) => counts.results > 0).length;
  for (const { socket } of clients) socket.destroy();
  const [held, peak] = [heldBytes, resident()[0] ?? 0].map((bytes) =>
    Math.round(bytes / 1024 ** 2),
  );
  return [
    `1000 different queries: ${served} served in ${tookSeconds} s; at most ${held} MiB of results, ${peak} MiB resident`,
    ...responses,
  ];
}

/** Opens a subscription that only counts its results, to keep its CPU use low. */
function subscribe(address: string, sql: string) {
  const { hostname, port } = new URL(`http://${address}`);
  const socket = createConnection(Number(port), hostname);
  const counts = { results: 0 };
  socket.write(
    `POST /chat/live?format=patch HTTP/1.0\r\ncontent-length: ${sql.length}\r\n\r\n${sql}`,
  );
  let tail = '';
  socket.on('data', (bytes: Buffer) => {
    tail = (tail + bytes.subarray(-3)).slice(-3);
    if (tail === ']}\n') counts.results++;
  });
  return { counts, socket };
}

/**
 * Returns the latency of a request on a new connection. curl measures it, because this process is
 * busy with the subscribers.
 */
async function curlMs(...args: string[]): Promise<number> {
  const flags = ['-sf', '--noproxy', '*', '-o', '/dev/null', '-w', '%{time_total}'];
  const { stdout } = await promisify(execFile)('curl', [...flags, ...args]);
  return Math.round(1000 * Number(stdout));
}
