// Plan: long, downloads

/** C extensions that keep state, run queries and ignore errors, on the built program. */
import { join } from 'node:path';
import t from 'tap';
import { builtDqlited } from '../../support/built-program.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { build, needsCompiler } from './c-build.ts';
import { endless, long, sessionOn } from './sessions.ts';

t.setTimeout(needsCompiler.timeout);
const directory = await temporaryDirectory(t);
const source = join(import.meta.dirname, 'stateful.c');
const engine = join(directory, 'own.wasm');

t.test(
  'an entry point that fails prevents the start, with its reason',
  needsCompiler,
  async (t) => {
    t.match(build('--with', source, '-DCREATES_TABLE', '--out', engine), { status: 0 });
    const start = ['start', '--data-dir', join(directory, 'unused'), '--address', '127.0.0.1:1'];
    t.match(await builtDqlited([...start, '--engine', engine]), {
      code: 2,
      err: /the entry point of stateful\.c failed: attempt to write a readonly database/,
    });
  },
);

t.test('a server with two threads', needsCompiler, async (t) => {
  t.match(build('--with', source, '--out', engine), { status: 0 });
  const daemon = await daemonFor(t, ['--engine', engine, '--sql-threads', '2']);

  await t.test('each session has its own state, in short and long statements', async (t) => {
    const sessions = await Promise.all([1, 2, 3, 4, 5].map(() => sessionOn(t, daemon)));
    for (const [i, one] of sessions.entries()) {
      t.equal(await one.ask('SELECT kept()'), '0');
      await one.exec('BEGIN');
      await one.ask(`SELECT kept(${i + 1})`);
    }
    for (const [i, one] of sessions.entries()) {
      await one.exec('ROLLBACK');
      t.equal(await one.ask('SELECT kept()'), `${i + 1}`);
      t.equal(await one.ask('SELECT max(kept()) FROM generate_series(1, 200000)'), `${i + 1}`);
    }
  });

  await t.test('so does each HTTP request', async (t) => {
    const post = async (body: string) =>
      (await ask(`http://${daemon.address}/app?format=csv`, { body })).body;
    t.match(await post('SELECT kept(7) AS a; SELECT kept() + 1 AS b'), /b\s+8/);
    t.match(await post('SELECT kept() AS c'), /^c\s+0/);
  });

  await t.test("a session's connection sees what others commit", async (t) => {
    const [a, b] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
    await a.exec('CREATE TABLE seen (n); INSERT INTO seen VALUES (kept(1))');
    await b.exec('ALTER TABLE seen ADD COLUMN m DEFAULT 5; INSERT INTO seen (n) VALUES (kept(2))');
    t.equal(await a.ask('SELECT kept(), * FROM seen'), '1,1,5,1,2,5');
  });

  await t.test('its definitions replace ours and those of SQLite', async (t) => {
    const a = await sessionOn(t, daemon);
    t.equal(await a.ask("SELECT 'a' REGEXP 'a', unicode('a'), 'a' = 'b' COLLATE RTRIM"), '42,42,1');
    await a.ask("SELECT define_answer('late')");
    t.equal(await a.ask('SELECT late()'), '42');
    await t.rejects((await sessionOn(t, daemon)).ask('SELECT late()'), /no such function: late/);
  });

  await t.test('a replay repeats sqlite3_randomness', async (t) => {
    const [a, b] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
    await a.exec('CREATE TABLE orders (id PRIMARY KEY) WITHOUT ROWID; BEGIN CONCURRENT');
    const id = await a.ask('SELECT new_id()');
    await a.exec(`INSERT INTO orders VALUES (${id})`);
    await b.exec("INSERT INTO orders VALUES ('other')");
    await a.exec('COMMIT');
    t.equal(await b.ask('SELECT id FROM orders'), `${id},other`);
    t.not(await a.ask('SELECT new_id()'), id);
  });

  await t.test('a function that writes in a query writes, even if it ignores errors', async (t) => {
    const a = await sessionOn(t, daemon);
    await a.exec('CREATE TABLE written (n)');
    const insert = "SELECT careless('INSERT INTO written VALUES (3) RETURNING n')";
    t.equal(await a.ask(insert), '3');
    await (await sessionOn(t, daemon)).exec('UPDATE written SET n = 4');
    for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
      await a.exec(begin);
      t.equal(await a.ask(insert), '3', begin);
      await a.exec('COMMIT');
    }
    t.equal(await (await sessionOn(t, daemon)).ask('SELECT count(*) FROM written'), '3');
  });

  await t.test('such a query runs once', async (t) => {
    const [a, b] = [await sessionOn(t, daemon), await sessionOn(t, daemon)];
    const counted = "SELECT kept(kept() + 1), careless('INSERT INTO once VALUES (5) RETURNING n')";
    await a.exec('CREATE TABLE once (n)');
    t.equal(await a.ask(counted), '1,5');
    await b.exec('BEGIN IMMEDIATE; INSERT INTO once VALUES (7)');
    const refused = t.rejects(a.ask(counted), /database is locked/);
    const sessions = ['sessions', '--json', '-s', daemon.address];
    await until(
      async () => /"the write lock"/.test((await dqlited(sessions)).out),
      () => 'the query waits for the lock',
    );
    await b.exec('COMMIT');
    await refused;
    await b.exec('INSERT INTO once VALUES (9)');
    t.equal(await a.ask('SELECT kept(), group_concat(n) FROM once'), '2,5,7,9');
  });

  await t.test("the entry point reads the session's database", async (t) => {
    const open = () => sessionOn(t, daemon, 'configured');
    await (await open()).exec('CREATE TABLE initial AS SELECT 17 AS n');
    const a = await open();
    await a.exec('INSERT INTO initial VALUES (kept() + 1)');
    t.equal(await (await open()).ask('SELECT kept()'), '18');
    t.equal(await a.ask('PRAGMA integrity_check'), 'ok');
  });

  await t.test("a function may not begin or end the session's transaction", async (t) => {
    const a = await sessionOn(t, daemon);
    const refusal = /an extension may not begin or end the transaction/;
    await a.exec('CREATE TABLE controlled (n)');
    await t.rejects(a.ask("SELECT careless('BEGIN')"), refusal);
    await t.rejects(a.exec("INSERT INTO controlled VALUES (careless('BEGIN'))"), refusal);
    await a.exec('BEGIN; INSERT INTO controlled VALUES (1)');
    await t.rejects(a.ask("SELECT careless('COMMIT')"), refusal);
    await a.exec('ROLLBACK');
    await a.ask("SELECT careless('SAVEPOINT s'), careless('RELEASE s')");
    t.equal(await a.ask('SELECT count(*) FROM controlled'), '0');
  });
  t.strictSame(errorLines(daemon), []);
});

