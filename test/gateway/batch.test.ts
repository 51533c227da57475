// Plan: long

import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { noNames } from '../../src/frontends/forwarding/bound-statement.ts';
import { ClientSession } from '../../src/frontends/forwarding/client-session.ts';
import { ForeignKeyRequests } from '../../src/frontends/forwarding/foreign-key-requests.ts';
import { LocalLink } from '../../src/frontends/forwarding/local-link.ts';
import { runSteps } from '../../src/frontends/forwarding/run-steps.ts';
import type { Sessions } from '../../src/frontends/forwarding/sessions.ts';
import { noReader, WireSession } from '../../src/frontends/forwarding/wire-session.ts';
import { anybody } from '../../src/gateway/access/access.ts';
import { BatchWriter } from '../../src/protocol/batch.ts';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { encodeParameters, noParameters } from '../../src/protocol/parameters.ts';
import { type Request, requests } from '../../src/protocol/requests.ts';
import type { Value } from '../../src/protocol/values.ts';
import { Writer } from '../../src/protocol/words.ts';
import { SqliteConnection } from '../../src/sql/connection.ts';
import { batchTables, randomStatement } from '../support/batches.ts';
import { nightlyOnly, numberSetting, testSeed } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions } from './harness.ts';

const rounds = numberSetting('BATCHES', { short: 3, full: 3, nightly: 500 });

interface Step {
  readonly sql: string;
  readonly args?: readonly (number | string)[];
  readonly isSilent?: boolean;
}

const valuesOf = ({ args = [] }: Step): Value[] =>
  args.map((value) =>
    typeof value === 'string' ? { type: 'text', value } : { type: 'integer', value: BigInt(value) },
  );

function encoded(message: Request): Buffer {
  const to = new Writer(64);
  requests.write(to, message);
  return to.takeBytes();
}

function batchOf(steps: readonly Step[], { following = 0, maxBytes = 2 ** 40 } = {}): Buffer {
  const batch = new BatchWriter();
  for (const step of steps) batch.add(step.sql, valuesOf(step), step.isSilent);
  return encoded({ kind: 'batch', database: 0n, maxBytes, following, ...batch.finish() });
}

/** Reads a whole response, and returns one line for each step that it answers. */
async function outcomes(client: Client): Promise<string[]> {
  const lines: string[] = [];
  let rows: unknown[] = [];
  for (;;) {
    const response = await client.next();
    if (response?.kind === 'describedRows') {
      rows.push(...response.batch.rows.map((row) => row.map((one) => 'value' in one && one.value)));
    } else if (response?.kind === 'locatedFailure') {
      const { code, inTransaction, message, position } = response;
      return [...lines, `${code} ${message} at ${position}, open: ${inTransaction}`];
    } else if (response?.kind === 'stepRan' || response?.kind === 'ran') {
      lines.push(`${rows.join(' ')} [${response.rowsAffected}, ${response.lastInsertId}]`);
      if (response.kind === 'ran') return lines;
      rows = [];
    } else throw new Error(`received ${response?.kind}`);
  }
}

async function runAlone(client: Client, step: Step): Promise<string | undefined> {
  const parameters = encodeParameters(valuesOf(step));
  client.send(encoded({ kind: 'run', database: 0n, sql: Buffer.from(step.sql), parameters }));
  return (await outcomes(client))[0];
}

async function opened(options: HarnessOptions): Promise<{ harness: Harness; client: Client }> {
  const harness = new Harness(options);
  const client = await harness.open('test.db', openFlag.describedRows);
  for (const sql of batchTables) await runAlone(client, { sql });
  return { harness, client };
}

function randomTransaction(random: Random): Step[] {
  const begin = ['BEGIN', 'BEGIN IMMEDIATE', 'BEGIN CONCURRENT', 'SAVEPOINT s'][random.int(0, 3)];
  const steps = Array.from({ length: 60 }, () => randomStatement(random));
  return [{ sql: begin ?? '' }, ...steps, { sql: 'COMMIT' }, { sql: 'SELECT * FROM items' }];
}

for (const [place, moving, following] of [
  ['the main thread', 'none', 0],
  ['an SQL thread', 'long', 100_000],
  ['both', 'some', 0],
] as const) {
  t.test(`steps on ${place} have the results of separate requests`, async (t) => {
    const { client } = await opened({ moving });
    const { client: reference } = await opened({ moving: 'none' });
    for (let round = 0; round < rounds; round++) {
      const random = seededRandom(testSeed + round);
      const steps = randomTransaction(random);
      const expected = [];
      for (const step of steps) expected.push(await runAlone(reference, step));
      const found: string[] = [];
      while (found.length < steps.length) {
        const maxBytes = random.int(0, 2) === 0 ? random.int(0, 1000) : 2 ** 40;
        client.send(batchOf(steps.slice(found.length), { following, maxBytes }));
        found.push(...(await outcomes(client)));
      }
      t.strictSame(found, expected);
    }
  });
}

const insert = 'INSERT INTO items (n, note) VALUES (?, ?)';
const mixed = [
  insert,
  'UPDATE items SET note = ?2 WHERE n = ?1 RETURNING id',
  'SELECT note, ?2 FROM items WHERE n = ?1',
];

