// Plan: long

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { run } from '../../src/cli/main.ts';
import { maxCountedInserts } from '../../src/cli/sql/write-counts.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { dqlited } from '../support/command-line.ts';
import { program } from '../support/daemon.ts';
import { atGate, gate } from '../support/gate.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(600_000);

const servers = await TestCluster.of(t, 3, ['--idle-transaction-timeout', '5s']);
const to = ['-s', servers.addresses.join()];
const sql = (...args: string[]) => dqlited(['sql', ...to, ...args]);
const rehearse = (...args: string[]) => sql('--rehearse', ...args);
const commandNow = (...args: string[]) =>
  execFileSync(program, [...args, ...to], { stdio: 'pipe' });
const dump = async (name: string) => (await sql(name, '.dump')).out;
const lastIndex = async () => (await servers.status(await servers.leader())).lastIndex;
const unchanged = 'this was a rehearsal, and nothing was changed\n';

async function onTerminal(args: string[], input: Readable = Readable.from([''])) {
  const [out, err] = [Object.assign(new PassThrough(), { isTTY: true }), new PassThrough()];
  const environment = { NO_COLOR: '1', HOME: servers.base };
  const code = await run(['sql', ...to, ...args], { in: input, out, err, environment });
  return { code, out: bufferedText(out), err: bufferedText(err) };
}
const typed = (text: string) => Object.assign(Readable.from([text]), { isTTY: true });

const shop = `BEGIN; CREATE TABLE users (id INTEGER PRIMARY KEY, score);
  CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE);
  CREATE TABLE log (what);
  CREATE TRIGGER scored AFTER UPDATE OF score ON users BEGIN INSERT INTO log VALUES (new.id); END;
  INSERT INTO users SELECT value, 0 FROM generate_series(1, 20);
  INSERT INTO posts SELECT id FROM users, generate_series(1, 3); COMMIT`;

t.test('a rehearsal prints results, changes and losses, and logs nothing', async (t) => {
  await sql('shop', shop);
  const [csv, script] = [join(servers.base, 'log.csv'), join(servers.base, 'script.sql')];
  writeFileSync(csv, 'what\n1\n2\n');
  writeFileSync(script, `DELETE FROM users WHERE id < 3;\n.import ${csv} log\n`);
  const [before, index] = [await dump('shop'), await lastIndex()];
  const { code, err, out } = await rehearse(
    ...['shop', '--format', 'json', `.read ${script}`, 'UPDATE users SET score = 1 WHERE id = 99'],
    `ATTACH ':memory:' AS other; ALTER TABLE posts RENAME TO notes; CREATE TEMP TABLE notes (hides);
    BEGIN; DELETE FROM users; ALTER TABLE log RENAME TO old; ALTER TABLE users RENAME TO log; ROLLBACK;
    BEGIN; CREATE TABLE copy (id INTEGER PRIMARY KEY); INSERT INTO copy SELECT id FROM users;
    DROP TABLE users; ALTER TABLE copy RENAME TO users; COMMIT; SELECT count(*) AS n FROM log`,
  );
  t.strictSame([code, JSON.parse(out)], [0, [{ n: 2 }]]);
  t.match(err, /^\(2 rows changed\)\n[\s\S]*^\(0 rows changed\)\n\(line 2: 18 rows changed\)/m);
  t.equal(
    err.slice(err.indexOf('DATABASE')),
    `DATABASE  ROWS CHANGED  WOULD BE LOST                  AMOUNT
shop      28            rows of posts                  6 rows
                        rows of users                  2 rows
                        column users.score             20 values
                        trigger scored, in the script

${unchanged}`,
  );
  t.match(await rehearse('shop', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'), {
    code: 0,
    err: /table posts +60 rows\n +table users +20 rows/,
  });
  t.match(await rehearse('shop', 'DELETE FROM posts;\nBEGIN; DELETE FROM users;\nSELECT nope'), {
    code: 1,
    err: /rows of posts +60 rows\n\nWOULD FAIL\nline 3: no such column: nope\n/,
  });
  t.match(await rehearse('shop', 'BEGIN; DELETE FROM users'), {
    code: 1,
    err: /COMMIT is missing/,
  });
  t.match(await rehearse('unborn', 'CREATE TABLE t (x)'), { code: 0, err: /unborn +0 +nothing/ });
  t.match(await onTerminal(['shop', '--rehearse'], typed('DELETE FROM users;\r')), {
    code: 2,
    err: /--rehearse has no shell/,
  });
  t.strictSame([await dump('shop'), await lastIndex()], [before, index]);
});

