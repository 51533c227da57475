import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { connect, type Database, sql } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { contentOfFile, sqlite } from '../support/native-sqlite.ts';
import { launchServer, type ServerCommand } from '../support/server-process.ts';
import { numberSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';

export function followCommand(servers: readonly string[], path: string, ...more: string[]) {
  const args = ['follow', 'app', path, '--servers', servers.join(), ...more];
  return { command: program, args, port: 0, ready: 'ready' } satisfies ServerCommand;
}

/** Starts `dqlited follow app PATH`, and waits until it is ready. */
export async function startFollowing(
  t: Test,
  servers: readonly string[],
  path: string,
  ...more: string[]
) {
  const { ready, server } = launchServer(followCommand(servers, path, ...more));
  t.teardown(() => server.kill());
  await ready;
  return server;
}

export function positionOf(path: string): { index: number; currentAt: string } {
  return JSON.parse(readFileSync(`${path}-position`, 'utf8'));
}

/** Waits until the file has every write that has been acknowledged. */
export async function untilCurrent(path: string): Promise<void> {
  const now = Date.now();
  await until(
    () => Date.parse(positionOf(path).currentAt) > now,
    () => `the file is current: ${JSON.stringify(positionOf(path))}`,
  );
}

export async function assertEqualsDump(t: Test, servers: readonly string[], path: string) {
  await untilCurrent(path);
  const dumped = join(await temporaryDirectory(t), 'dump.db');
  t.has(await dqlited(['dump', 'app', dumped, '--servers', servers.join()]), { code: 0 });
  t.equal(sqlite(`file:${path}?mode=ro`, 'PRAGMA integrity_check'), 'ok\n');
  t.ok(contentOfFile(`file:${path}?mode=ro`) === contentOfFile(dumped), 'the file equals a dump');
}

export async function clientOf(t: Test, servers: readonly string[], connections = 1) {
  const database = await connect({ servers, database: 'app', connections });
  t.teardown(() => database.close());
  return database;
}

/** Reads the sum of the balances, which is always 0, and two numbers that never go backward. */
export const bankQuery = 'SELECT (SELECT sum(balance) FROM accounts), generation, n FROM counter';

/** Creates the tables. Their pages change places from one generation to the next. */
export function createBank(database: Database, generation: number): Promise<unknown> {
  const tables = [
    'CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance, padding)',
    'CREATE TABLE counter (generation, n)',
  ];
  return database.batch([
    ...(generation % 2 === 0 ? tables : tables.toReversed()),
    'INSERT INTO accounts SELECT value, 0, randomblob(300) FROM generate_series(0, 499)',
    `INSERT INTO counter VALUES (${generation}, 0)`,
  ]);
}

/** The average time between two transfers of any writers. */
const transferIntervalMs = numberSetting('TRANSFER_MS', { short: 25, full: 25, nightly: 2 });

/** Runs writers that transfer between accounts, and ignore failures. Returns a function that stops them. */
export function startTransfers(database: Database, writers: number): () => Promise<unknown> {
  let isRunning = true;
  const change = (amount: number) =>
    sql`UPDATE accounts SET balance = balance + ${amount}, padding = randomblob(abs(random() % 600))
      WHERE id = ${Math.floor(Math.random() * 500)}`;
  const write = async (amount: number): Promise<void> => {
    while (isRunning) {
      const transfer = [change(amount), change(-amount), 'UPDATE counter SET n = n + 1'];
      await database.batch(transfer).catch(() => {});
      await sleep(transferIntervalMs * writers);
    }
  };
  const done = Promise.all(Array.from({ length: writers }, (_, i) => write(i + 1)));
  return () => {
    isRunning = false;
    return done;
  };
}
