// Plan: long, shared-servers

/** Compares batches with the same statements sent one at a time, and counts their requests. */
import t from 'tap';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { connect } from '../../../src/client/index.ts';
import { Sql } from '../../../src/client/sql.ts';
import { type BatchStatement, batchTables, randomStatement } from '../../support/batches.ts';
import { daemonFor } from '../../support/daemon.ts';
import { ask, execute, LibsqlStream, post, statement } from '../../support/libsql.ts';
import { numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { sharedCluster } from '../../support/shared-servers.ts';
import { until } from '../../support/until.ts';
import { HranaSocket } from '../../support/web-client.ts';

const rounds = numberSetting('BATCHES', { short: 1, full: 1, nightly: 200 });
/** More than the 8192 steps that one request to the leader covers. */
const manySteps = numberSetting('BATCH_STEPS', { short: 9000, full: 9000, nightly: 35_000 });

const cluster = await sharedCluster();
const leader = (await cluster.leader()).address;
const follower = cluster.addresses.find((address) => address !== leader) ?? '';

// biome-ignore lint/suspicious/noExplicitAny: the protocol's JSON
type Json = any;

const ok = (step: number) => ({ type: 'ok', step });
const not = (cond: Json) => ({ type: 'not', cond });
const stepOf = ({ args, sql }: BatchStatement, condition?: Json) => ({
  stmt: statement(sql, ...args),
  condition,
});
const bare = (sql: string): BatchStatement => ({ sql, args: [] });

let databases = 0;
async function newDatabase(address = leader): Promise<string> {
  const name = `d${++databases}`;
  await post(`http://${address}/${name}`, batchTables);
  return name;
}

/** Reduces a step's result or error to what does not depend on the time. */
function outcomeOf(result: Json, error: Json): Json {
  if (error) return error.message;
  return result && [result.rows, result.affected_row_count, result.last_insert_rowid];
}

function outcomesOf({ result }: Json): Json[] {
  return result.step_results.map((one: Json, i: number) => outcomeOf(one, result.step_errors[i]));
}

const libsqlBatches: Record<string, (place: string, steps: Json[]) => Promise<Json[]>> = {
  async pipeline(place, steps) {
    const requests = [{ type: 'batch', batch: { steps } }, { type: 'close' }];
    return outcomesOf((await new LibsqlStream(`http://${place}`).send(...requests))[0]);
  },
  async WebSocket(place, steps) {
    const client = await HranaSocket.withStream(`ws://${place}`);
    const response = await client.request({ type: 'batch', stream_id: 1, batch: { steps } });
    await client.request({ type: 'close_stream', stream_id: 1 });
    client.socket.close();
    return outcomesOf(response);
  },
  async cursor(place, steps) {
    const { body } = await post(`http://${place}/v3/cursor`, { baton: null, batch: { steps } });
    const outcomes: Json[] = steps.map(() => null);
    let current = { step: 0, rows: [] as Json[] };
    for (const line of body.trim().split('\n')) {
      const entry = JSON.parse(line);
      if (entry.type === 'step_begin') current = { step: entry.step, rows: [] };
      if (entry.type === 'row') current.rows.push(entry.row);
      if (entry.type === 'step_end')
        outcomes[current.step] = outcomeOf({ ...current, ...entry }, null);
      if (entry.type === 'step_error') outcomes[entry.step] = outcomeOf(null, entry.error);
    }
    return outcomes;
  },
};

/** The reference, which evaluates the conditions here. */
async function oneAtATime(place: string, steps: Json[]): Promise<Json[]> {
  const stream = new LibsqlStream(`http://${place}`);
  const outcomes: Json[] = [];
  let isAutocommit = true;
  const holds = ({ cond, step, type }: Json): boolean => {
    if (type === 'not') return !holds(cond);
    if (type === 'is_autocommit') return isAutocommit;
    return Array.isArray(outcomes[step]) === (type === 'ok');
  };
  for (const { condition, stmt } of steps) {
    if (condition !== undefined && !holds(condition)) outcomes.push(null);
    else {
      const [ran, state] = await stream.send({ type: 'execute', stmt }, { type: 'get_autocommit' });
      outcomes.push(outcomeOf(ran.result, ran.result ? null : ran));
      isAutocommit = state.is_autocommit;
    }
  }
  await stream.send({ type: 'close' });
  return outcomes;
}

function randomSteps(random: Random): Json[] {
  const steps = Array.from({ length: 50 }, (_, i) => {
    const step = random.int(Math.max(0, i - 2), i);
    const failed = { type: 'error', step };
    const conditions = [
      ok(step),
      not(ok(step)),
      failed,
      not(failed),
      not({ type: 'is_autocommit' }),
    ];
    return stepOf(randomStatement(random), conditions[random.int(0, 9)]);
  });
  const begin = ['BEGIN', 'BEGIN IMMEDIATE', 'SAVEPOINT s'][random.int(0, 2)] ?? '';
  const ending = ['COMMIT', 'SELECT * FROM items'].map((sql) => stepOf(bare(sql)));
  return [stepOf(bare(begin)), ...steps, ...ending];
}

t.test("libSQL's batches have the results of their steps", async (t) => {
  const reference = await newDatabase();
  const subjects = [];
  for (const [name, run] of Object.entries(libsqlBatches)) {
    for (const address of sampleOf('BATCH_SERVERS', [follower, leader], 1))
      subjects.push({ name, run, place: `${address}/${await newDatabase()}` });
  }
  for (let round = 0; round < rounds; round++) {
    const steps = randomSteps(seededRandom(testSeed + round));
    const expected = await oneAtATime(`${leader}/${reference}`, steps);
    for (const { name, place, run } of subjects)
      t.strictSame(await run(place, steps), expected, name);
  }
});

/** Chains the statements as `@libsql/client` does. */
function chained(statements: readonly BatchStatement[]): Json[] {
  const all = [bare('BEGIN IMMEDIATE'), ...statements, bare('COMMIT')];
  const steps = all.map((one, i) => stepOf(one, i === 0 ? undefined : ok(i - 1)));
  return [...steps, stepOf(bare('ROLLBACK'), not(ok(all.length - 1)))];
}

const libsqlRows = (outcomes: Json[]): Json =>
  outcomes.find((one) => typeof one === 'string') ??
  outcomes
    .slice(1, -2)
    .map(([rows]) => rows.map((row: Json) => row.map(({ value }: Json) => `${value ?? null}`)));

const plainRows = (results: Json[]): Json =>
  results.map((rows) =>
    Array.isArray(rows) ? rows.map((row) => Object.values(row).map(String)) : [],
  );

/** Each runs statements atomically, and returns their rows as strings, or the error message. */
const atomicBatches: Record<string, (name: string, all: BatchStatement[]) => Promise<Json>> = {
  async client(name, all) {
    const database = await connect(`dqlite://${leader}/${name}`);
    const statements = all.map(({ args, sql }) => new Sql(sql, args));
    const result = await database.batch(statements).then(plainRows, ({ message }) => message);
    database.close();
    return result;
  },
  async 'plain HTTP'(name, all) {
    const response = JSON.parse((await post(`http://${follower}/${name}`, all)).body);
    return response.message ?? plainRows(response);
  },
  async libSQL(name, all) {
    return libsqlRows((await libsqlBatches.pipeline?.(`${follower}/${name}`, chained(all))) ?? []);
  },
};

t.test('an atomic batch returns all rows, or its first error', async (t) => {
  const reference = await newDatabase();
  const subjects = [];
  for (const [way, run] of Object.entries(atomicBatches))
    subjects.push({ way, run, name: await newDatabase() });
  for (let round = 0; round < 2 * rounds; round++) {
    const random = seededRandom(testSeed + round);
    // The interfaces have their own rules for these.
    const isSpecial = ({ args, sql }: BatchStatement) =>
      /SAVEPOINT|^SELECT 1;/.test(sql) || (sql.includes('?') && args.length === 0);
    const some = Array.from({ length: 15 }, () => randomStatement(random));
    const all = [...some.filter((one) => !isSpecial(one)), bare('SELECT * FROM items')].filter(
      ({ sql }) => !sql.includes('changes()'),
    );
    const expected = libsqlRows(await oneAtATime(`${leader}/${reference}`, chained(all)));
    for (const { name, run, way } of subjects) {
      const found = await run(name, all);
      if (typeof expected === 'string') t.match(found, expected, way);
      else t.strictSame(found, expected, way);
    }
  }
});

async function requestsOn(name: string): Promise<number> {
  const metrics = await (await fetch(`http://${leader}/metrics`)).text();
  const lines = metrics.matchAll(/^dqlited_database_requests_total\{(.*)\} (\d+)/gm);
  const counts = [...lines].filter(([, labels]) => labels?.includes(`"${name}"`));
  return counts.reduce((sum, [, , count]) => sum + Number(count), 0);
}

const inserts = (count: number): BatchStatement[] =>
  Array.from({ length: count }, (_, n) => ({ sql: 'INSERT INTO items (n) VALUES (?)', args: [n] }));

for (const [way, run] of sampleOf('LONG_BATCH_WAYS', Object.entries(atomicBatches).reverse(), 1)) {
  t.test(`${way} reaches the leader with a few requests`, async (t) => {
    const name = await newDatabase();
    const mixed = inserts(600).flatMap((insert) => [
      bare('SAVEPOINT s'),
      insert,
      { sql: 'SELECT id FROM items WHERE n = ?', args: insert.args },
      bare('RELEASE s'),
    ]);
    for (const [all, expected, maxRequests] of [
      [[...inserts(manySteps), ...inserts(1)], /UNIQUE constraint failed/, 4 + manySteps / 8192],
      [mixed, { 2398: [['600']] }, 3],
    ] as const) {
      const before = await requestsOn(name);
      t.match(await run(name, [...all]), expected);
      const requests = (await requestsOn(name)) - before;
      t.ok(requests > 0 && requests <= maxRequests, `${requests} requests`);
    }
  });
}

t.test('named arguments and scripts take a few requests too', async (t) => {
  const name = await newDatabase();
  const named = inserts(500).map(({ args: [n] }) => ({
    sql: 'INSERT INTO items (n) VALUES (:n)',
    args: { n },
  }));
  const script = 'INSERT INTO log SELECT max(n) FROM items;'.repeat(500);
  const before = await requestsOn(name);
  t.match(await post(`http://${follower}/${name}`, named), { status: 200 });
  t.match(await ask(`http://${follower}/${name}`, script), { status: 200 });
  const stream = new LibsqlStream(`http://${follower}/${name}`);
  await stream.send({ type: 'sequence', sql: `BEGIN; ${script} COMMIT` });
  t.equal((await requestsOn(name)) - before, 9);
  t.match(await stream.execute('SELECT sum(n) FROM log'), { rows: [[{ value: '499000' }]] });
});

t.test('a step that meets a limit fails alone, and its dependents do not run', async (t) => {
  const noTimeouts = ['--statement-timeout', '0', '--idle-transaction-timeout', '0'];
  const { address } = await daemonFor(t, ['--max-message-size', '1MiB', ...noTimeouts]);
  const setTimeoutTo = async (body: string) => {
    const url = `http://${address}/api/settings/statementTimeout`;
    t.equal((await fetch(url, { method: 'PUT', body })).status, 200);
  };
  const endless = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)';
  // The long write moves the transaction to an SQL thread.
  const long = `${endless} INSERT INTO items (n) SELECT x FROM (SELECT x FROM c LIMIT 1e5) WHERE x < 0`;
  // A slow machine needs any amount of time for the long write and for a large response, so
  // neither runs under a timeout.
  for (const [sql, timeout, message] of [
    [`${endless} SELECT x FROM c`, '0', /response is too large/],
    [`${endless} SELECT count(*) FROM c`, '500ms', /--statement-timeout/],
  ] as const) {
    for (const start of ['SELECT 1', long]) {
      const stream = new LibsqlStream(`http://${address}/${await newDatabase(address)}`);
      await stream.send(execute('BEGIN IMMEDIATE'), execute(start));
      const [first, second, third, fourth] = inserts(4).map((one) => stepOf(one));
      const steps = [
        ...[first, second, stepOf(bare(sql)), { ...third, condition: ok(2) }, fourth],
        ...['COMMIT', 'SELECT group_concat(n) FROM items'].map((one) => stepOf(bare(one))),
      ];
      await setTimeoutTo(timeout);
      const batch = { steps };
      const [response] = await stream.send({ type: 'batch', batch }, { type: 'close' });
      await setTimeoutTo('0');
      const outcomes = outcomesOf(response);
      t.match(outcomes.slice(1, 5), [[[], 1, '2'], message, null, [[], 1, '3']]);
      t.match(outcomes.at(-1), [[[{ value: '0,1,3' }]]]);
    }
  }
});

