import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Test } from 'tap';
import { noFullEngine } from '../../support/engines.ts';
import { condaPrograms, nodePackages } from '../interop/tools.ts';

/** The system's SQLite may lack Geopoly, and not check virtual tables in `integrity_check`. */
const recentSqlite = condaPrograms('sqlite=3.53.4');
const vectors = nodePackages(join(import.meta.dirname, 'native-sqlite-vec'));
const python = ['python3', '/usr/bin/python3'].find(
  (name) =>
    spawnSync(name, ['-c', 'import sqlite3; sqlite3.Connection.load_extension']).status === 0,
);

/** The reason to skip the comparisons of `sqlite-full` with native SQLite, or false. */
export const noNative =
  noFullEngine ||
  (recentSqlite.missing ?? vectors.missing ?? (!python && 'no python3 that loads extensions'));

/** The `--extension` that matches native.py. */
export const application = join(import.meta.dirname, 'application.mjs');

export type NativeOutcome = { rows: unknown[][]; error?: undefined } | { error: string };

/** Starts native.py, and returns a function that runs one statement on the file at `path`. */
export function startNative(t: Test): (path: string, sql: string) => Promise<NativeOutcome> {
  const library = `node_modules/sqlite-vec-${process.platform}-${process.arch}/vec0`;
  const child = spawn(
    python,
    [join(import.meta.dirname, 'native.py'), join(vectors.command, library)],
    {
      // biome-ignore lint/style/noProcessEnv: Python needs the environment of the test
      env: { ...process.env, LD_LIBRARY_PATH: join(recentSqlite.command, '../lib') },
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  t.teardown(() => child.stdin.end());
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (path, sql) => {
    child.stdin.write(`${JSON.stringify({ path, sql })}\n`);
    return JSON.parse((await lines.next()).value);
  };
}
