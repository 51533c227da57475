// Plan: long

import { renameSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connectCluster } from '../../packages/client/src/index.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { type Files, journalOf, writeFolder } from '../support/migration-folders.ts';

t.setTimeout(120_000);

const base = await temporaryDirectory(t);
const { address } = await daemonFor(t);
const cluster = await connectCluster({ servers: [address] });
t.teardown(() => cluster.close());

/** Adds files to the folder `name`, and migrates the database of the same name from it. */
const migrate = (name: string, files: Files, ...flags: string[]) =>
  dqlited(['migrate', name, writeFolder(join(base, name), files), ...flags, '-s', address]);
const values = async (name: string, sql: string) =>
  (await cluster.database(name).query(sql)).flatMap(Object.values);

t.test('adopting a folder with rollback files drops nothing', async (t) => {
  await cluster.database('yoyo').exec('CREATE TABLE orders (id); INSERT INTO orders VALUES (7)');
  const files = {
    '1.orders.sql': 'CREATE TABLE orders (id)',
    '1.orders.rollback.sql': 'DROP TABLE orders',
  };
  const baseline = ['--baseline', '1.orders.sql'];
  for (const flags of [baseline, [...baseline, '--dry-run']]) {
    t.match(await migrate('yoyo', files, ...flags), {
      code: 2,
      err: /^dqlited: 1.orders.rollback.sql seems to reverse 1.orders.sql: name it 1.orders.rollback.down.sql/,
    });
  }
  t.strictSame(await values('yoyo', 'SELECT name FROM sqlite_schema'), ['orders']);

  const path = join(base, 'yoyo/1.orders.rollback');
  renameSync(`${path}.sql`, `${path}.down.sql`);
  t.match(await migrate('yoyo', {}, ...baseline), {
    code: 0,
    err: /^ignoring down files: 1.orders.rollback.down.sql\n/,
  });
  t.strictSame(await values('yoyo', 'SELECT * FROM orders'), [7]);
});

t.test('a journal leaves out files, even one that was applied', async (t) => {
  await migrate('journal', {
    '0_init.sql': "CREATE TABLE users (phone); INSERT INTO users VALUES ('kept')",
    '1_early.sql': 'ALTER TABLE users ADD early DEFAULT 1',
    '2_city.sql': 'ALTER TABLE users ADD city DEFAULT 2',
  });
  const result = await migrate('journal', {
    '3_abandoned.sql': 'ALTER TABLE users DROP phone',
    '1_email.sql': 'ALTER TABLE users ADD email DEFAULT 3',
    ...journalOf('0_init', '2_city', '1_email'),
  });
  t.match(result, { code: 0, err: /does not list: 1_early.sql, 3_abandoned.sql\n/ });
  t.strictSame(await values('journal', 'SELECT * FROM users'), ['kept', 1, 2, 3]);
});

t.test("a file may leave its tool's transaction and enter it again", async (t) => {
  const reopens = `COMMIT; PRAGMA foreign_keys = OFF; BEGIN; CREATE TABLE t (x);
    COMMIT; PRAGMA foreign_keys = ON; BEGIN;`;
  t.match(await migrate('reopens', { '1.sql': reopens, '2.sql': 'INSERT INTO t VALUES (1)' }), {
    code: 0,
  });
  t.strictSame(await values('reopens', 'SELECT * FROM t'), [1]);
});

t.test('a baseline records files that could not run, which then stop nothing', async (t) => {
  await cluster.database('adopted').exec('CREATE TABLE t (x)');
  const files = {
    '1_a.sql': '-- +goose Up\nCREATE TABLE t (x); VACUUM;',
    '2_b.sql': Buffer.from([0x1f, 0x8b, 0, 0]),
    '3_c.go': 'package migrations',
    '4_d.sql': '-- +goose Up\nINSERT INTO t VALUES (4);\n-- +goose Down\nDELETE FROM t;',
  };
  t.match(await migrate('adopted', files, '--baseline', '3_c.go'), { code: 0 });
  const later = { '3_c.go': 'package renamed', '5_e.sql': 'INSERT INTO t VALUES (5)' };
  t.match(await migrate('adopted', later), { code: 0 });
  t.strictSame(await values('adopted', 'SELECT * FROM t'), [4, 5]);

  t.match(await migrate('new', files), { code: 2, err: /1_a.sql, line 2: VACUUM.*1 of 3/ });
  const { out } = await dqlited(['database', 'list', '--json', '-s', address]);
  t.notOk(JSON.parse(out).some(({ name }) => name === 'new'));
});
