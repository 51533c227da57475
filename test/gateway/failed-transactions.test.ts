// Plan: long

import t from 'tap';
import { SessionBug } from '../../src/base/assert.ts';
import { request } from '../support/wire.ts';
import { hurry } from './disturbances.ts';
import { Harness, show } from './harness.ts';

const ok = /^result/;
const locked = 'failure 517 database is locked';
const numbers = (count) =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count})`;
const long = `${numbers(100_000)} SELECT count(*) FROM n`;
const debit = 'UPDATE accounts SET n = n - 10 WHERE id = 1';
const credit = 'UPDATE accounts SET n = n + 10 WHERE id = 2';
const balances = 'SELECT n FROM accounts';

async function open(options = {}) {
  // With `maxCopiedPages`, a long read takes its transaction along if that has written.
  const limits = {
    busyTimeoutMs: 0,
    idleTransactionTimeoutMs: 1000,
    maxCopiedPages: 0,
    ...options.limits,
  };
  const harness = new Harness({ moving: 'long', ...options, limits });
  const [a, b] = [await harness.open(), await harness.open()];
  await b.exec(`CREATE TABLE accounts (id INTEGER PRIMARY KEY, n); INSERT INTO accounts VALUES (1, 100), (2, 100);
    CREATE TABLE other (n); INSERT INTO other VALUES (0)`);
  return { a, b, harness };
}

/**
 * The ways in which the server can abort a transaction that has run `debit`, each with the error
 * that later statements receive.
 */
const aborts = {
  'it is idle for too long': {
    error: /^failure 516 transaction rolled back because it was idle/,
    run: ({ harness }) => harness.advance(1000),
  },
  'it is idle on an SQL thread': {
    error: /^failure 516 transaction rolled back because it was idle/,
    async run({ a, harness }) {
      await a.query(long);
      await harness.advance(1000);
    },
  },
  'an operator ends it': {
    error: /^failure 516 transaction rolled back by an operator/,
    run: ({ harness }) => harness.gateway.interrupt(1),
  },
  'an operator ends its write': {
    error: /^failure 1 the transaction was rolled back after an error.*: interrupted$/,
    options: { threadDelayMs: 5, limits: { idleTransactionTimeoutMs: 0 } },
    async run({ a, harness }) {
      a.send(request.querySql(long));
      await harness.advance(100);
      await a.rows();
      a.send(request.execSql(`UPDATE other SET n = (${numbers(1e9)} SELECT count(*) FROM n)`));
      harness.gateway.interrupt(1);
      await harness.advance(100);
      await a.next();
    },
  },
  'its write runs into the statement timeout': {
    error: /^failure 1 the transaction was rolled back after an error.*--statement-timeout/,
    options: { moving: 'none', limits: { statementTimeoutMs: 50, idleTransactionTimeoutMs: 0 } },
    async run({ a, harness }) {
      hurry(harness, 1);
      await a.exec(`UPDATE other SET n = (${numbers(1e9)} SELECT count(*) FROM n)`);
    },
  },
  'it changes too many pages': {
    error: /^failure 1 the transaction was rolled back after an error.*--max-transaction-pages/,
    async run({ a, harness }) {
      Object.assign(harness.store.limits, { transactionPages: 20 });
      await a.exec('INSERT INTO other VALUES (?)', 'x'.repeat(300_000));
    },
  },
  'its replay differs': {
    error: /^failure 516 rolled back on the way to an SQL thread/,
    async run({ a }) {
      // Make the transaction nondeterministic, so that replaying it on an SQL thread gives a
      // different result: once the largest rowid is taken, SQLite picks rowids at random.
      await a.exec('INSERT INTO other (rowid) VALUES (9223372036854775807)');
      await a.exec('INSERT INTO other VALUES (1)');
      await a.query(long);
    },
  },
  'it conflicts when it takes the lock': {
    error: locked,
    begin: 'BEGIN CONCURRENT',
    async run({ a, b }) {
      await a.query('SELECT n FROM other');
      await b.exec('UPDATE other SET n = n + 1');
      await a.exec('CREATE TABLE late (a)');
    },
  },
  'its long write does not get the lock': {
    error: locked,
    begin: 'BEGIN CONCURRENT',
    async run({ a, b }) {
      await b.exec('BEGIN EXCLUSIVE');
      await a.exec(`UPDATE other SET n = (${long})`);
      await b.exec('COMMIT');
    },
  },
};

const ends = ['COMMIT', 'ROLLBACK', 'BEGIN; COMMIT'];

for (const [name, { begin = 'BEGIN', error, options, run }] of Object.entries(aborts)) {
  t.test(`statements fail until the client ends its transaction, when ${name}`, async (t) => {
    for (const end of ends) {
      const { a, b, harness } = await open(options);
      a.send(request.prepare(credit));
      const { statement } = await a.expect('statement');
      t.match(await a.exec(`${begin}; ${debit}`), ok);
      await run({ a, b, harness });

      t.match(await a.exec(credit), error);
      t.match(await a.query(balances), error, 'a read');
      t.match(await a.exec('DELETE FROM misspelt'), error, 'a statement that does not compile');
      t.match(await a.exec('PRAGMA foreign_keys = OFF'), error, 'a setting');
      t.match(await a.exec('SAVEPOINT s'), error);
      t.match(await a.exec('RELEASE s'), error);
      a.send(request.exec(statement, []));
      t.match(show(await a.next()), error, 'a prepared statement');
      t.match(await b.exec('BEGIN EXCLUSIVE; COMMIT'), ok, 'the lock is free');
      t.equal(harness.machine.replicas.get('test.db').database.pinCount, 0, 'and the snapshot');

      t.match(await a.exec(end), end === 'COMMIT' ? error : ok, end);
      t.equal(await a.query(balances), '100 100');
      t.equal(await a.query('PRAGMA foreign_keys'), '1');
    }
  });
}

t.test(
  'a driver that infers a rollback from the code gets 516 only once that is true',
  async (t) => {
    const { a, harness } = await open();
    a.send(request.client(7));
    await a.expect('welcome');
    await a.exec(`BEGIN; ${debit}`);
    await harness.advance(1000);
    t.match(await a.exec(credit), /^failure 1 transaction rolled back because it was idle/);
    t.match(await a.exec('COMMIT'), /^failure 516 /);
    t.equal(await a.query(balances), '100 100');
  },
);

t.test('a transaction that SAVEPOINT began ends with the RELEASE of that savepoint', async (t) => {
  const { a, harness } = await open();
  await a.exec(`SAVEPOINT s; ${debit}; SAVEPOINT s`);
  harness.gateway.interrupt(1);
  t.match(await a.exec('RELEASE s'), /^failure 516/);
  t.match(await a.exec(credit), /^failure 516/, 'that was the inner savepoint');
  await a.exec('ROLLBACK');

  await a.exec(`SAVEPOINT s; ${debit}; UPDATE other SET n = (${long}); SAVEPOINT i`);
  harness.gateway.interrupt(1);
  t.match(await a.exec('ROLLBACK TO i'), /^failure 516/);
  t.match(await a.exec('ROLLBACK TO s'), ok);
  t.match(await a.exec(credit), /^failure 516/);
  t.match(await a.exec('RELEASE s'), /^failure 516/);
  t.equal(await a.query(balances), '100 100');
});

const failedCommits = {
  'a conflict': [locked, (b) => b.exec('UPDATE other SET n = n + 1')],
  'a lock that is held': ['failure 5 database is locked', (b) => b.exec('BEGIN EXCLUSIVE')],
  'an abort': [/^failure 516/, (b) => b.harness.gateway.interrupt(1)],
};

for (const [name, [error, disturb]] of Object.entries(failedCommits)) {
  t.test(`a COMMIT that fails for ${name} fails again when it is retried`, async (t) => {
    for (const next of ['ROLLBACK', balances, 'BEGIN; COMMIT']) {
      const { a, b } = await open();
      await a.exec(`BEGIN CONCURRENT; ${debit}`);
      await a.query('SELECT n FROM other');
      await disturb(b);
      const first = await a.exec('COMMIT');
      t.match(first, error);
      await b.exec('ROLLBACK');
      for (const retry of ['COMMIT', '/* again */ end transaction', 'RELEASE s', 'ROLLBACK TO s']) {
        t.equal(await a.exec(retry), first, retry);
      }
      a.send(request.prepare('COMMIT'));
      a.send(request.exec((await a.expect('statement')).statement, []));
      t.equal(show(await a.next()), first, 'a prepared COMMIT');
      if (next === balances) t.equal(await a.query(next), '100 100');
      else t.match(await a.exec(next), ok, next);
      t.match(await a.exec('COMMIT'), /no transaction is active/, 'but not after other statements');
      t.equal(await a.query(balances), '100 100');
    }
  });
}

for (const moving of ['none', 'all']) {
  t.test(
    `SQLite's own rollback leaves the session in autocommit (moving: ${moving})`,
    async (t) => {
      const { a, b } = await open({ moving });
      for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
        await a.exec(`${begin}; ${debit}`);
        t.match(await a.exec('INSERT OR ROLLBACK INTO accounts VALUES (2, 0)'), /UNIQUE/);
        t.match(await a.exec('COMMIT'), /no transaction is active/);
        t.match(await a.exec('ROLLBACK'), /no transaction is active/);
        t.match(await a.exec(credit), ok);
      }
      t.equal(await b.query(balances), '100 120');
    },
  );

  t.test(`a rollback with an R*Tree leaves no snapshot behind (moving: ${moving})`, async (t) => {
    const { a, b } = await open({ moving });
    await b.exec('CREATE VIRTUAL TABLE r USING rtree(id, x0, x1); INSERT INTO r VALUES (9, 0, 1)');
    await a.exec('CREATE VIRTUAL TABLE temp.mine USING rtree(id, x0, x1)');
    const rollback = 'INSERT OR ROLLBACK INTO accounts VALUES (1, 0)';
    const failures = [
      `BEGIN; INSERT INTO r VALUES (1, 3, 4); ${rollback}`,
      `BEGIN CONCURRENT; INSERT INTO r VALUES (1, 3, 4); ${rollback}`,
      `BEGIN; INSERT INTO mine VALUES (1, 3, 4); ${rollback}`,
      'INSERT INTO r VALUES (1, 3, 4), (9, 0, 1)',
      'INSERT OR ROLLBACK INTO r VALUES (1, 3, 4), (9, 0, 1)',
    ];
    let n = 0;
    for (const failure of failures) {
      for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
        t.match(await a.exec(failure), /UNIQUE/);
        await b.exec('UPDATE other SET n = ?', ++n);
        await a.exec(begin);
        t.equal(await a.query('SELECT n FROM other'), String(n), `${failure}; ${begin}`);
        t.match(await a.exec('COMMIT'), ok);
      }
    }
  });
}

