// Plan: long

import { EventEmitter, once } from 'node:events';
import t, { type Test } from 'tap';
import { ClientError, connect, type Database } from '../../src/client/index.ts';
import { suspend } from '../support/suspend.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { type Mishap, ScriptedServer } from './scripted-server.ts';

/** Starts a scripted server, and connects a client to it. */
async function scripted(t: Test): Promise<[ScriptedServer, Database]> {
  const server = await ScriptedServer.for(t);
  const database = await connect({ servers: [server.address], database: 'app' });
  t.teardown(() => database.close());
  return [server, database];
}

/** Waits for a call, and returns "done" or its error code. */
async function outcome(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
    return 'done';
  } catch (error) {
    return error instanceof ClientError ? error.code : String(error);
  }
}

t.test(
  'a busy database invites another attempt only when nothing of the text is stored',
  async (t) => {
    const [server, database] = await scripted(t);
    for (const [sql, retryable] of [
      ['INSERT', true],
      ['INSERT; INSERT', false],
      ['BEGIN; INSERT; COMMIT', true],
      ['BEGIN; INSERT; COMMIT; INSERT', false],
    ] as const) {
      server.fail(sql, 5);
      await t.rejects(database.exec(sql), { code: 'busy', retryable }, sql);
    }
  },
);

t.test('a transaction that loses runs again, and takes the lock after two losses', async (t) => {
  const [server, database] = await scripted(t);
  const losesAt = ['COMMIT', 'INSERT'];
  const result = await database.transaction(
    async (tx) => {
      const sql = losesAt.shift();
      if (sql !== undefined) server.fail(sql, 517);
      await tx.exec('INSERT');
      return sql ?? 'third';
    },
    { mode: 'concurrent' },
  );
  t.equal(result, 'third');
  t.strictSame(
    server.asked.filter((sql) => sql.startsWith('BEGIN')),
    ['BEGIN CONCURRENT', 'BEGIN CONCURRENT', 'BEGIN EXCLUSIVE'],
  );
  server.fail('COMMIT', 517);
  const once = database.transaction((tx) => tx.exec('INSERT'), { repeat: false });
  await t.rejects(once, { code: 'busy', wire: 517, retryable: true });
});

t.test('a transaction runs again unless its COMMIT may have been executed', async (t) => {
  const [server, database] = await scripted(t);
  const outcomes: Record<string, string> = {};
  for (const sql of ['BEGIN IMMEDIATE', 'INSERT', 'COMMIT']) {
    // Try four failures: the connection closes, or the server responds with "not leader" (10250),
    // "leadership lost" (10506) or "unknown session" (12).
    for (const mishap of ['closed', 10250, 10506, 12] as const) {
      server.fail(sql, mishap);
      let runs = 0;
      const ended = await outcome(
        database.transaction(async (transaction) => {
          runs++;
          await transaction.exec('INSERT');
        }),
      );
      outcomes[`${sql} ${mishap}`] = `${runs} × ${ended}`;
    }
  }

  t.strictSame(outcomes, {
    'BEGIN IMMEDIATE closed': '1 × done',
    'BEGIN IMMEDIATE 10250': '1 × done',
    'BEGIN IMMEDIATE 10506': '1 × done',
    'BEGIN IMMEDIATE 12': '1 × done',
    'INSERT closed': '2 × done',
    'INSERT 10250': '2 × done',
    'INSERT 10506': '2 × done',
    'INSERT 12': '2 × done',
    'COMMIT closed': '1 × connection',
    'COMMIT 10250': '2 × done',
    'COMMIT 10506': '1 × leadershipLost',
    'COMMIT 12': '2 × done',
  });
});

t.test('a transaction runs again even if its function hides the lost connection', async (t) => {
  const [server, database] = await scripted(t);
  const runs = { hidden: 0, wrapped: 0, own: 0 };

  server.fail('INSERT', 'closed');
  await database.transaction(async (transaction) => {
    runs.hidden++;
    await transaction.exec('INSERT').catch(() => {});
  });
  server.fail('INSERT', 'closed');
  await database.transaction(async (transaction) => {
    runs.wrapped++;
    await transaction.exec('INSERT').catch((cause: unknown) => {
      throw new Error('no note was taken', { cause });
    });
  });
  server.fail('INSERT', 'closed');
  const own = database.transaction(async (transaction) => {
    runs.own++;
    await transaction.exec('INSERT').catch(() => {});
    throw new Error('changed my mind');
  });

  t.equal(await outcome(own), 'Error: changed my mind');
  t.strictSame(runs, { hidden: 2, wrapped: 2, own: 1 });
});

t.test('an error of another database does not run a transaction again', async (t) => {
  const [server, database] = await scripted(t);
  const [otherServer, other] = await scripted(t);
  otherServer.fail('INSERT elsewhere', 'closed');
  const running = database.transaction(async () => {
    await other.exec('INSERT elsewhere');
  });

  t.equal(await outcome(running), 'connection');
  t.strictSame(server.asked, ['BEGIN IMMEDIATE', 'ROLLBACK']);
});

