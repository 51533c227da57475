/**
 * Measures how fast one server loads an SQL dump and a CSV file, relative to the `sqlite3` shell. Each
 * round starts a new server, and runs the shell twice, which gives the control.
 *
 * Usage: node --import=tsx bench/loading.ts [--rows N] [--rounds N] [--before COMMIT|PATH] [FILE…]
 *
 * Each FILE is a further input, whose name ends with .sql or .csv. With `--before`, this instead
 * measures how long another client's reads by key take during the load, in both versions.
 */
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { connect } from '../src/client/index.ts';
import { directoryUntilExit, program, startDaemon } from '../test/support/daemon.ts';
import { table } from './lib/comparison/table.ts';
import { buildIn } from './lib/regress/builds.ts';
import { medianAndRange } from './lib/shop/report.ts';
import { checkoutOf } from './lib/systems/kinds.ts';

const { positionals: files, values: options } = parseArgs({
  allowPositionals: true,
  options: {
    rows: { type: 'string', default: '400000' },
    rounds: { type: 'string', default: '3' },
    before: { type: 'string' },
  },
});
const directory = directoryUntilExit();
const readIntervalMs = 2;
const warmUpReads = 3000;

/** Returns the shell commands that load a file into `new.db`, and into a server's database `app`. */
function commandsFor(path: string): { readonly native: string; readonly ours: string } {
  if (path.endsWith('.sql'))
    return { native: `sqlite3 new.db < '${path}'`, ours: `sql app < '${path}'` };
  return {
    native: `sqlite3 new.db '.import --csv "${path}" t'`,
    ours: `import app '${path}' --table t`,
  };
}

function secondsOf(command: string): number {
  const startedAt = performance.now();
  execFileSync('sh', ['-c', command], { cwd: directory, stdio: 'pipe' });
  return (performance.now() - startedAt) / 1000;
}

function inShell(command: string): number {
  rmSync(join(directory, 'new.db'), { force: true });
  return secondsOf(command);
}

async function withServer<Result>(
  command: string,
  work: (address: string) => Promise<Result> | Result,
): Promise<Result> {
  const data = mkdtempSync(join(directory, 'data-'));
  const daemon = await startDaemon({ command, directory: data });
  try {
    return await work(daemon.address);
  } finally {
    await daemon.kill();
    rmSync(data, { recursive: true });
  }
}

/** Returns the sorted times of the reads from another database while a shell command runs. */
async function readsMsDuring(load: string, address: string): Promise<number[]> {
  const client = await connect({ servers: [address], database: 'other', connections: 1 });
  await client.run("CREATE TABLE t AS SELECT 'a' AS v");
  const read = () => client.query('SELECT v FROM t WHERE rowid = ?', [1]);
  for (let i = 0; i < warmUpReads; i++) await read();
  const times: number[] = [];
  const loading = promisify(execFile)('sh', ['-c', load], { cwd: directory });
  const readAll = async (): Promise<void> => {
    while ((loading.child.exitCode ?? loading.child.signalCode) === null) {
      const startedAt = performance.now();
      await read();
      times.push(performance.now() - startedAt);
      await pause(readIntervalMs);
    }
  };
  await Promise.all([loading, readAll()]).finally(() => client.close());
  return times.sort((a, b) => a - b);
}

/** Returns a table row with the spread of each figure over the rounds. */
function rowOf(title: string, rounds: readonly (readonly number[])[]): string[] {
  const columns = (rounds[0] ?? []).map((_, at) => rounds.map((round) => round[at] as number));
  return [title, ...columns.map((values) => medianAndRange(values))];
}

async function speeds(paths: readonly string[], command: string): Promise<string[][]> {
  const rows = [['', 'seconds', "the shell's seconds", 'relative speed', 'control']];
  for (const path of paths) {
    const { native, ours } = commandsFor(path);
    const rounds: number[][] = [];
    while (rounds.length < Number(options.rounds)) {
      const shell = inShell(native);
      const seconds = await withServer(command, (address) =>
        secondsOf(`'${command}' ${ours} --servers ${address}`),
      );
      rounds.push([seconds, shell, shell / seconds, shell / inShell(native)]);
    }
    rows.push(rowOf(basename(path), rounds));
  }
  return rows;
}

async function waits(
  paths: readonly string[],
  commands: Readonly<Record<string, string>>,
): Promise<string[][]> {
  const rows = [['a read beside', 'median ms', 'p99 ms', 'worst ms']];
  for (const path of paths) {
    const sides = Object.entries(commands).map(([name, command]) => ({
      name,
      command,
      rounds: [] as number[][],
    }));
    for (let round = 0; round < Number(options.rounds); round++) {
      for (const { command, rounds } of round % 2 === 0 ? sides : sides.toReversed()) {
        const times = await withServer(command, (address) =>
          readsMsDuring(`'${command}' ${commandsFor(path).ours} --servers ${address}`, address),
        );
        rounds.push([0.5, 0.99, 1].map((part) => times[Math.ceil(part * times.length) - 1] ?? 0));
      }
    }
    rows.push(...sides.map(({ name, rounds }) => rowOf(`${basename(path)}, ${name}`, rounds)));
  }
  return rows;
}

execFileSync('sqlite3', [
  join(directory, 'source.db'),
  `CREATE TABLE orders (id INTEGER PRIMARY KEY, ref TEXT, customer INT, created INT, total INT, note TEXT);
  INSERT INTO orders SELECT value, hex(randomblob(16)), abs(random() % 20000), 1600000000 + value,
    abs(random() % 100000), hex(randomblob(30)) FROM generate_series(1, ${Number(options.rows)})`,
]);
secondsOf('sqlite3 source.db .dump > dump.sql');
secondsOf("sqlite3 -csv -header source.db 'SELECT * FROM orders' > orders.csv");

execFileSync(program, ['--version']);
const now = buildIn(join(import.meta.dirname, '..')).program;
const before = options.before && buildIn(checkoutOf(options.before)).program;
const paths = ['dump.sql', 'orders.csv', ...files.map((file) => resolve(file))];
process.stdout.write(table(await (before ? waits(paths, { now, before }) : speeds(paths, now))));
