// Plan: long

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect } from '../../src/client/database.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { dumpHash } from '../support/dump-hash.ts';
import { steadyDaemon } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { siteFor } from '../undo/site.ts';
import { hashOfFile, sqlite3 } from './restored.ts';

t.setTimeout(240_000);

/**
 * Runs a server that writes 60 rows to an archive and then exits. Returns the archive and a hash of
 * the database.
 */
async function writtenArchive(
  t: Test,
  flags: readonly string[] = [],
): Promise<{ to: string; hash: string; from: readonly string[] }> {
  const to = await temporaryDirectory(t);
  const daemon = await steadyDaemon(t, [
    ...['--backup-to', to, '--backup-interval', '100', '--backup-keep', '1min', ...flags],
    ...['--snapshot-threshold', '30'],
  ]);
  const database = await connect({ servers: [daemon.address], database: 'app' });
  await database.exec('CREATE TABLE t (v)');
  for (let i = 0; i < 60; i++) await database.exec('INSERT INTO t VALUES (randomblob(3000))');
  database.close();
  const hash = await dumpHash(daemon.address);
  const from = ['--from', to, ...flags];
  const file = join(await temporaryDirectory(t), 'app.db');
  await until(
    async () => {
      const { code } = await dqlited(['restore', ...from, '--database', 'app', file]);
      return code === 0 && sqlite3(file, 'SELECT count(*) FROM t') === '60';
    },
    () => 'the archive has the last write',
  );
  assert.equal(sqlite3(file, 'PRAGMA integrity_check'), 'ok');
  assert.equal(await daemon.stop(), 0);
  return { to, hash, from };
}

const plain = await writtenArchive(t);

t.test('a program that knows only the documents restores a database', async (t) => {
  const { hash, to } = plain;
  const [cluster = ''] = readdirSync(to);
  const file = join(await temporaryDirectory(t), 'app.db');
  const script = join(import.meta.dirname, 'restore_by_hand.py');
  execFileSync('python3', [script, join(to, cluster), 'app', String(Date.now()), file]);
  t.equal(hashOfFile(file), hash);
});

t.test('rows that violate their type fail neither a verification nor a restore', async (t) => {
  const site = await siteFor(t);
  await site.commits(
    'app',
    `CREATE TABLE t (zip integer UNIQUE); INSERT INTO t VALUES (10115), (NULL), (NULL);
    PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE t (zip text NOT NULL UNIQUE)' WHERE name = 't'`,
  );
  const warned = { code: 0, err: /rows violate the definition of t.zip \(NOT NULL and type\)/ };
  t.match(await dqlited(['backup', 'verify', ...site.from]), warned);
  const restore = ['restore', ...site.from, '--database', 'app', '--as', 'copy', ...site.servers];
  t.match(await dqlited(restore), warned);
});

// This test damages the archive, so it must be the last to use it.
t.test('the commands look at an archive, and a damaged one is refused', async (t) => {
  const { from, to } = plain;
  const list = await dqlited(['backup', 'list', ...from, '--json']);
  const [period, ...more] = JSON.parse(list.out) as { from: string; until: string }[];
  t.equal(more.length, 0);
  t.ok(Date.parse(period?.until ?? '') > Date.parse(period?.from ?? ''));
  t.match(await dqlited(['backup', 'verify', ...from]), {
    code: 0,
    err: /app \(\d+ pages\).*earlier restore points were not checked/s,
  });

  const restore = ['restore', ...from, '--database', 'app', join(to, 'never.db')];
  t.match(await dqlited([...restore, '--at', '2001-01-01']), {
    code: 2,
    err: /the archive begins later: the earliest time that can be restored is 20/,
  });
  const empty = join(await temporaryDirectory(t), 'data');
  t.match(await dqlited(['restore', ...from, '--at', '2001-01-01', empty]), {
    code: 0,
    err: /warning: the cluster had no databases at that time; the earliest time with any data is 20/,
  });
  const [earliest] = /\S+Z/.exec((await dqlited([...restore, '--at', '2001-01-01'])).err);
  const first = ['restore', ...from, '--database', 'app', `${empty}.db`, '--at', earliest];
  t.match(await dqlited(first), { code: 0 }, 'the time that the error names can be restored');
  const later = ['--at', new Date(Date.now() + 3_600_000).toISOString()];
  t.match(await dqlited([...restore, ...later]), { code: 2, err: /is in the future/ });
  t.match(await dqlited(['backup', 'list', '--from', join(to, 'none')]), { code: 2 });

  const [cluster = ''] = readdirSync(to);
  const log = join(to, cluster, 'log');
  const piece = join(log, readdirSync(log).at(-1) ?? '');
  const bytes = readFileSync(piece);
  bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
  writeFileSync(piece, bytes);
  t.match(await dqlited(['backup', 'verify', ...from]), { code: 1, err: /is damaged/ });
});

t.test('an old state is put beside the living database', async (t) => {
  const to = await temporaryDirectory(t);
  const daemon = await steadyDaemon(t, ['--backup-to', to, '--backup-interval', '100']);
  const database = await connect({ servers: [daemon.address], database: 'app' });
  await database.exec('CREATE TABLE t (v)');
  await database.exec('INSERT INTO t VALUES (1), (2)');
  const moment = new Date(Date.now() + 1);
  await until(
    () => Date.now() > moment.getTime(),
    () => 'the moment has passed',
  );
  await database.exec('DELETE FROM t');
  database.close();
  await until(
    async () => (await dqlited(['backup', 'list', '--from', to])).code === 0,
    () => 'the server has begun an archive',
  );
  const at = ['--at', moment.toISOString()];
  const as = ['--database', 'app', '--as', 'app_before', '--servers', daemon.address];
  t.match(await dqlited(['restore', '--from', to, ...at, ...as]), { code: 0 });
  const before = await connect({ servers: [daemon.address], database: 'app_before' });
  t.strictSame(await before.query('SELECT v FROM t').all(), [{ v: 1 }, { v: 2 }]);
  before.close();
  t.match(await dqlited(['restore', '--from', to, '--as', 'x']), { code: 2, err: /--database/ });
  t.match(await dqlited(['restore', '--from', to]), { code: 2, err: /name the file/ });
});

t.test('an encrypted archive needs its key', async (t) => {
  const directory = await temporaryDirectory(t);
  const [key, other] = [join(directory, 'key'), join(directory, 'other')];
  writeFileSync(key, `${'1f'.repeat(32)}\n`);
  writeFileSync(other, `${'2f'.repeat(32)}\n`);
  const { to } = await writtenArchive(t, ['--backup-key-file', key]);
  const verify = ['backup', 'verify', '--from', to];
  t.match(await dqlited(verify), { code: 1, err: /encrypted: specify the key/ });
  t.match(await dqlited([...verify, '--backup-key-file', other]), { code: 1, err: /another key/ });
  t.match(await dqlited([...verify, '--backup-key-file', key]), { code: 0 });
  t.match(await dqlited([...verify, '--backup-key-file', directory]), { code: 2 });
});
