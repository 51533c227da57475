// Plan: long

import { renameSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connectCluster } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { type Files, journalOf, prismaLock, writeFolder } from '../support/migration-folders.ts';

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

/** Each step fails if it runs twice, and `t` shows which have run. */
const steps = ['CREATE TABLE t (a)', 'ALTER TABLE t ADD b', 'ALTER TABLE t ADD c'];
const columnsOf = async (name: string) =>
  (await values(name, "SELECT name FROM pragma_table_info('t')")).join('');
const stepsIn = (names: string[], textOf = (sql: string) => sql): Files =>
  Object.fromEntries(names.map((name, at) => [name, textOf(steps[at])]));
const inSubfolders = (...names: string[]) => stepsIn(names.map((name) => `${name}/migration.sql`));

const drizzle = {
  ...stepsIn(['0_a.sql', '1_b.sql', '2_c.sql']),
  ...journalOf('0_a', '1_b', '2_c'),
};
const drizzleOne = {
  ...inSubfolders('20240101000000_a', '20240101000001_b', '20240101000001_c'),
  '20240101000000_a/snapshot.json': '{}',
};
const prisma = { ...inSubfolders('0_a', '20250110093000_b', '20250215_c'), ...prismaLock };
const dbmate = stepsIn(
  ['01_a.sql', '02_b.sql', '03_c.sql'],
  (sql) => `-- migrate:up\n${sql}\n-- migrate:down`,
);
const goose = stepsIn(['009_a.sql', '010_b.sql', '011_c.sql'], (sql) => `-- +goose Up\n${sql}`);

const tableOf = (name: string, columns: string) => (rows?: string) =>
  `CREATE TABLE ${name} (${columns}); ${rows ? `INSERT INTO ${name} VALUES ${rows};` : ''}`;
const ofDrizzle = tableOf('__drizzle_migrations', 'created_at numeric');
const ofDrizzleOne = tableOf('__drizzle_migrations', 'created_at numeric, name text');
const ofPrisma = tableOf('_prisma_migrations', 'migration_name, finished_at, rolled_back_at');
const ofDbmate = tableOf('schema_migrations', 'version varchar(128)');
const ofGoose = tableOf('goose_db_version', 'id, version_id, is_applied');

t.test("a database is adopted where its tool's history ends", async (t) => {
  const histories: [Files, string][] = [
    [drizzle, ofDrizzle('(1), (2)')],
    [drizzle, ofDrizzle('(1), (2), (2)')],
    [drizzleOne, ofDrizzle('(1704067200123), (1704067201456)')],
    [drizzleOne, ofDrizzleOne("(0, '20240101000000_a'), (0, '20240101000001_b')")],
    [
      prisma,
      ofPrisma(`('0_a', 1, NULL), ('20250110093000_b', NULL, 2), ('20250110093000_b', 3, NULL),
        ('20250215_c', NULL, 4)`),
    ],
    [dbmate, ofDbmate("('02'), ('01')")],
    [goose, ofGoose('(1, 0, 1), (2, 9, 1), (3, 10, 1), (4, 11, 1), (5, 11, 0)')],
  ];
  for (const [at, [files, history]] of histories.entries()) {
    const name = `history-${at}`;
    await cluster.database(name).exec(`${history} CREATE TABLE t (a, b)`);
    t.match(await migrate(name, files), { code: 0, err: /lists the files up to \w+_b\b/ }, history);
    t.equal(await columnsOf(name), 'abc');
    t.strictSame(await values(name, 'SELECT count(*) FROM dqlited_migrations'), [3]);
  }
  await cluster.database('unused').exec(ofGoose('(1, 0, 1)'));
  t.match(await migrate('unused', goose, '--baseline', '011_c.sql'), { code: 0 });
  t.equal(await columnsOf('unused'), 'abc', 'with only an empty history, a database is new');
});

