// Plan: long

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { nightlyOnly, numberSetting } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';

t.setTimeout(600_000);
// Both tests mostly wait for their servers' idle timers, so let them wait together.
t.jobs = 2;

/**
 * Limit the log to 20 MiB. By default the server would retain 128 MiB of it, which would hide the
 * disk space that the deletion frees.
 */
const flags = ['--max-log-size', '20MiB'];

const megabyte = 1_000_000;
/**
 * A row has about 1 kB. The table cannot be much smaller, because the server only replaces an old
 * snapshot that is larger than 64 MiB.
 */
const rows = numberSetting('IDLE_MEMORY_ROWS', { short: 150_000, full: 150_000, nightly: 300_000 });
const minFilledBytes = (250 * megabyte * rows) / 300_000;

t.test('an idle server gives the memory and the disk space of deleted rows back', async (t) => {
  const directory = await temporaryDirectory(t);
  const server = await startDaemon({ directory, flags });
  t.teardown(() => server.kill());
  const client = await SqlConnection.open(server.port, 'data');
  await client.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)');
  const emptyBytes = server.residentBytes();
  await fill(client);
  t.ok(server.residentBytes() > emptyBytes + minFilledBytes, 'the rows are in memory');
  t.ok(bytesIn(directory) > minFilledBytes, 'the rows are on the disk');
  await client.exec('DELETE FROM t');
  await client.exec('VACUUM');
  client.close();
  const maxMemory = emptyBytes + 80 * megabyte;
  const maxDisk = 80 * megabyte;
  const isLarge = (): boolean => server.residentBytes() > maxMemory || bytesIn(directory) > maxDisk;
  // Wait until all threads have noticed that they are idle.
  for (let second = 0; isLarge() && second < 150; second++) await pause(1000);
  const leftBytes = server.residentBytes() - emptyBytes;
  t.ok(leftBytes <= 80 * megabyte, `${Math.round(leftBytes / megabyte)} MB more than before`);
  const diskBytes = bytesIn(directory);
  t.ok(diskBytes <= maxDisk, `${Math.round(diskBytes / megabyte)} MB on the disk`);

  await server.kill();
  const again = await startDaemon({ directory, flags, port: server.port });
  t.teardown(() => again.kill());
  const reader = await SqlConnection.open(again.port, 'data');
  t.same(await reader.query('SELECT count(*) FROM t'), [[0n]]);
  reader.close();
});

t.test('an idle server gives the memory of a dropped table back', nightlyOnly, async (t) => {
  const directory = await temporaryDirectory(t);
  const server = await startDaemon({ directory, flags });
  t.teardown(() => server.kill());
  const client = await SqlConnection.open(server.port, 'data');
  await client.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)');
  const maxBytes = server.residentBytes() + 80 * megabyte;
  await fill(client, rows / 2);
  t.ok(server.residentBytes() > maxBytes + 50 * megabyte, 'the rows are in memory');
  await client.exec('DROP TABLE t');
  t.ok(await becomesSmaller(server, maxBytes), 'the dropped table is not');

  await server.kill();
  const again = await startDaemon({ directory, flags, port: server.port });
  t.teardown(() => again.kill());
  t.ok(await becomesSmaller(again, maxBytes), 'nor after a start');
  const second = await SqlConnection.open(again.port, 'data');
  await second.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)');
  await fill(second, 50_000);
  t.same(await second.query('SELECT count(*), sum(length(filler)) FROM t'), [
    [50_000n, 49_000_000n],
  ]);
  t.same(
    await second.query('PRAGMA integrity_check'),
    [['ok']],
    'SQLite uses the free pages again',
  );
  await second.exec('DROP TABLE t');
  await second.exec('VACUUM');
  second.close();
  for (let waited = 0; waited < 60 && bytesIn(directory) > 80 * megabyte; waited++)
    await pause(1000);
  const diskBytes = bytesIn(directory);
  t.ok(diskBytes <= 80 * megabyte, `${Math.round(diskBytes / megabyte)} MB on the disk`);
});

async function fill(client: SqlConnection, count = rows): Promise<void> {
  for (let first = 1; first <= count; first += 25_000) {
    await client.exec(`INSERT INTO t WITH RECURSIVE n(i) AS (SELECT ${first} UNION ALL SELECT i + 1 FROM n
      WHERE i < ${first + 24_999}) SELECT i, randomblob(980) FROM n`);
  }
}

async function becomesSmaller(server: ServerProcess, maxBytes: number): Promise<boolean> {
  for (let second = 0; second < 150 && server.residentBytes() > maxBytes; second++)
    await pause(1000);
  t.comment(`${Math.round(server.residentBytes() / megabyte)} MB`);
  return server.residentBytes() <= maxBytes;
}

function bytesIn(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory)) {
    // A file may have been deleted since the directory was listed.
    bytes += statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
  return bytes;
}
