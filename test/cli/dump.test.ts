// Plan: long

import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { noParameters } from '../../src/protocol/parameters.ts';
import { Connection } from '../../src/wire/connection.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { crashAfter, sqlite } from '../support/native-sqlite.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const archive = await temporaryDirectory(t);
const daemon = await daemonFor(t, ['--backup-to', archive]);
const run = (args: string[]) => dqlited([...args, '-s', daemon.address]);
await run(['sql', 'app', "CREATE TABLE t AS SELECT 'new' AS x, randomblob(300000)"]);

t.test('a dump and a restore leave no log or journal of the file that they replace', async (t) => {
  const restore = ['restore', '--from', archive, '--database', 'app'];
  await until(
    async () => (await run([...restore, join(await temporaryDirectory(t), 'probe')])).code === 0,
    () => 'the database in the archive',
  );
  const old = "CREATE TABLE t AS SELECT 'old' AS x, zeroblob(90000) AS b";
  const crashes = [
    `PRAGMA journal_mode=WAL; ${old}`,
    `${old}; BEGIN; UPDATE t SET b = randomblob(90000)`,
  ];
  for (const command of [['dump', 'app'], restore]) {
    for (const statements of crashes) {
      const directory = await temporaryDirectory(t);
      crashAfter(join(directory, 'real'), statements);
      symlinkSync('real', join(directory, 'link'));
      t.ok(readdirSync(directory).length > 2);
      t.match(await run([...command, join(directory, 'link')]), { code: 0 });
      t.strictSame(readdirSync(directory).sort(), ['link', 'real']);
      t.equal(sqlite(join(directory, 'real'), 'SELECT x FROM t'), 'new\n');
    }
  }
});

t.test('pages that change on their way leave the old file, with its log', async (t) => {
  const directory = await temporaryDirectory(t);
  const file = join(directory, 'old');
  crashAfter(file, "PRAGMA journal_mode=WAL; CREATE TABLE t AS SELECT 'old' AS x");
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  proxy.arm({ afterBytes: 100_000, flips: true });
  const response = await dqlited(['dump', 'app', file, '-s', proxy.addresses.join()]);
  t.match(response, { code: 1, err: /differ from those that .* sent/ });
  t.strictSame(readdirSync(directory).sort(), ['old', 'old-shm', 'old-wal']);
  t.equal(sqlite(file, 'SELECT x FROM t'), 'old\n');
});

t.test('every name can be dumped, and one failure does not end --all', async (t) => {
  const long = 'ü'.repeat(251);
  const names = ['a-wal', 'a', '..', 'x/y', 'x%2Fy', 'two\nlines', `${long}1`, `${long}2`];
  for (const [i, database] of names.entries()) {
    const connection = await connect({ servers: [daemon.address], database });
    await connection.exec(`CREATE TABLE t AS SELECT ${i} AS x`);
    connection.close();
  }
  // Also create two databases whose names are not valid UTF-8.
  for (const [i, filename] of ['\xfe', '\xff'].entries()) {
    const connection = await Connection.open(daemon.address);
    await connection.ask({ kind: 'open', filename, flags: 0n, vfs: '' }, 'database');
    const sql = Buffer.from(`CREATE TABLE t AS SELECT ${names.length + i} AS x`);
    await connection.ask(
      { kind: 'execSql', schema: 0, database: 0n, sql, parameters: noParameters },
      'result',
    );
    connection.close();
  }
  const valuesIn = (directory: string) =>
    readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ name }) => sqlite(join(directory, name), 'SELECT x FROM t').trim())
      .sort()
      .join('');

  const all = await temporaryDirectory(t);
  mkdirSync(join(all, 'app.db'));
  t.match(await run(['dump', '--all', all]), {
    code: 1,
    err: /app was not dumped: .*not a regular file.*1 of 11 databases/s,
  });
  t.equal(valuesIn(all), '0123456789');

  await t.test('a name alone gives the name of its file', async (t) => {
    const single = await temporaryDirectory(t);
    const dump = (name: string) =>
      builtDqlited(['dump', name, '-s', daemon.address], { cwd: single });
    for (const name of ['a-wal', '..', 'x/y', `${long}1`]) t.match(await dump(name), { code: 0 });
    t.match(await dump('a'), { code: 1, err: /a-wal is a database/ });
    t.equal(valuesIn(single), '0236');
  });
});

t.test('a name that cannot work is refused at once, with the cause', async (t) => {
  const tooLong = 'n'.repeat(505);
  t.match(await run(['sql', tooLong, 'CREATE TABLE t(x)']), {
    code: 1,
    err: /longer than 504 bytes/,
  });
  t.match(await run(['database', 'rename', 'app', tooLong]), {
    code: 1,
    err: /longer than 504 bytes/,
  });
  for (const [name, cause] of [
    [tooLong, /longer than 504 bytes/],
    ['app%00x', /NUL character/],
  ] as const) {
    const response = await fetch(`http://${daemon.address}/${name}`, {
      method: 'POST',
      body: 'DROP TABLE t',
    });
    t.match([response.status, await response.text()], [400, cause]);
  }
  t.match(await run(['sql', 'app', 'SELECT x FROM t']), { out: /new/ });
});
