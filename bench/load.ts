import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Cell } from './cells.ts';

/** The report of the load program for one cell (bench/load/measure.go). */
export interface LoadReport {
  readonly seconds: number;
  /** Successful operations. */
  readonly operations: number;
  /** Successful operations that wrote. */
  readonly writes: number;
  /** Attempts that lost against another transaction, and ran again. */
  readonly conflicts: number;
  /** The latency of successful operations. */
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
  /** The time from one success of a connection to its next, with the failed attempts in between. */
  readonly p99WaitUs: number;
  readonly longestWaitUs: number;
  /** The operations of the slowest connection, and of the fastest. */
  readonly fewest: number;
  readonly most: number;
  /** Successful operations in each second. */
  readonly inSecond: readonly number[];
  /** How often each error came, by its text. */
  readonly errors: Readonly<Record<string, number>>;
  /** The processor time of the load program. */
  readonly clientCpuUs: number;
}

/** The load program for servers that speak dqlite's protocol. */
export const dqliteLoad = join(import.meta.dirname, 'bin/load');

/** Builds the load program. @throws Error when Go or its modules are missing */
export function buildLoad(): void {
  buildGo(dqliteLoad, ['-tags', 'nosqlite3', '.']);
}

/** Builds a program from the modules of bench/load. @param withC it has parts in C */
export function buildGo(program: string, args: readonly string[], withC = false): void {
  mkdirSync(join(program, '..'), { recursive: true });
  const all = ['build', '-o', program, ...args];
  try {
    execFileSync('go', all, {
      cwd: join(import.meta.dirname, 'load'),
      // biome-ignore lint/style/noProcessEnv: build tools need the environment of the caller
      env: { ...process.env, CGO_ENABLED: withC ? '1' : '0' },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  } catch (error) {
    throw new Error(`the load program needs Go: go ${all.join(' ')}: ${(error as Error).message}`);
  }
}

/** The servers that get the load. */
export interface Target {
  readonly addresses: readonly string[];
  /** A directory with `tls.crt`, `tls.key` and `ca.crt`. Undefined: in plain text. */
  readonly certificates?: string | undefined;
  /** Begins the transactions of bench/load/applications.go. Undefined: the usual statement of the server. */
  readonly begin?: string | undefined;
}

/** Makes the tables. */
export async function prepareTables(target: Target, program = dqliteLoad): Promise<void> {
  await run(program, ['prepare', target.addresses.join(',')], target, () => {});
}

/** Runs the load of one cell. @param onBegin called when all connections are open, before the first operation */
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

/** The variables of a load program. */
export function environmentFor({ begin = '', certificates = '' }: Target): NodeJS.ProcessEnv {
  // biome-ignore lint/style/noProcessEnv: the program inherits the environment
  return { ...process.env, LOAD_BEGIN: begin, LOAD_CERTIFICATES: certificates };
}

/** Returns the lines that the program printed; `onFirst` is called at the first one. */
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