t.test('any other history needs a baseline', async (t) => {
  const histories: [Files, string, RegExp][] = [
    [drizzle, ofDrizzle(), /lists none: /],
    [drizzle, ofDrizzle('(1), (3)'), /lists 2_c.sql, but not 1_b.sql: /],
    [drizzle, ofDrizzle('(1), (2), (3), (4)'), /lists "4", which is not in the folder: /],
    [drizzleOne, ofDrizzleOne("(0, '20240101000000_a'), (0, '20240101000001_c')"), /, but not/],
    [prisma, ofPrisma("('0_a', 1, NULL), ('20250110093000_b', NULL, NULL)"), /_b as failed/],
    [prisma, ofDrizzle('(1)'), /no record of migrations: /],
    [dbmate, 'CREATE TABLE schema_migrations (file);', /no record of migrations: /],
    [dbmate, "CREATE VIEW schema_migrations AS SELECT '01' version;", /no record of migrations: /],
  ];
  for (const [at, [files, history, err]] of histories.entries()) {
    const name = `unclear-${at}`;
    await cluster.database(name).exec(`${history} CREATE TABLE t (a)`);
    t.match(await migrate(name, files), { code: 1, err }, history);
    t.match(await migrate(name, files, '--baseline', Object.keys(files)[0]), { code: 0 });
    t.equal(await columnsOf(name), 'abc');
  }
});

t.test('a baseline overrules the history of one database, but not those of many', async (t) => {
  const databases = {
    active: `${ofDrizzle('(1), (2)')} CREATE TABLE t (a, b)`,
    ahead: `${ofDrizzle('(1), (2), (3)')} CREATE TABLE t (a, b, c)`,
    dormant: `${ofDrizzle('(1)')} CREATE TABLE t (a)`,
    pushed: `${ofDrizzle('(1)')} CREATE TABLE t (a, b)`,
  };
  for (const [name, sql] of Object.entries(databases))
    await cluster.database(`fleet-${name}`).exec(sql);
  const folder = writeFolder(join(base, 'fleet'), drizzle);
  const each = (...flags: string[]) =>
    dqlited(['migrate', '--each', 'fleet-*', folder, ...flags, '-s', address]);
  const baseline = ['--baseline', '1_b.sql'];

  t.match(await each('--dry-run'), {
    code: 0,
    out: /fleet-ahead +2_c.sql \(baseline\) +0\nfleet-dormant +0_a.sql \(baseline\) +2 +1_b.sql\n/,
    err: /^fleet-dormant, fleet-pushed: its table __drizzle_migrations lists the files up to 0_a/m,
  });
  t.match(JSON.parse((await each('--rehearse', '--json')).out), [
    { outcome: 'migrates', applied: ['2_c.sql'] },
    { outcome: 'migrates', applied: { length: 0 } },
    { outcome: 'migrates', applied: ['1_b.sql', '2_c.sql'] },
    { outcome: 'fails', file: '1_b.sql' },
  ]);
  const stop = /^fleet-dormant, fleet-pushed: --baseline names 1_b.sql, but .* omit --baseline/m;
  t.match(await each(...baseline, '--dry-run'), { code: 1, err: stop });
  t.match(await each(...baseline, '--rehearse'), { code: 1, out: /--baseline names 1_b.sql/ });
  const { code, err } = await each(...baseline);
  t.equal(code, 1);
  t.match(err, stop);
  t.match(err, /1 migrated, 0 already up to date, 3 failed/);

  t.match(await migrate('fleet-pushed', drizzle, ...baseline), {
    code: 0,
    err: /^fleet-pushed: warning: --baseline names 1_b.sql, but .* up to 0_a.sql/,
  });
  t.match(await each(), { code: 0, err: /2 migrated, 2 already up to date/ });
  for (const name of Object.keys(databases)) t.equal(await columnsOf(`fleet-${name}`), 'abc', name);
});

t.test('a script beside the migrations does not run after a baseline', async (t) => {
  const reset = { 'reset.sql': 'DROP TABLE t; CREATE TABLE t (empty)' };
  await cluster.database('script').exec('CREATE TABLE t (a)');
  t.match(await migrate('script', { '1.sql': steps[0], ...reset }, '--baseline', '1.sql'), {
    code: 2,
    err: /reset.sql is not named like 1.sql/,
  });
  t.equal(await columnsOf('script'), 'a');

  await cluster.database('prisma').exec('CREATE TABLE t (a, b, c)');
  t.match(await migrate('prisma', { ...prisma, ...reset }, '--baseline', '20250215_c'), {
    code: 0,
    err: /^ignoring what Prisma would not run: reset.sql\n/,
  });
  t.equal(await columnsOf('prisma'), 'abc');
});