t.test('a query runs again when it only reads and has not returned a row', async (t) => {
  const [server, database] = await scripted(t);
  const timesAsked = async (sql: string, mishap: Mishap, prepared = false): Promise<string> => {
    server.asked.length = 0;
    server.fail(sql, mishap);
    const rows = prepared ? database.prepare(sql).query() : database.query(sql);
    const ended = await outcome(rows.all());
    return `${server.asked.filter((asked) => asked === sql).length} × ${ended}`;
  };

  const reads = [
    'SELECT 1',
    '/* all */ VALUES (1)',
    'WITH a AS (SELECT 1) SELECT * FROM a',
    'EXPLAIN QUERY PLAN SELECT 1',
  ];
  for (const sql of reads) {
    t.equal(await timesAsked(sql, 'closed'), '2 × done', sql);
    t.equal(await timesAsked(sql, 10506), '2 × done', sql);
    t.equal(await timesAsked(sql, 'closed', true), '2 × done', `${sql}, prepared`);
    t.equal(await timesAsked(sql, 'closed after a row'), '1 × connection', sql);
  }
  const writes = [
    'INSERT INTO a VALUES (1) RETURNING b',
    'WITH a AS (SELECT 1) DELETE FROM b RETURNING c',
  ];
  for (const sql of writes) t.equal(await timesAsked(sql, 'closed'), '1 × connection', sql);
});

t.test('the client repeats a refused write, but not a text of several statements', async (t) => {
  const [server, database] = await scripted(t);
  const single = "INSERT INTO a VALUES ('b; c')";
  const several = 'INSERT INTO a VALUES (1); INSERT INTO a VALUES (2)';
  server.fail(single, 10250);
  server.fail(several, 10250);

  t.equal(await outcome(database.exec(single)), 'done');
  t.equal(await outcome(database.exec(several)), 'leadershipLost');
});

t.test(
  'the client does not repeat a write without a response, but repeats its compilation',
  async (t) => {
    const [server, database] = await scripted(t);

    server.fail('INSERT', 'closed');
    t.equal(await outcome(database.exec('INSERT')), 'connection');
    server.fail('prepare: INSERT', 'closed');
    t.equal(await outcome(database.prepare('INSERT').exec()), 'done');
    server.fail('INSERT', 'closed');
    t.equal(await outcome(database.prepare('INSERT').exec()), 'connection');
    t.strictSame(server.asked, [
      'INSERT',
      ...['prepare: INSERT', 'prepare: INSERT', 'INSERT'],
      'INSERT',
    ]);
  },
);

t.test('requests to a killed leader are repeated on the next leader', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const { addresses: servers } = cluster;
  const database = await connect({ servers, database: 'app', timeoutMs: 60_000 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE notes (text)');
  const note = 'INSERT INTO notes VALUES (?)';
  // Open three connections up front, so that later calls do not need to look for the leader.
  await Promise.all([1, 2, 3].map((n) => database.query('SELECT ?', [n]).all()));
  const leader = await cluster.leader();
  const steps = new EventEmitter();
  const leaderIsGone = once(steps, 'leader is gone');
  const hasBegun = once(steps, 'has begun');
  let runs = 0;

  const open = database.transaction(async (transaction) => {
    runs++;
    await transaction.exec(note, ['first']);
    steps.emit('has begun');
    await leaderIsGone;
    await transaction.exec(note, ['second']);
  });
  await hasBegun;
  suspend(leader.process.processId);
  const waiting = database.transaction((transaction) => transaction.exec(note, ['third']));
  const reading = database.query("SELECT 'read' AS text").all();
  // Both calls send their first request in this event loop turn. The leader is paused, so it never
  // reads them.
  await new Promise((resolve) => setImmediate(resolve));
  await leader.process.kill();
  steps.emit('leader is gone');
  await Promise.all([open, waiting]);

  t.strictSame(await reading, [{ text: 'read' }]);
  t.ok(runs > 1);
  const notes = await database.query('SELECT text FROM notes ORDER BY text').all();
  t.strictSame(
    notes.map(({ text }) => text),
    ['first', 'second', 'third'],
  );
});

t.test('calls continue when the leader stops responding, and no connection ends', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const { addresses: servers } = cluster;
  // The one-hour timeout never expires during the test, so the calls can return only if the
  // client detects that the server is unresponsive.
  const options = { servers, database: 'app', timeoutMs: 3_600_000 };
  const database = await connect({ ...options, exactlyOnce: true });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE notes (text)');
  await Promise.all([1, 2, 3].map((n) => database.query('SELECT ?', [n]).all()));
  const leader = await cluster.leader();

  // Freeze the leader to simulate a machine that has lost power: it stops responding, but does
  // not close its connections.
  suspend(leader.process.processId);
  await Promise.all([
    database.exec("INSERT INTO notes VALUES ('once')"),
    database.query('SELECT count(*) FROM notes').value(),
  ]);
  t.strictSame(await database.query('SELECT text FROM notes').all(), [{ text: 'once' }]);
  t.ok(leader.process.running);
});

t.test("with readFrom: 'all', queries leave whichever server hangs", async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const leader = await cluster.leader();
  const options = { servers: cluster.addresses, database: 'app', timeoutMs: 3_600_000 };
  const database = await connect({ ...options, readFrom: 'all', connections: 6 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE notes (text)');
  const counts = () =>
    Promise.all(
      Array.from({ length: 6 }, () => database.query('SELECT count(*) FROM notes').value()),
    );
  await counts();

  const follower = cluster.nodes.find((node) => node !== leader);
  suspend(follower.process.processId);
  t.strictSame(await counts(), [0, 0, 0, 0, 0, 0]);
  t.ok(follower.process.running);
});