t.test(
  'a call that hangs or traps is named, and no state is lost silently',
  needsCompiler,
  async (t) => {
    const flags = ['--engine', engine, '--sql-threads', '1', '--statement-timeout', '2s'];
    const daemon = await daemonFor(t, flags);
    for (const how of sampleOf('C_FAILURES', [0, 1], 1)) {
      const [plain, stateful, failing] = await Promise.all(
        [1, 2, 3].map(() => sessionOn(t, daemon)),
      );
      await stateful.ask('SELECT kept(5)');
      await plain.ask(long);
      await plain.exec(`BEGIN; CREATE TABLE t${how} AS ${long}`);
      await t.rejects(failing.ask(`SELECT fail(${how})`), /C extension was to stateful\.c/);
      await plain.exec('COMMIT');
      await t.rejects(stateful.ask('SELECT kept()'), /C extensions have lost their state/);
      t.equal(await stateful.ask('SELECT kept()'), '0');
      t.equal(await plain.ask(`SELECT kept(), * FROM t${how}`), '0,500000');
    }
  },
);

t.test(
  'a statement that ignores its timeout fails, and commits nothing',
  needsCompiler,
  async (t) => {
    const daemon = await daemonFor(t, ['--engine', engine, '--statement-timeout', '1s']);
    const a = await sessionOn(t, daemon);
    const call = `careless('${endless} SELECT count(*) FROM c')`;
    await a.exec('CREATE TABLE t (n)');
    await t.rejects(a.ask(`SELECT ${call}`), /statement-timeout/);
    await t.rejects(a.exec(`INSERT INTO t VALUES (${call})`), /statement-timeout/);
    await a.exec('BEGIN; INSERT INTO t VALUES (1)');
    await t.rejects(a.exec(`INSERT INTO t VALUES (${call})`), /statement-timeout/);
    await t.rejects(a.exec('COMMIT'));
    t.equal(await a.ask('SELECT count(*), kept(1) FROM t'), '0,1');
    t.strictSame(errorLines(daemon), []);
  },
);
