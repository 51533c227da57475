/**
 * Measures how fast one server loads an SQL dump and a CSV file, relative to the `sqlite3` shell. Each
 * round starts a new server, and runs the shell twice, which gives the control.
 *
 * Usage: node --import=tsx bench/loading.ts [--rows N] [--rounds N] [--before COMMIT] [FILE…]
 *
 * Each FILE is a further input, whose name ends with .sql or .csv.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { directoryUntilExit, program, startDaemon } from '../test/support/daemon.ts';
import { table } from './comparison/table.ts';
import { medianAndRange } from './shop/report.ts';
import { checkoutOf } from './systems/kinds.ts';

const { positionals: files, values: options } = parseArgs({
  allowPositionals: true,
  options: {
    rows: { type: 'string', default: '400000' },
    rounds: { type: 'string', default: '3' },
    before: { type: 'string' },
  },
});
const directory = directoryUntilExit();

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

async function onServer(command: string, args: string): Promise<number> {
  const data = mkdtempSync(join(directory, 'data-'));
  const daemon = await startDaemon({ command, directory: data });
  try {
    return secondsOf(`'${command}' ${args} --servers ${daemon.address}`);
  } finally {
    await daemon.kill();
    rmSync(data, { recursive: true });
  }
}

execFileSync('sqlite3', [
  join(directory, 'source.db'),
  `CREATE TABLE orders (id INTEGER PRIMARY KEY, ref TEXT, customer INT, created INT, total INT, note TEXT);
  INSERT INTO orders SELECT value, hex(randomblob(16)), abs(random() % 20000), 1600000000 + value,
    abs(random() % 100000), hex(randomblob(30)) FROM generate_series(1, ${Number(options.rows)})`,
]);
secondsOf('sqlite3 source.db .dump > dump.sql');
secondsOf("sqlite3 -csv -header source.db 'SELECT * FROM orders' > orders.csv");

const earlier = options.before && join(checkoutOf(options.before), 'bin/dqlited');
const head = ['', 'seconds', "the shell's seconds", 'relative speed', 'control'];
const rows = [earlier ? [...head, 'relative speed before'] : head];
for (const path of ['dump.sql', 'orders.csv', ...files.map((file) => resolve(file))]) {
  const { native, ours } = commandsFor(path);
  const rounds: number[][] = [];
  while (rounds.length < Number(options.rounds)) {
    const shell = inShell(native);
    const seconds = await onServer(program, ours);
    const control = inShell(native);
    const before = earlier ? [control / (await onServer(earlier, ours))] : [];
    rounds.push([seconds, shell, shell / seconds, shell / control, ...before]);
  }
  const columns = (rounds[0] ?? []).map((_, at) => rounds.map((round) => round[at] as number));
  rows.push([basename(path), ...columns.map((values) => medianAndRange(values))]);
}
process.stdout.write(table(rows));