t.test('a batch gets as far as the memory for clients allows', async (t) => {
  const flags = ['--max-client-memory', '8MiB', '--max-message-size', '8MiB'];
  const { address } = await daemonFor(t, flags);
  const place = `${address}/${await newDatabase(address)}`;
  const pairs = inserts(300).flatMap((insert, i) => [
    stepOf(bare('SELECT zeroblob(40000)')),
    stepOf(insert, ok(2 * i + 1)),
  ]);
  const steps = [stepOf(bare('BEGIN IMMEDIATE')), ...pairs, stepOf(bare('COMMIT'))];
  const outcomes = (await libsqlBatches.pipeline?.(place, steps)) ?? [];
  const failed = outcomes.findIndex((one) => typeof one === 'string');
  t.match(outcomes.slice(failed, failed + 2), [/--max-client-memory/, null]);
  t.ok(failed > 250, `step ${failed} failed`);
});

t.test('a batch that loses its leader halfway runs again as a whole', async (t) => {
  const name = await newDatabase();
  const endless = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)';
  const logged = Array.from({ length: 1000 }, () => bare('INSERT INTO log VALUES (1)'));
  const rows = numberSetting('SLOW_STEP_ROWS', { short: 2e6, full: 2e6, nightly: 5e6 });
  const slow = bare(`${endless} SELECT count(*) FROM (SELECT x FROM c LIMIT ${rows})`);
  const all = [...logged, slow, ...logged, bare('SELECT count(*) FROM log')];
  const running = atomicBatches.libSQL?.(name, all);
  await until(
    async () => {
      const sessions = await (await fetch(`http://${leader}/api/sessions`)).json();
      return sessions.some(
        (one: Json) => one.database === name && one.waitsFor === 'an SQL thread',
      );
    },
    () => 'the batch has reached its slow step',
  );
  await cluster.at(leader).process.kill();
  t.strictSame((await running).at(-1), [['2000']]);
});
