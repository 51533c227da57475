import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Cell } from '../comparison/cells.ts';

/** The load generator's report for one benchmark case (see bench/lib/load/measure.go). */
export interface LoadReport {
  readonly seconds: number;
  /** The number of successful operations. */
  readonly operations: number;
  /** The number of successful write operations. */
  readonly writes: number;
  /** The number of attempts that conflicted with another transaction and were retried. */
  readonly conflicts: number;
  /** The latency of successful operations. */
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
  /** The time between consecutive successes on a connection, including any failed attempts. */
  readonly p99WaitUs: number;
  readonly longestWaitUs: number;
  /** The operation counts of the slowest and the fastest connection. */
  readonly fewest: number;
  readonly most: number;
  /** The number of successful operations in each second of the run. */
  readonly inSecond: readonly number[];
  /** Error counts, keyed by message. */
  readonly errors: Readonly<Record<string, number>>;
  /** The load generator's CPU time. */
  readonly clientCpuUs: number;
}

/** The load generator for servers that speak the dqlite protocol. */
export const dqliteLoad = join(import.meta.dirname, '../../bin/load');

/**
 * Builds the load generator.
 * @throws Error if Go or its modules are missing
 */
export function buildLoad(): void {
  buildGo(dqliteLoad, ['-tags', 'nosqlite3', '.']);
}

/**
 * Builds a Go program with the modules in bench/lib/load.
 * @param withC whether to enable cgo
 */
export function buildGo(program: string, args: readonly string[], withC = false): void {
  mkdirSync(join(program, '..'), { recursive: true });
  const all = ['build', '-o', program, ...args];
  try {
    execFileSync('go', all, {
      cwd: join(import.meta.dirname, '../load'),
      // biome-ignore lint/style/noProcessEnv: build tools need the environment of the caller
      env: { ...process.env, CGO_ENABLED: withC ? '1' : '0' },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  } catch (error) {
    throw new Error(`the load program needs Go: go ${all.join(' ')}: ${(error as Error).message}`);
  }
}

/** The servers to run the load against. */
export interface Target {
  readonly addresses: readonly string[];
  /** A directory with `tls.crt`, `tls.key` and `ca.crt`. If undefined, TLS is not used. */
  readonly certificates?: string | undefined;
  /**
   * The SQL statement with which the load generator begins the transactions of the workloads in
   * bench/lib/load/applications.go. If undefined, the load generator uses its default for the kind of
   * server.
   */
  readonly begin?: string | undefined;
  /** Further settings of the load generator. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** Creates the benchmark's tables. */
export async function prepareTables(target: Target, program = dqliteLoad): Promise<void> {
  await run(program, ['prepare', target.addresses.join(',')], target, () => {});
}

/**
 * Runs the workload of one benchmark case.
 * @param onBegin called once all connections are open, before the first operation
 */
export async function runLoad(
  target: Target,
  cell: Cell<string>,
  durationMs: number,
  onBegin: () => void = () => {},
  program = dqliteLoad,
): Promise<LoadReport> {
  const { workload, connections } = cell;
  const args = [
    'run',
    target.addresses.join(','),
    workload,
    String(connections),
    String(durationMs),
  ];
  const lines = await run(program, args, target, onBegin);
  return JSON.parse(lines.at(-1) ?? '') as LoadReport;
}

/** A load generator that keeps its connections open, and runs a number of operations on demand. */
export interface BatchLoad {
  /** @throws Error unless all operations succeed */
  run(operations: number): Promise<LoadReport>;
  close(): void;
}

export function startBatchLoad(target: Target, { workload, connections }: Cell<string>): BatchLoad {
  const args = ['batches', target.addresses.join(','), workload, String(connections)];
  const child = spawn(dqliteLoad, args, {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: environmentFor(target),
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async run(operations) {
      child.stdin.write(`${operations}\n`);
      const { done, value } = await lines.next();
      if (done) throw new Error('the load program has ended');
      const report = JSON.parse(value) as LoadReport;
      if (report.operations === operations) return report;
      throw new Error(`${workload}: ${Object.keys(report.errors)[0] ?? 'the batch timed out'}`);
    },
    close: () => child.stdin.end(),
  };
}

/** Returns the environment for a load generator. */
export function environmentFor({
  begin = '',
  certificates = '',
  environment,
}: Target): NodeJS.ProcessEnv {
  // biome-ignore lint/style/noProcessEnv: the program inherits the environment
  return { ...process.env, ...environment, LOAD_BEGIN: begin, LOAD_CERTIFICATES: certificates };
}

/** Runs a program and returns its output lines. Calls `onFirst` when the first line arrives. */
async function run(
  program: string,
  args: readonly string[],
  target: Target,
  onFirst: () => void,
): Promise<string[]> {
  const child = spawn(program, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: environmentFor(target),
  });
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const exited = new Promise<number | null>((resolve, reject) => {
    child.once('exit', resolve);
    child.once('error', reject);
  });
  const lines: string[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    if (lines.push(line) === 1) onFirst();
  }
  const code = await exited;
  process.removeListener('exit', kill);
  if (code !== 0) throw new Error(`the load program ended with exit code ${code}`);
  return lines;
}