for (const [count, maxJobs, options] of [
  [3000, 0, {}],
  [36_000, 30, nightlyOnly],
] as const) {
  t.test(`${count} steps compile each text once, and reach a thread rarely`, options, async (t) => {
    const { client, harness } = await opened({ moving: 'long' });
    const { prepare } = SqliteConnection.prototype;
    let compilations = 0;
    SqliteConnection.prototype.prepare = function (...given) {
      compilations++;
      return prepare.apply(this, given);
    };
    t.teardown(() => Object.assign(SqliteConnection.prototype, { prepare }));
    const { pool } = harness;
    if (pool === undefined) throw new Error('there are no threads');
    let jobs = 0;
    let replayed = 0;
    const run = pool.run.bind(pool);
    pool.run = (job) => {
      replayed += job.transaction?.length ?? 0;
      const running = run(job);
      const next = running.next.bind(running);
      running.next = (following) => {
        jobs++;
        next(following);
      };
      return running;
    };
    const steps = Array.from({ length: count }, (_, i) => ({
      sql: mixed[i % 3] ?? '',
      args: [Math.floor(i / 3), 'note'],
    }));
    client.send(batchOf([{ sql: 'BEGIN IMMEDIATE' }, ...steps, { sql: 'COMMIT' }]));
    const lines = await outcomes(client);
    t.equal(lines.length, count + 2);
    t.equal(lines.at(-2), `note,note [0, ${count / 3}]`);
    t.ok(jobs <= maxJobs, `${jobs} jobs`);
    t.ok(replayed <= 2, `${replayed} statements replayed`);
    // Each thread compiles the three texts, BEGIN, COMMIT and a few statements of the server's own.
    t.ok(compilations < 30, `${compilations} compilations`);
  });
}

for (const following of [0, 100_000]) {
  const first = [{ sql: 'BEGIN' }, ...[1, 2, 3].map((n) => ({ sql: insert, args: [n, ''] }))];
  const many = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT x FROM c';
  const place = following === 0 ? 'the main thread' : 'an SQL thread';

  t.test(`on ${place}, silent steps get no response, and reject rows`, async (t) => {
    const { client } = await opened({ moving: 'long' });
    const silent = (sql: string) => ({ sql, isSilent: true });
    const steps = [...first.map((step) => ({ ...step, isSilent: true })), { sql: 'SELECT 7' }];
    client.send(batchOf([...steps, silent('SELECT 8'), silent('COMMIT')], { following }));
    t.match(await outcomes(client), ['7 [0, 3]', /rows yielded.*open: 1/]);
  });

  t.test(`on ${place}, an interrupted query is not followed by the COMMIT`, async (t) => {
    const { client, harness } = await opened({ moving: following === 0 ? 'none' : 'long' });
    client.stalled = true;
    client.send(batchOf([...first, { sql: many }, { sql: 'COMMIT' }], { following }));
    await harness.settle();
    client.send(request.interrupt());
    client.drain();
    // Comparing all the rows would take minutes if this fails.
    const lines = (await outcomes(client)).slice(4).map((line) => line.slice(0, 100));
    t.match(lines, [/^9 interrupted.*open: 1/]);
    await client.expect('empty');
    t.equal(await (await harness.open()).query('SELECT count(*) FROM items'), '0');
  });

  t.test(`on ${place}, a lost leader leaves the outcome open only after the COMMIT`, async (t) => {
    for (const [sql, code] of [
      [many, 10250],
      ['COMMIT', 10506],
    ] as const) {
      const { client, harness } = await opened({ moving: following === 0 ? 'none' : 'long' });
      harness.consensus.committing = false;
      client.stalled = true;
      client.send(batchOf([...first, { sql }], { following }));
      await harness.settle();
      harness.consensus.loseLeadership();
      await harness.advance(10_000);
      t.match((await outcomes(client)).at(-1), new RegExp(`^${code} `));
    }
  });
}

t.test('a batch that refers to bytes that it lacks closes the connection', async (t) => {
  for (const field of [0, 1, 3, 4]) {
    const { client, harness } = await opened({});
    const batch = new BatchWriter();
    batch.add('SELECT 1', []);
    const { parameters, sql, steps } = batch.finish();
    steps[4 * field + 1] = 1;
    const limits = { maxBytes: 0, following: 0 };
    client.send(encoded({ kind: 'batch', database: 0n, ...limits, parameters, sql, steps }));
    await harness.settle();
    t.ok(client.closed);
  }
});

t.test('a step that a front end skips has no effect, even if it was sent ahead', async (t) => {
  const { client, harness } = await opened({ moving: 'none' });
  const leader = {
    take: () =>
      WireSession.open((user) => new LocalLink(harness.gateway, '', anybody, user), 'test.db'),
    takeIdle: () => undefined,
    isOutdated: () => false,
    giveBack: (_target: unknown, session: WireSession) => session.close(),
  };
  const foreignKeyRequests = new ForeignKeyRequests();
  const sessions = { leader, follower: {}, foreignKeyRequests, maxStatementBytes: 1000 };
  const session = new ClientSession(sessions as unknown as Sessions, {
    database: 'test.db',
    identity: anybody,
  });
  const [kept, skipped] = [1, 2].map((n) => `INSERT INTO log VALUES (${n})`);
  const texts = ['BEGIN', kept, 'SELECT 1', skipped, kept, 'COMMIT'];
  const rejecting = { ...noReader, take: () => Promise.reject(new Error('no memory')) };
  const running = runSteps(session, {
    count: texts.length,
    async run(step) {
      const sql = texts[step] ?? '';
      if (step === 2) await t.rejects(session.run(sql, noParameters, rejecting), /no memory/);
      else if (sql !== skipped) await session.run(sql, noParameters, noReader);
    },
    rewind: () => true,
    forecast: {
      statementAt: (step) => ({ sql: texts[step] ?? '', values: [], named: noNames }),
      roomBytes: () => 2 ** 30,
    },
  });
  await Promise.all([running, harness.advance(100)]);
  t.match(await runAlone(client, { sql: 'SELECT n FROM log' }), /^1 1 \[/);
});
