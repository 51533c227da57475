// Plan: long, both-nodes, downloads

// SQLite documents the signals at which the extension commits, but not what it does with their errors.
// The nightly run therefore tries several versions of SQLite. Add new versions to `drivers`.
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { sampleOf } from '../support/settings.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { until } from '../support/until.ts';
import { Application, drivers } from './application.ts';

const directory = await temporaryDirectory(t);
const daemon = await startDaemon({ directory, flags: ['--max-transaction-pages', '100'] });
t.teardown(() => daemon.kill());
const isWriterWaiting = async () =>
  (await dqlited(['sessions', '--data-dir', directory])).out.includes('VALUES (');
const tooLarge = 'INSERT INTO t VALUES (randomblob(500000))';
const modes = [
  ['PRAGMA synchronous=OFF'],
  ['PRAGMA synchronous=FULL', 'PRAGMA journal_mode=MEMORY'],
  ['PRAGMA journal_mode=OFF'],
  ['PRAGMA journal_mode=PERSIST'],
  ['PRAGMA journal_mode=TRUNCATE', 'PRAGMA locking_mode=EXCLUSIVE'],
  ['PRAGMA journal_mode=DELETE', 'PRAGMA journal_mode=WAL'],
];

for (const [index, [name, driver]] of sampleOf('DRIVERS', Object.entries(drivers), 1).entries()) {
  await t.test(name, async (t) => {
    const database = `app${index}`;
    const proxy = await FaultyProxy.before(t, [daemon.address]);
    const app = await Application.start(t, proxy.addresses, { database, driver });
    const sql = await SqlConnection.open(daemon.port, database);
    t.teardown(() => sql.close());
    await sql.exec('CREATE TABLE t (v)');
    await app.run('PRAGMA cache_size=5', 'PRAGMA busy_timeout=60000');

    /** Runs a scenario on an empty table, and checks what both sides find in it afterwards. */
    const leaves = (title, wanted, scenario) =>
      t.test(title, async (t) => {
        await app.rollBack();
        await sql.exec('DELETE FROM t');
        await scenario(t);
        const content = "SELECT coalesce(group_concat(iif(length(v) < 20, v, 'large')), '') FROM t";
        t.strictSame(await sql.query(content), [[wanted]], 'on the server');
        t.equal(await app.value(content), wanted, 'in the application');
        t.strictSame(await sql.query('PRAGMA integrity_check'), [['ok']]);
      });

    for (const mode of modes) {
      await leaves(`a refused commit is an error after ${mode.join('; ')}`, 'next', async (t) => {
        await t.rejects(app.run(...mode, tooLarge), { code: 13 });
        await app.run("INSERT INTO t VALUES ('next')");
      });
    }

    await leaves('a refused commit is an error with an attached file', '', async (t) => {
      await app.run("ATTACH 'local.db' AS local", 'CREATE TABLE local.l (v)');
      await app.run('BEGIN', 'INSERT INTO l VALUES (1)', tooLarge);
      await t.rejects(app.run('COMMIT'), { code: 13 });
      await app.rollBack();
      await app.run('DETACH local');
    });

    await leaves('a rollback commits nothing', 'large', async (t) => {
      await sql.exec('INSERT INTO t VALUES (randomblob(200000))');
      // The version changes with any commit, even if the rollback has restored every page.
      const version = await sql.query('PRAGMA data_version');
      await app.run('BEGIN', 'UPDATE t SET v = randomblob(200000)', 'ROLLBACK');
      t.strictSame(await sql.query('PRAGMA data_version'), version);
    });

    await leaves('a savepoint is undone after a cache spill', 'kept', async () => {
      await app.run('BEGIN', "INSERT INTO t VALUES ('kept')", 'SAVEPOINT s', tooLarge);
      await app.run('ROLLBACK TO s', 'COMMIT');
    });

    await leaves('VACUUM shrinks the database', '', async (t) => {
      await app.run('INSERT INTO t VALUES (randomblob(200000))', 'DELETE FROM t', 'VACUUM');
      t.strictSame(await sql.query('PRAGMA page_count'), [[2n]]);
    });

    await leaves('auto_vacuum shrinks it too', '', async (t) => {
      await app.run('PRAGMA auto_vacuum=FULL', 'VACUUM');
      await app.run('INSERT INTO t VALUES (randomblob(200000))', 'DELETE FROM t');
      t.strictSame(await sql.query('PRAGMA page_count'), [[3n]]);
    });

    await leaves('a commit whose response is lost succeeds once', 'marker1,other', async (t) => {
      const action = () => sql.exec("INSERT INTO t VALUES ('other')");
      proxy.arm({ atText: 'marker1', losesAnswer: true, action });
      await app.run("INSERT INTO t VALUES ('marker1')");
      t.ok(proxy.arm(undefined));
    });

    await leaves('a commit whose request is lost is sent again', 'first,marker2', async (t) => {
      proxy.arm({ atText: 'marker2', cuts: true });
      await app.run("INSERT INTO t VALUES ('first')", "INSERT INTO t VALUES ('marker2')");
      t.ok(proxy.arm(undefined));
    });

    /** Loses a commit on its way, and lets another client write before it can be sent again. */
    const overtaken = async (...statements: string[]) => {
      let written: Promise<unknown> | undefined;
      const action = async () => {
        written = sql.exec("INSERT INTO t VALUES ('other')");
        await until(isWriterWaiting, () => 'the other client waits for the lock');
      };
      proxy.arm({ atText: 'marker4', cuts: true, action });
      await app.run(...statements).finally(() => written);
    };
    const insert = "INSERT INTO t VALUES ('marker4')";

    await leaves('a commit that is overtaken can be rolled back', 'other', async (t) => {
      await t.rejects(overtaken('BEGIN', insert, 'COMMIT'), { code: 5 });
      await app.run('ROLLBACK');
    });

    await leaves('such a commit fails until it is rolled back', 'other,again', async (t) => {
      await t.rejects(overtaken('BEGIN', insert, 'COMMIT'), { code: 5 });
      // Outside a transaction, the code would be 1, and a driver's commit() would do nothing.
      for (let count = 0; count < 3; count++) await t.rejects(app.run('COMMIT'), { code: 5 });
      await app.untilWarning(/COMMIT is being repeated, but cannot succeed: roll back/);
      await app.run(insert).catch((error) => t.equal(error.code, 516));
      for (let count = 0; count < 2; count++) await t.rejects(app.run('COMMIT'), { code: 5 });
      await app.run('ROLLBACK', 'BEGIN', "INSERT INTO t VALUES ('again')", 'COMMIT');
    });

    await leaves(
      'a single statement that is overtaken can be repeated',
      'other,marker4',
      async (t) => {
        await t.rejects(overtaken(insert), { code: 5 });
        await app.run(insert);
      },
    );

    await leaves('an interrupted upload starts over', 'large', async (t) => {
      await app.run('BEGIN', 'INSERT INTO t VALUES (randomblob(380000))');
      proxy.arm({ afterBytes: 300_000, cuts: true });
      await app.run('COMMIT');
      t.ok(proxy.arm(undefined));
    });

    await t.test('a commit is not acknowledged if dqlited run dies during it', async (t) => {
      proxy.arm({ atText: 'marker3', losesAnswer: true, action: () => app.runner.kill('SIGKILL') });
      // The program is killed too, but may see the error first.
      const error = await app.run("INSERT INTO t VALUES ('marker3')").catch((failure) => failure);
      t.match(error, 'code' in error ? { code: 10506 } : { message: /the program has exited/ });
    });
  });
}
