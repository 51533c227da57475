// Plan: long, both-nodes, downloads

// A program that works from SQLite's cache, or sleeps, sends nothing that the server could see.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { Application } from './application.ts';

const rowCount = 2000;
const flags = ['--idle-transaction-timeout', '1500', '--busy-timeout', '1min'];
const place = { directory: await temporaryDirectory(t), port: await lastingPort(), flags };
let daemon = await startDaemon(place);
t.teardown(() => daemon.kill());

const driver = () => ['python3', join(import.meta.dirname, 'cursor.py')];
const app = await Application.start(t, [daemon.address], { driver });
await app.run(
  'CREATE TABLE t (v)',
  `CREATE TABLE users AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rowCount})
    SELECT i, hex(zeroblob(100)) AS filler FROM n`,
);

/** Runs statements as an SQL client, which waits for the write lock. */
async function exec(sql: string, database = 'app'): Promise<void> {
  const connection = await SqlConnection.open(daemon.port, database);
  await connection.exec(sql).finally(() => connection.close());
}

/** Returns once the server has rolled back an idle transaction that begins now. */
async function outlastIdleTimeout(): Promise<void> {
  const idle = await SqlConnection.open(daemon.port, 'clock');
  await idle.exec('BEGIN IMMEDIATE');
  await exec('BEGIN IMMEDIATE; COMMIT', 'clock').finally(() => idle.close());
}

/** Starts a loop over a table that the program has not cached, and changes that table. */
async function startLoop(): Promise<void> {
  await exec('UPDATE users SET i = abs(i), filler = hex(randomblob(100))');
  await app.run('OPEN SELECT i FROM users', 'FETCH 10');
  await exec('UPDATE users SET i = -i');
}

await t.test('a write transaction lives as long as its program', async (t) => {
  await app.run('BEGIN IMMEDIATE', "INSERT INTO t VALUES ('first')");
  await outlastIdleTimeout();
  await app.run("INSERT INTO t VALUES ('last')", 'COMMIT');
  t.strictSame(await app.run('SELECT v FROM t'), [['first'], ['last']]);
});

await t.test('a slow loop reaches every row of its snapshot', async (t) => {
  await startLoop();
  await outlastIdleTimeout();
  const rest = Array.from({ length: rowCount - 10 }, (_, at) => [at + 11]);
  t.strictSame(await app.run(`FETCH ${rowCount}`), rest);
});

for (const [name, processId] of [
  ['program', app.processId],
  ['launcher', Number(app.runner.pid)],
] as const) {
  await t.test(`a frozen ${name} loses the write lock`, async (t) => {
    await app.run('BEGIN IMMEDIATE', "UPDATE t SET v = 'frozen'");
    process.kill(processId, 'SIGSTOP');
    await exec(`UPDATE t SET v = '${name}'`).finally(() => process.kill(processId, 'SIGCONT'));
    await t.rejects(app.run('COMMIT'), { code: 5 });
    await app.rollBack();
    t.equal(await app.value('SELECT v FROM t'), name);
  });
}

await t.test('a forgotten transaction ends after --max-transaction-time', async (t) => {
  const flags = ['--max-transaction-time', '1s'];
  const limited = await Application.start(t, [daemon.address], { flags });
  await limited.run('BEGIN IMMEDIATE', 'DELETE FROM t');
  await exec("UPDATE t SET v = 'other'");
  await limited.untilWarning(/longer than --max-transaction-time/);
  await t.rejects(limited.run('COMMIT'), { code: 5 });
});

const isolate = ['unshare', '--map-root-user', '--pid', '--kill-child', '--mount-proc'];
const canIsolate = spawnSync('env', [...isolate, 'true']).status === 0;

await t.test(
  'a program in a PID namespace of its own keeps its lock',
  { skip: !canIsolate && 'this user cannot create namespaces' },
  async (t) => {
    const isolated = await Application.start(t, [daemon.address], {
      driver: () => [...isolate, ...driver()],
    });
    // `unshare` ignores SIGTERM, so the program has to end by itself.
    t.teardown(() => void isolated.runner.stdin.end());
    t.equal(isolated.processId, 1);
    await isolated.run('BEGIN IMMEDIATE', "UPDATE t SET v = 'isolated'");
    await outlastIdleTimeout();
    await t.resolves(isolated.run('COMMIT'));
  },
);

await t.test('a query that loses its snapshot is aborted, and never busy', async (t) => {
  await startLoop();
  await daemon.kill();
  daemon = await startDaemon(place);
  await t.rejects(app.run(`FETCH ${rowCount}`), { code: 516 });
  await app.untilWarning(/did not survive a change of leader/);
  t.equal(await app.value('SELECT count(*) FROM users'), rowCount);
});
