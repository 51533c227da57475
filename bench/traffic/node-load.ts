/**
 * A port of the Go load generator (bench/load) to the TypeScript client. Prints "ready", and then
 * its report as one line of JSON.
 *
 * Arguments: run ADDRESS[,ADDRESS...] read|insert CONNECTIONS MILLISECONDS
 */
import { connect, type Database } from '../../packages/client/src/index.ts';
import type { LoadReport } from './load.ts';

/**
 * The number of rows in the `data` table. It must match the row count in bench/load/workloads.go.
 */
const dataRows = 10_000;
const text = '0123456789'.repeat(10);
/**
 * The first second is not measured. JavaScript is slow until the JIT has warmed up, but that does
 * not matter to applications that run for days.
 */
const warmUpMs = 1000;

const workloads: Readonly<Record<string, (database: Database) => () => Promise<void>>> = {
  read: (database) => {
    const read = database.prepare('SELECT text FROM data WHERE id = ?');
    return async () => {
      const rows = await read.query([1 + Math.floor(Math.random() * dataRows)]);
      if (rows.length !== 1) throw new Error(`${rows.length} rows instead of 1`);
    };
  },
  insert: (database) => {
    const insert = database.prepare('INSERT INTO log (text) VALUES (?)');
    return async () => void (await insert.exec([text]));
  },
};

/** Repeats the operation for `ms`, and returns the latencies in microseconds. */
async function repeat(operation: () => Promise<void>, ms: number): Promise<number[]> {
  const latencies: number[] = [];
  const end = performance.now() + ms;
  for (let at = performance.now(); at < end; ) {
    await operation();
    const now = performance.now();
    latencies.push((now - at) * 1000);
    at = now;
  }
  return latencies;
}

async function run(
  addresses: string,
  workload: string,
  connections: number,
  ms: number,
): Promise<LoadReport> {
  const database = await connect({
    servers: addresses.split(','),
    database: 'bench',
    connections,
  });
  const operation = workloads[workload]?.(database);
  if (operation === undefined) throw new Error(`no such workload: ${workload}`);
  const onAll = (forMs: number) =>
    Promise.all(Array.from({ length: connections }, () => repeat(operation, forMs)));
  await onAll(warmUpMs);
  process.stdout.write('ready\n');
  const [before, begin] = [process.cpuUsage(), performance.now()];
  const latencies = await onAll(ms);
  const seconds = (performance.now() - begin) / 1000;
  const { system, user } = process.cpuUsage(before);
  database.close();
  const counts = latencies.map(({ length }) => length);
  const sorted = latencies.flat().sort((a, b) => a - b);
  const at = (percent: number) => sorted[Math.floor((sorted.length * percent) / 100)] ?? 0;
  const [p50Us, p99Us, maxUs] = [at(50), at(99), sorted.at(-1) ?? 0];
  return {
    seconds,
    operations: sorted.length,
    writes: workload === 'insert' ? sorted.length : 0,
    p50Us,
    p99Us,
    maxUs,
    p99WaitUs: p99Us,
    longestWaitUs: maxUs,
    fewest: Math.min(...counts),
    most: Math.max(...counts),
    errors: {},
    conflicts: 0,
    inSecond: [],
    clientCpuUs: system + user,
  };
}

const [, addresses = '', workload = '', connections, ms] = process.argv.slice(2);
const report = await run(addresses, workload, Number(connections), Number(ms));
process.stdout.write(`${JSON.stringify(report)}\n`);