t.test('a COMMIT that an operator interrupts ends its transaction', async (t) => {
  const { a, b, harness } = await open();
  await a.exec(`BEGIN; ${debit}`);
  harness.consensus.become({ transferring: true });
  a.send(request.execSql('COMMIT'));
  harness.gateway.interrupt(1);
  harness.consensus.become({ transferring: false });
  t.equal(show(await a.next()), 'failure 9 interrupted');
  t.match(await a.exec(credit), ok);
  t.equal(await b.query(balances), '100 110', 'a driver that sends no ROLLBACK is in autocommit');
});

t.test(
  'a transaction that begins in the text that ends another one proves leadership again',
  async (t) => {
    const { a, harness } = await open();
    await a.exec(`BEGIN; ${debit}`);
    await a.exec('COMMIT; BEGIN');
    harness.consensus.lease = false;
    a.send(request.querySql(balances));
    harness.consensus.loseLeadership();
    t.equal(await a.rows(), 'failure 10250 not leader');
  },
);

t.test('a long comment before BEGIN does not cost the transaction', async (t) => {
  const { a } = await open();
  const comment = `/* ${'='.repeat(100_000)} */`;
  t.match(await a.exec(`${comment} BEGIN; ${debit}`), ok);
  t.match(await a.exec(`${comment} ROLLBACK`), ok);
  t.equal(await a.query(balances), '100 100');
});

