/** `npm run bench -- entered` counts the functions that a statement enters. See bench/README.md. */
import { join } from 'node:path';
import { daemonCommand, directoryUntilExit } from '../../test/support/daemon.ts';
import { freePort, startServer } from '../../test/support/server-process.ts';
import { SqlConnection } from '../../test/support/sql-connection.ts';
import { checkoutOf } from '../systems/kinds.ts';
import { calledFunctions, type SourceFunction, takeCoverage } from './coverage.ts';

interface Options {
  readonly checkout?: string;
  readonly list?: true;
}

const repetitions = 100;
/** Functions with fewer calls belong to timers, or to rare events such as a page split. */
const minCalls = 90;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** Starts a server, and prints what a SELECT by key and an INSERT enter in it. */
export async function countEntered({ checkout, list }: Options): Promise<void> {
  const root = checkout === undefined ? join(import.meta.dirname, '../..') : checkoutOf(checkout);
  const probe = directoryUntilExit();
  const command = daemonCommand({
    command: join(root, 'bin/dqlited'),
    directory: directoryUntilExit(),
    port: await freePort(),
    // Otherwise statements would move to a thread when the machine is busy.
    flags: ['--sql-threads', '0'],
  });
  const server = await startServer({
    ...command,
    command: process.execPath,
    args: ['--require', join(import.meta.dirname, 'probe.cjs'), command.command, ...command.args],
    environment: { ...command.environment, PROBE_DIRECTORY: probe },
  });
  try {
    const connection = await SqlConnection.open(server.port, 'app');
    await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)');
    const statements = {
      INSERT: (n: number) => connection.exec('INSERT INTO t (v) VALUES (?)', [`value ${n}`]),
      SELECT: (n: number) => connection.query('SELECT v FROM t WHERE id = ?', [BigInt(n)]),
    };
    for (const [name, run] of Object.entries(statements)) {
      await run(1);
      await takeCoverage(probe, `before${name}`);
      for (let n = 1; n <= repetitions; n++) await run(n);
      const functions = calledFunctions(await takeCoverage(probe, name), minCalls);
      const files = [...new Set(functions.map(({ file }) => file))].sort();
      print(`${name}: ${functions.length} functions in ${files.length} files`);
      if (list) printByFile(functions, files);
    }
    connection.close();
  } finally {
    await server.kill();
  }
}

function printByFile(functions: readonly SourceFunction[], files: readonly string[]): void {
  for (const file of files) {
    const own = functions.filter((one) => one.file === file).sort((a, b) => a.line - b.line);
    print(`${String(own.length).padStart(5)}  ${file}: ${own.map(({ name }) => name).join(', ')}`);
  }
}