t.test('with --each, every database has its own findings', async (t) => {
  await sql('each-a', shop);
  await sql('each-b', shop, 'DELETE FROM users WHERE id = 1');
  await sql('each-c', 'CREATE TABLE other (x)');
  const index = await lastIndex();
  const args = [
    '--each',
    'each-*',
    '--format',
    'csv',
    'DELETE FROM users WHERE id = 1 RETURNING id',
  ];
  const counts = '(each-a: 1 row changed)\n(each-b: 0 rows changed)\n';
  const { code, err, out } = await rehearse(...args);
  t.strictSame([code, out.split(/\s+/)], [1, ['database,id', 'each-a,1', '']]);
  t.equal(
    err,
    `${counts}
DATABASE  ROWS CHANGED  WOULD BE LOST  AMOUNT
each-a    4             rows of posts  3 rows
                        rows of users  1 row
each-b    0             nothing
each-c    see below

WOULD FAIL
each-c
  no such table: users

dqlited: ${unchanged}`,
  );
  t.equal(await lastIndex(), index);
  const real = await onTerminal(args);
  t.strictSame(
    real.err
      .match(/^\(.*\n/gm)
      ?.sort()
      .join(''),
    counts,
  );
});

t.test('a rehearsal reports the same counts as the real run that follows it', async (t) => {
  const sizes = async (name: string) => {
    const counts = ['log', 'posts', 'users'].map((one) => `(SELECT count(*) FROM ${one}) ${one}`);
    return JSON.parse((await sql(name, '--format', 'json', `SELECT ${counts}`)).out)[0];
  };
  const count = numberSetting('SCRIPTS', { short: 8, full: 8, nightly: 200 });
  for (let seed = testSeed; seed < testSeed + count; seed++) {
    const { int } = seededRandom(seed);
    const where = () => `WHERE id % ${int(3, 9)} = ${int(0, 5)}`;
    const writes = [
      () => `UPDATE users SET score = score + 1 ${where()};`,
      () => `UPDATE OR IGNORE users SET id = id + 20 ${where()};`,
      () => `DELETE FROM users ${where()} RETURNING id;`,
      () => `REPLACE INTO users VALUES (${int(1, 30)}, 0);`,
      () => `INSERT INTO posts SELECT id FROM users ${where()};`,
      () => 'INSERT INTO log VALUES (0);'.repeat(int(1, 60)),
    ];
    const write = () => writes[int(0, writes.length - 1)]();
    // Each part is paired with the statements that it commits.
    const parts = Array.from({ length: 6 }, () => {
      const [a, b, c] = [write(), write(), write()];
      return [
        [a, a],
        [`BEGIN; ${a}${b} COMMIT;`, a + b],
        [`BEGIN; ${a} SAVEPOINT s; ${b} RELEASE s; ROLLBACK;`, ''],
        [`BEGIN; ${a} SAVEPOINT s; SAVEPOINT t; ${b} ROLLBACK TO s; ${c} COMMIT;`, a + c],
        [`SAVEPOINT s; ${a} ROLLBACK TO s; ${b} SAVEPOINT s; ${c} ROLLBACK TO s; END;`, b],
      ][int(0, 4)];
    });
    const [script, committed] = [0, 1].map((at) => parts.map((part) => part[at]).join('\n'));
    const [name, twin] = [`generated-${seed}`, `twin-${seed}`];
    await Promise.all([sql(name, shop), sql(twin, shop)]);
    const before = await sizes(name);
    const rehearsal = await onTerminal([name, '--rehearse', script]);
    const real = await onTerminal([name, script]);
    const [lines, report] = rehearsal.err.split('\nDATABASE');
    t.strictSame({ ...rehearsal, err: lines }, { ...real, code: 0 }, `seed ${seed}`);
    const after = await sizes(name);
    t.strictSame(
      Array.from(report.matchAll(/rows of (\w+) +(\d+)/g), ([, table, rows]) => [table, +rows]),
      Object.keys(before).flatMap((one) =>
        before[one] > after[one] ? [[one, before[one] - after[one]]] : [],
      ),
    );
    const { out } = await sql(twin, '.mode list', `${committed} SELECT 'total', total_changes()`);
    t.equal(report.match(/generated-\d+ +(\d+)/)?.[1], out.match(/total\|(\d+)/)?.[1] ?? 'none');
  }
});

t.test('on a terminal, each write says how many rows it changed', async (t) => {
  await sql('counted', shop);
  const script = `UPDATE users SET score = 1 WHERE id < 3; CREATE INDEX i ON log (what);
    DELETE FROM users WHERE id = 99; INSERT OR IGNORE INTO users VALUES (1, 1)`;
  t.match(await onTerminal(['counted', script]), {
    err: /^\(2 rows changed\)\n\(line 2: 0 rows changed\)\n\(line 2: 0 rows changed\)\n$/,
  });
  t.strictSame(await sql('counted', 'DELETE FROM log'), { code: 0, out: '', err: '' });
  const inserts = 'INSERT INTO log VALUES (1);'.repeat(2 * maxCountedInserts);
  t.equal(
    (await onTerminal(['counted', `${inserts} DELETE FROM log`])).err,
    `${'(1 row changed)\n'.repeat(maxCountedInserts)}(any further INSERTs of values are not counted)\n(40 rows changed)\n`,
  );
  const shell = await onTerminal(['counted'], typed(`${inserts} DELETE FROM log RETURNING 1;\r`));
  t.match(shell.err, /commands\n(\(1 row changed\)\n){40}\(40 rows changed\)\n$/);
});

t.test('others write while a rehearsal holds its write lock', async (t) => {
  await sql('busy', shop);
  atGate(() => commandNow('sql', 'busy', 'INSERT INTO posts VALUES (1)'));
  const script = `BEGIN EXCLUSIVE; DELETE FROM posts; ${gate} COMMIT`;
  t.match(await rehearse('busy', script), { code: 0, err: /busy +60 +rows of posts +60 rows/ });
  t.match((await sql('busy', 'SELECT count(*) FROM posts')).out, /\b61\b/);
});

t.test('a rehearsal that loses its fork ends, and changes no database', async (t) => {
  for (const name of ['cut-a', 'cut-b']) await sql(name, shop);
  const before = await dump('cut-a');
  const rest = `${gate} DELETE FROM users; DROP TABLE log`;
  const check = async (result: Promise<unknown>, cause: string) => {
    t.match(await result, { code: 1, err: /the rehearsal was cut off/ }, cause);
    t.strictSame([await dump('cut-a'), await dump('cut-b')], [before, before]);
  };

  const input = new PassThrough();
  const idle = onTerminal(['cut-a', '--rehearse'], input);
  const hasFork = async () => {
    const { address } = await servers.leader();
    const { out } = await dqlited(['sessions', '--all', '--json', '-s', address]);
    return JSON.parse(out).some(({ database }) => database === 'cut-a');
  };
  await until(hasFork, () => 'the fork exists');
  await until(
    async () => !(await hasFork()),
    () => 'the fork ends',
  );
  input.end(rest);
  await check(idle, 'idleness');

  const first = await servers.leader();
  const next = servers.nodes.find((node) => node !== first);
  atGate(() => commandNow('cluster', 'transfer', String(next?.id)));
  await check(rehearse('cut-a', rest), 'a transfer');

  for (const args of [
    ['cut-a', `DELETE FROM posts; ${rest}`],
    ['--each', 'cut-*', `BEGIN; DELETE FROM posts; ${rest}; COMMIT`],
  ]) {
    const leader = await servers.leader();
    const killed: Promise<unknown>[] = [];
    atGate(() => void killed.push(leader.process.kill()));
    await check(rehearse(...args), 'a crash');
    await Promise.all(killed);
    await servers.start(leader);
  }
});