t.test('a replay stops when a statement fails as before, but rolls back this time', async (t) => {
  const { a, b } = await open();
  await b.exec(`CREATE TABLE guarded (id INTEGER PRIMARY KEY);
    CREATE TRIGGER guard BEFORE INSERT ON guarded BEGIN
      SELECT CASE (SELECT n FROM other) WHEN 0 THEN RAISE(ABORT, 'no') ELSE RAISE(ROLLBACK, 'no') END; END`);
  await a.exec(`BEGIN CONCURRENT; ${debit}`);
  t.match(await a.exec('INSERT INTO guarded VALUES (1)'), /no$/);
  await a.exec(credit);
  await b.exec('UPDATE other SET n = 1');
  t.equal(await a.exec('COMMIT'), locked);
  t.equal(await b.query(balances), '100 100');
});

t.test("an assertion about a session's state ends that session only", async (t) => {
  let failsAt = -1;
  const bugs = [];
  const wrapEngine = (engine) => {
    const connect = engine.connect.bind(engine);
    engine.connect = (...args) => {
      const connection = connect(...args);
      const check = connection.checkTransaction.bind(connection);
      connection.checkTransaction = (expected) => {
        if (failsAt-- === 0) throw new SessionBug('planted');
        check(expected);
      };
      return connection;
    };
    return engine;
  };
  const onSessionBug = (bug, database) => bugs.push(`${bug.message} in ${database}`);
  const { a, b, harness } = await open({ wrapEngine, onSessionBug });

  await a.exec(`BEGIN; ${debit}`);
  failsAt = 0;
  t.match(await a.exec(credit), /^failure 2 internal error in this session/);
  t.ok(a.closed);
  t.equal(await b.query(balances), '100 100');
  t.match(await b.exec(credit), ok, 'the lock is free');

  const c = await harness.open();
  failsAt = 0;
  t.match(await c.exec(debit), /^failure 10 /, 'a write that was proposed is in doubt');
  t.equal(await b.query(balances), '90 110');

  t.same(bugs, ['planted in test.db', 'planted in test.db']);
  t.equal(harness.gateway.shared.times.failures.get('sessionFailed'), 2);
  t.equal(harness.machine.replicas.get('test.db').database.pinCount, 0);
});

