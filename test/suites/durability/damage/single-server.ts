/** Runs a cluster of one as a real process, and damages its files. */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { askControl } from '../../../../src/observe/control.ts';
import { startDaemon, temporaryDirectory } from '../../../support/daemon.ts';
import { lastingPort } from '../../../support/ports.ts';
import { SqlConnection } from '../../../support/sql-connection.ts';
import { until } from '../../../support/until.ts';

/** Makes a server keep a checkpoint, and little log, for a megabyte of data. */
export const small = ['--memory', '2MiB', '--snapshot-threshold', '4', '--snapshot-trailing', '4'];

/** A single server that can be restarted on the same directory and port. */
export async function single(t: Test, flags: readonly string[], port?: number) {
  const root = await temporaryDirectory(t);
  const options = { directory: join(root, 'data'), port: port ?? (await lastingPort()), flags };
  const start = async (more: readonly string[] = []) => {
    const server = await startDaemon({ ...options, flags: [...flags, ...more] });
    t.teardown(() => server.kill());
    return server;
  };
  return { ...options, root, start };
}

/**
 * Has `fill` write to a `small` server, and stops that. Returns a function like `single`, whose
 * servers each have a copy of the directory. They share a port, so only one can run at a time.
 */
export async function filledOnce(owner: Test, fill: (port: number, path: string) => Promise<void>) {
  const { directory, port, start } = await single(owner, small);
  const server = await start();
  await fill(port, directory);
  await server.stop();
  return async (t: Test) => {
    const copy = await single(t, small, port);
    cpSync(directory, copy.directory, { recursive: true });
    return copy;
  };
}

export async function sql(
  port: number,
  database: string,
  ...statements: string[]
): Promise<string> {
  const connection = await SqlConnection.open(port, database);
  try {
    for (const statement of statements.slice(0, -1)) await connection.exec(statement);
    return String(await connection.query(statements.at(-1)));
  } finally {
    connection.close();
  }
}

export async function conditionsOf(directory: string) {
  const { conditions } = await askControl(directory, 'overview', 30_000);
  return new Map(conditions.map((condition) => [condition.name, condition]));
}

/** Flips a byte wherever a file has this text. */
export function flip(path: string, text: string): void {
  const bytes = readFileSync(path);
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at)) bytes[at] ^= 0x55;
  writeFileSync(path, bytes);
}

export const named = (directory: string, pattern: RegExp) =>
  readdirSync(directory)
    .filter((name) => pattern.test(name))
    .map((name) => join(directory, name));

export const stacksIn = (server) =>
  server
    .log()
    .split('\n')
    .filter((line) => /\bat .*:\d+:\d+/.test(line));

/** Fills the table `lines`, and writes until only a snapshot and the checkpoint have its rows. */
export async function fillAndCompact(port: number, directory: string, rows = 1000): Promise<void> {
  await sql(
    port,
    'logs',
    'CREATE TABLE lines (text); CREATE TABLE filler (v); INSERT INTO filler VALUES (1)',
    `INSERT INTO lines SELECT printf('line %d %.900c', value, 'x') FROM generate_series(1, ${rows})`,
    "UPDATE lines SET text = 'Qz7#unique-marker' || text WHERE rowid = 500",
    'SELECT 1',
  );
  const { lastIndex } = await askControl(directory, 'status', 30_000);
  await until(
    async () => {
      await sql(port, 'logs', 'UPDATE filler SET v = randomblob(300000)', 'SELECT 1');
      const firsts = readdirSync(directory).map((name) => Number.parseInt(name, 10));
      return (
        existsSync(join(directory, 'checkpoint')) &&
        firsts.some(Boolean) &&
        !firsts.some((first) => first <= lastIndex + 1)
      );
    },
    () => `the log is compacted: ${readdirSync(directory)}`,
  );
}
