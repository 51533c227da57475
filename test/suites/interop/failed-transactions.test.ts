// Plan: long, downloads

/**
 * Tests how real drivers handle a transaction that the server has aborted. Each driver runs in a
 * small program that reads one command per line, and replies with `ok` or `error …`. The commands
 * are `begin`, `read SQL`, `write SQL`, `commit`, `rollback`, and `alone SQL` for a statement
 * outside a transaction. `cancel SQL` gives up on a running statement, and `drop SQL` on its
 * response.
 */
import { execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { sampleOf } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { goProgram, nodePackages, pythonProgram } from './tools.ts';

// The first run installs the drivers.
t.setTimeout(900_000);

const at = (path) => join(import.meta.dirname, path);
const go = goProgram(at('go/v3/transactions'));
const python = pythonProgram('python');
const pythonLibsql = pythonProgram('libsql');
const packages = nodePackages(at('http'));
const node = (scheme) => [
  process.execPath,
  at('transactions/driver.mjs'),
  packages.command,
  scheme,
];

const drivers = {
  'go-dqlite': [go, go.command, 'dqlite'],
  '@libsql/client over HTTP': [packages, ...node('http')],
  'libsql for Go over a WebSocket': [go, go.command, 'ws'],
  'dqlite-dbapi': [python, python.command, at('transactions/driver.py'), 'dbapi'],
  SQLAlchemy: [python, python.command, at('transactions/driver.py'), 'sqlalchemy'],
  'libsql for Python': [pythonLibsql, pythonLibsql.command, at('transactions/driver.py'), 'libsql'],
  'libsql for Go over HTTP': [go, go.command, 'http'],
  '@libsql/client over a WebSocket': [packages, ...node('ws')],
};

const debit = 'UPDATE accounts SET n = n - 10 WHERE id = 1';
const credit = 'UPDATE accounts SET n = n + 10 WHERE id = 2';
const takesLock = 'INSERT INTO log VALUES (1)';
const tooLarge = 'INSERT INTO accounts VALUES (3, zeroblob(12000000))';

// With `--sql-threads 0`, a delayed debit does not move to an SQL thread and take the write lock.
const flags = ['--busy-timeout', '0', '--max-transaction-pages', '100', '--sql-threads', '0'];
const daemon = await daemonFor(t, flags);

const conflict = (other) => other.exec('UPDATE rates SET n = n + 1');
const holdLock = (other) => other.exec('BEGIN EXCLUSIVE');
async function kill() {
  const sessions = await (await fetch(`http://${daemon.address}/api/sessions`)).json();
  const { id } = sessions.find(({ doing }) => doing === 'transaction');
  await fetch(`http://${daemon.address}/api/sessions/${id}/kill`, { method: 'POST' });
}

/**
 * Each entry describes a failure that hits the transaction after its first write, and the driver
 * call that detects it.
 */
const failures = {
  'a conflict at COMMIT': [conflict, 'commit'],
  'a lock that is held at COMMIT': [holdLock, 'commit'],
  'an abort before COMMIT': [kill, 'commit'],
  'a conflict half-way': [conflict, `write ${takesLock}`],
  'an abort half-way': [kill, `write ${credit}`],
  'a value that is too large': [
    async () => {},
    'write INSERT INTO accounts VALUES (3, zeroblob(1e9))',
  ],
  'a limit half-way': [async () => {}, `write ${tooLarge}`],
};

function start(t, command, args) {
  const child = spawn(...outside(command, args), { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => child.kill('SIGKILL'));
  const responses = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (line) => {
    child.stdin.write(`${line}\n`);
    return (await responses.next()).value;
  };
}

let databases = 0;
const aborted = sampleOf('ABORTED_DRIVERS', Object.entries(drivers), 3);
for (const [name, [tool, command, ...args]] of aborted) {
  t.test(`${name} never stores half a transaction`, { skip: tool.missing ?? false }, async (t) => {
    const database = `app${databases++}`;
    const other = await SqlConnection.open(daemon.port, database);
    t.teardown(() => other.close());
    await other.exec(`CREATE TABLE accounts (id INTEGER PRIMARY KEY, n); INSERT INTO accounts VALUES (1, 100), (2, 100);
      CREATE TABLE rates (n); INSERT INTO rates VALUES (0); CREATE TABLE log (a); CREATE TABLE later (a)`);
    const set = ['database', 'set', database, 'transactions', 'concurrent'];
    t.equal((await dqlited([...set, '--servers', daemon.address])).code, 0);

    const call = start(t, command, [...args, daemon.address, database]);

    for (const [failure, [disturb, failing]] of Object.entries(failures)) {
      for (const end of failing === 'commit' ? [undefined] : ['commit', 'rollback']) {
        const where = `${failure}, then ${end ?? 'nothing'}`;
        for (const line of ['begin', 'read SELECT n FROM rates', `write ${debit}`]) {
          t.equal(await call(line), 'ok', `${where}: ${line}`);
        }
        await disturb(other);
        t.match(await call(failing), /^error/, `${where}: the driver reports it`);
        if (disturb === holdLock) await other.exec('ROLLBACK');
        if (end !== undefined) {
          t.match(await call(`write ${credit}`), /^error/, `${where}: the next statement fails`);
          t.match(await call(end), end === 'rollback' ? /^ok/ : /^error/, where);
        }
        t.equal(await call('alone INSERT INTO later VALUES (1)'), 'ok', `${where}: it recovers`);
        t.same(await other.query('SELECT n FROM accounts'), [[100n], [100n]], where);
        t.equal((await other.exec('DELETE FROM later')).rowsAffected, 1n, where);
      }
    }
    for (const line of ['begin', `write ${debit}`, `write ${credit}`, 'commit']) await call(line);
    t.same(await other.query('SELECT n FROM accounts'), [[90n], [110n]], 'a retry succeeds');
  });
}

const suspended = sampleOf('SUSPENDED_DRIVERS', Object.entries(drivers), 3);
for (const [name, [tool, command, ...args]] of suspended) {
  t.test(`${name} works again after a suspension`, { skip: tool.missing ?? false }, async (t) => {
    const database = `app${databases++}`;
    const other = await SqlConnection.open(daemon.port, database);
    t.teardown(() => other.close());
    await other.exec('CREATE TABLE log (a)');
    const access = (value: string) =>
      dqlited(['database', 'set', database, 'access', value, '--servers', daemon.address]);
    const call = start(t, command, [...args, daemon.address, database]);
    for (const end of ['rollback', 'commit']) {
      for (const line of ['begin', `write ${takesLock}`]) t.equal(await call(line), 'ok', line);
      await access('none');
      t.match(await call(end), end === 'rollback' ? /^ok/ : /^error/, end);
      await access('read-write');
      t.equal(await call('alone INSERT INTO log VALUES (2)'), 'ok', `it recovers from ${end}`);
      t.equal((await other.exec('DELETE FROM log')).rowsAffected, 1n);
    }
  });
}

const endless = `cancel WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n) INSERT INTO log SELECT i FROM n WHERE i < 0`;

/** The drivers that are missing here offer no way to give up on a request. */
const waysToGiveUp = {
  'go-dqlite': [endless],
  'libsql for Go over HTTP': [endless, `drop ${takesLock}`],
  'libsql for Go over a WebSocket': [endless],
  '@libsql/client over HTTP': [endless, `drop ${takesLock}`],
  'dqlite-dbapi': [endless],
  SQLAlchemy: [endless],
};

// No timeout of this server releases the lock.
const patient = await daemonFor(t, ['--idle-transaction-timeout', '0', '--statement-timeout', '0']);

for (const [name, ways] of sampleOf('IMPATIENT_DRIVERS', Object.entries(waysToGiveUp), 3)) {
  const [tool, command, ...args] = drivers[name];
  const options = { skip: tool.missing ?? false };
  t.test(`${name} releases the write lock when it gives up`, options, async (t) => {
    for (const way of ways) {
      const database = `app${databases++}`;
      const other = await SqlConnection.open(patient.port, database);
      t.teardown(() => other.close());
      await other.exec('CREATE TABLE log (a)');
      const call = start(t, command, [...args, patient.address, database]);
      for (const line of ['begin', `write ${takesLock}`]) t.equal(await call(line), 'ok');
      t.match(await call(way), /^error/);
      await call('rollback');
      t.equal((await other.exec('DELETE FROM log')).rowsAffected, 0n, way);
    }
  });
}

t.test(
  'SQLAlchemy releases the write lock after a query that times out',
  { skip: python.missing ?? false },
  async (t) => {
    const { address } = await daemonFor(t, ['--statement-timeout', '2s']);
    const args = [at('transactions/failed_read.py'), address];
    const { stdout } = await promisify(execFile)(...outside(python.command, args));
    t.match(stdout, /--statement-timeout.*\n\['other', 'next'\]\n$/);
  },
);