t.test('a BEGIN that fails leaves the transaction aborted', async (t) => {
  const { a, b, harness } = await open();
  for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
    await a.exec(`BEGIN; ${debit}`);
    await harness.advance(1000);
    await b.exec('BEGIN IMMEDIATE');
    t.match(await a.exec('BEGIN IMMEDIATE'), /^failure 5 /);
    await b.exec('ROLLBACK');
    t.match(await a.exec(credit), /^failure 516/);
    t.match(
      await a.exec(
        `${begin}; ${debit}; ${long.replace('SELECT count(*) FROM n', 'UPDATE other SET n = (SELECT count(*) FROM n)')}; ROLLBACK`,
      ),
      ok,
    );
    t.equal(await a.query(balances), '100 100');
  }
});

t.test('query_only refuses a write before its snapshot is found to be stale', async (t) => {
  for (const read of [balances, long]) {
    const { a, b } = await open();
    await a.exec('PRAGMA query_only = ON; BEGIN');
    await a.query(balances);
    await a.query(read);
    await b.exec(credit);
    t.equal(await a.exec(debit), 'failure 8 attempt to write a readonly database');
  }
});

t.test('a commit whose temporary tables cannot be kept is no definite failure', async (t) => {
  const connections = [];
  const wrapEngine = (engine) => {
    const connect = engine.connect.bind(engine);
    engine.connect = (...args) => {
      connections.push(connect(...args));
      return connections.at(-1);
    };
    return engine;
  };
  const { a, b } = await open({ wrapEngine });
  await a.exec('CREATE TEMP TABLE m (v)');
  // Bypass the session's settings, so that the SQL thread does not have this limit.
  connections[0].holds('PRAGMA temp.max_page_count = 10');
  await a.exec(`BEGIN; ${debit}`);
  await a.query(long);
  t.match(await a.exec('INSERT INTO m VALUES (zeroblob(100000))'), ok);
  t.match(await a.exec('COMMIT'), /^failure 10506 .*temporary tables could not be kept/);
  t.equal(await b.query(balances), '90 100');
});
