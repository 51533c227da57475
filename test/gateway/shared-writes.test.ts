import t, { type Test } from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { type Identity, noRights } from '../../src/gateway/access/access.ts';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { NativeSqlite, noNativeSqlite } from '../suites/judge/native.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { frame, request, text, uint64 } from '../support/wire.ts';
import { breakable, hurry } from './disturbances.ts';
import { type Client, Harness, type HarnessOptions, ownWrites, show } from './harness.ts';

const programs = numberSetting('SHARED_WRITE_PROGRAMS', { short: 1, full: 1, nightly: 150 });
const stepsPerProgram = 600;
const sessionCount = 5;

t.setTimeout(120_000 + programs * 20_000);

const sharedWrites = (harness: Harness): number => harness.gateway.shared.times.sharedWrites;
const openCount = (harness: Harness): number => harness.gateway.shared.sharedConnectionBudget.open;
const pick = <T>(random: Random, from: readonly T[]): T => from[random.int(0, from.length - 1)];

const tables = [
  'CREATE TABLE parent (id INTEGER PRIMARY KEY, name UNIQUE, n DEFAULT 0 CHECK (n < 9))',
  'CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent ON DELETE CASCADE)',
  'CREATE TABLE late (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)',
  'CREATE TABLE pair (k PRIMARY KEY, v) WITHOUT ROWID',
  'CREATE TABLE log (what, a, b)',
  'CREATE VIRTUAL TABLE words USING fts5(body)',
];
const triggers = [
  `CREATE TRIGGER gone AFTER DELETE ON parent
    BEGIN INSERT INTO log VALUES ('gone', old.id, last_insert_rowid()); END`,
  `CREATE TRIGGER odd AFTER INSERT ON pair WHEN new.k = 3 BEGIN SELECT raise(FAIL, 'three'); END`,
];

const logsCounts =
  "INSERT INTO log VALUES ('counts', changes(), last_insert_rowid()) RETURNING a, b";
/** While `pair` has no column of that name, "v" is a string for some sessions and fails for others. */
const quotesColumn = `INSERT INTO log SELECT 'column', count("v"), 0 FROM pair`;

/** Each `?1` and `?2` gets a small number, so that constraints often fail. */
const writes = [
  'INSERT INTO parent (name) VALUES (?1)',
  'INSERT INTO parent (name) VALUES (?1) RETURNING *',
  'INSERT OR IGNORE INTO parent (name) VALUES (?1), (?2)',
  'INSERT OR FAIL INTO parent (name) VALUES (?1), (?2)',
  'INSERT OR ROLLBACK INTO parent (name, n) VALUES (?1, ?2)',
  'REPLACE INTO parent (name) VALUES (?1)',
  'INSERT INTO parent (name) VALUES (?1) ON CONFLICT (name) DO UPDATE SET n = n + 1 RETURNING n',
  'UPDATE parent SET n = ?1 WHERE id > ?2',
  'DELETE FROM parent WHERE name = ?1',
  'DELETE FROM parent WHERE id < ?1 RETURNING name',
  'INSERT INTO child (parent) VALUES (?1)',
  'INSERT INTO child (parent) VALUES (last_insert_rowid())',
  'INSERT INTO late VALUES (?1)',
  'DELETE FROM late',
  'INSERT INTO pair VALUES (?1, ?2)',
  'WITH old AS (SELECT ?1) DELETE FROM pair WHERE k <= (SELECT * FROM old) RETURNING k',
  logsCounts,
  quotesColumn,
  "INSERT INTO log VALUES ('like', 'a' LIKE 'A', 0) RETURNING a",
  "INSERT INTO log SELECT 'timeout', timeout, 0 FROM pragma_busy_timeout RETURNING a",
  'INSERT INTO log VALUES ("quoted", ?1, 0)',
  "INSERT INTO words VALUES ('word' || ?1)",
  "DELETE FROM words WHERE words MATCH 'word' || ?1",
];
const reads = [
  'SELECT last_insert_rowid(), changes()',
  'SELECT total_changes()',
  ...['parent', 'child', 'late', 'pair', 'log', 'words'].map((name) => `SELECT * FROM ${name}`),
];
const harmless = ['busy_timeout = 7', 'cache_size = 7', 'foreign_keys = OFF', 'foreign_keys = 1'];
const changes = [
  ...[...harmless, ...harmless].map((setting) => `PRAGMA ${setting}`),
  "PRAGMA foreign_keys = '1st'",
  'PRAGMA recursive_triggers = ON',
  'PRAGMA ignore_check_constraints = ON',
  'PRAGMA case_sensitive_like = ON',
  'PRAGMA query_only = ON',
  'CREATE TEMP TABLE pair (k, v)',
  "CREATE TEMP TRIGGER stop BEFORE INSERT ON main.child BEGIN SELECT raise(ABORT, 'stop'); END",
  'CREATE INDEX IF NOT EXISTS main.by_parent ON child (parent)',
  'DROP INDEX IF EXISTS main.by_parent',
  // This trigger makes a statement that has been shared depend on the session's connection.
  `CREATE TRIGGER IF NOT EXISTS main.peek AFTER INSERT ON child
    BEGIN INSERT INTO log SELECT 'peek', timeout, 0 FROM pragma_busy_timeout; END`,
  'DROP TRIGGER IF EXISTS main.peek',
];

const reader: Identity = {
  name: 'reader',
  proof: 'server',
  rights: { ...noRights, known: true, rightTo: () => 'read' },
};

type Step =
  | { kind: 'run'; session: number; sql: string; args: number[]; isPrepared: boolean }
  | { kind: 'reconnect'; session: number; mayWrite: boolean; quotesStrings: boolean }
  | { kind: 'drop'; schema: string[] }
  | { kind: 'election' };

function programOf(seed: number): Step[] {
  const random = seededRandom(seed);
  const steps: Step[] = [];
  const reconnect = (session: number): void => {
    const [mayWrite, quotesStrings] = [random.int(0, 7) > 0, random.int(0, 4) > 0];
    steps.push({ kind: 'reconnect', session, mayWrite, quotesStrings });
  };
  const reconnectAll = (): void => {
    for (let session = 0; session < sessionCount; session++) reconnect(session);
  };
  const run = (session: number, sql: string): void => {
    const args = [...new Set(sql.match(/\?\d/g))].map(() => random.int(1, 12));
    steps.push({ kind: 'run', session, sql, args, isPrepared: random.int(0, 3) === 0 });
  };
  // A statement is shared only once it recurs, so each program has a few that it prefers.
  const usual = Array.from({ length: 8 }, () => pick(random, writes));
  const write = (): string => pick(random, random.int(0, 2) === 0 ? writes : usual);
  /**
   * Has new sessions run the same writes in turn, before and after a schema change. Chance rarely
   * does that, because it soon gives a session a setting that keeps it on its own connection.
   */
  const takeTurns = (): void => {
    const sessions = [0, 1, 2];
    for (const session of sessions)
      steps.push({ kind: 'reconnect', session, mayWrite: true, quotesStrings: session < 2 });
    const statements = [quotesColumn, write(), logsCounts];
    for (const rename of ['v TO w', 'w TO v']) {
      for (const session of sessions) for (const sql of statements) run(session, sql);
      run(0, `ALTER TABLE pair RENAME COLUMN ${rename}`);
      for (const sql of [...statements, reads[0], reads[1]])
        for (const session of sessions) run(session, sql);
    }
  };
  reconnectAll();
  for (let step = 1; step < stepsPerProgram; step++) {
    const session = random.int(0, sessionCount - 1);
    const chance = random.int(0, 99);
    if (step % 300 === 150) {
      // In the other order, the tables exchange their root pages under the same schema cookie.
      const schema = [...(random.int(0, 1) ? tables : tables.toReversed()), ...triggers];
      steps.push({ kind: 'drop', schema });
    } else if (step % 300 === 250) {
      steps.push({ kind: 'election' });
      reconnectAll();
    } else if (step % 200 === 100) takeTurns();
    else if (chance < 3) reconnect(session);
    else if (chance < 8) run(session, pick(random, changes));
    else if (chance < 10)
      for (const sql of ['BEGIN', write(), 'ROLLBACK', reads[0]]) run(session, sql);
    else run(session, chance < 30 ? pick(random, reads) : write());
  }
  for (const sql of reads) run(0, sql);
  return steps;
}

const returnsRows = (sql: string): boolean => /^SELECT|RETURNING/.test(sql);

async function runIn(harness: Harness, sql: string): Promise<void> {
  const client = await harness.open();
  const response = await client.exec(sql);
  if (!response.startsWith('result')) throw new Error(response);
  client.session.close();
}

/** Returns the response to each step, and what the server has recorded about them. */
async function onServer(steps: readonly Step[], options: HarnessOptions) {
  const harness = new Harness(options);
  const { consensus } = harness;
  const sessions: { client: Client; prepared: Map<string, number> }[] = [];
  const responses: string[] = [];
  await runIn(harness, [...tables, ...triggers].join(';'));
  for (const step of steps) {
    let response = '';
    if (step.kind === 'reconnect') {
      sessions[step.session]?.client.session.close();
      const client = harness.connect(step.mayWrite ? undefined : reader);
      client.send(request.open('test.db', step.quotesStrings ? 0n : openFlag.plainValues));
      await client.expect('database');
      sessions[step.session] = { client, prepared: new Map() };
    } else if (step.kind === 'drop') {
      await runIn(harness, 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
      await runIn(harness, step.schema.join(';'));
    } else if (step.kind === 'election') {
      // These writes stay in the cache of the connection that ran them, but are never committed.
      consensus.committing = false;
      for (const { client } of sessions) client.send(request.execSql('DELETE FROM late'));
      await harness.settle();
      consensus.loseLeadership();
      consensus.committing = true;
      consensus.lead();
      await harness.settle();
    } else {
      const { args, isPrepared, sql } = step;
      const { client, prepared } = sessions[step.session];
      const isQuery = returnsRows(sql);
      if (isPrepared && writes.includes(sql) && !prepared.has(sql)) {
        client.send(request.prepare(sql));
        const compiled = await client.next();
        if (compiled?.kind === 'statement') prepared.set(sql, compiled.statement);
      }
      const id = isPrepared ? prepared.get(sql) : undefined;
      if (id !== undefined) client.send((isQuery ? request.query : request.exec)(id, args));
      else client.send((isQuery ? request.querySql : request.execSql)(sql, args));
      response = await client.rows();
    }
    responses.push(response);
  }
  const log = consensus.proposed.map((command) => command.length);
  const failures = [...harness.gateway.shared.times.failures];
  return { seen: { responses, log, failures }, sharedWrites: sharedWrites(harness) };
}

/** Runs the steps in native SQLite, and returns the first response that differs from the server's. */
async function differenceFromNative(
  native: NativeSqlite,
  steps: readonly Step[],
  responses: readonly string[],
): Promise<string | undefined> {
  const world = await native.create();
  const sessions = new Map<number, { mayWrite: boolean; quotesStrings: boolean }>();
  /** `total_changes()` counts the internal writes of FTS5, which differ between SQLite's releases. */
  const usesFullText = new Set<number>();
  const setUp = async (statements: readonly string[]): Promise<void> => {
    for (const sql of statements) await native.run(world, 'setup', sql);
  };
  await setUp(['PRAGMA foreign_keys = OFF', ...tables, ...triggers]);
  for (const [i, step] of steps.entries()) {
    if (step.kind === 'reconnect') {
      await native.endSession(world, String(step.session));
      sessions.set(step.session, step);
      usesFullText.delete(step.session);
    } else if (step.kind === 'drop') {
      const names = tables.map((sql) => /TABLE (\w+)/.exec(sql)?.[1]);
      await setUp([...names.map((name) => `DROP TABLE ${name}`), ...step.schema]);
    } else if (step.kind === 'run') {
      const { args, session, sql } = step;
      const response = responses[i].replace(/^failure \d+ /, 'failure ');
      const { mayWrite, quotesStrings } = sessions.get(session) ?? {};
      const isWrite = writes.includes(sql) || /^(CREATE|DROP)/.test(sql);
      if (isWrite && sql.includes('words')) usesFullText.add(session);
      if (sql.includes('total_changes') && usesFullText.has(session)) continue;
      // Python's SQLite has no permissions.
      if (isWrite && !mayWrite) {
        if (response.startsWith('failure') || / IF /.test(sql)) continue;
        return `step ${i}, ${sql}: ${response}, but it should have been refused`;
      }
      // Nor has it a switch for double-quoted strings, but a name in backticks is never a string.
      const same = quotesStrings ? sql : sql.replaceAll('"', '`');
      const { changes, error, lastId, rows } = await native.run(world, String(session), same, args);
      if (same !== sql && error?.startsWith('no such column') && /no such column/.test(response))
        continue;
      const shown = rows?.map((row) => row.map(String).join('|')).join(' ');
      const success = returnsRows(sql) ? shown : `result ${lastId} ${changes}`;
      const expected = error === undefined ? success : `failure ${error}`;
      if (response !== expected) return `step ${i}, ${sql}: ${response}, but natively ${expected}`;
    }
  }
  await native.remove(world);
  return undefined;
}

t.test('no session can tell that its writes ran on a shared connection', async (t) => {
  const native = noNativeSqlite ? undefined : new NativeSqlite(await temporaryDirectory(t));
  t.teardown(() => native?.close());
  for (let seed = testSeed; seed < testSeed + programs; seed++) {
    const steps = programOf(seed);
    const own = await onServer(steps, { limits: ownWrites });
    t.equal(own.sharedWrites, 0);
    const shared = await onServer(steps, {});
    t.strictSame(shared.seen, own.seen, `seed ${seed}`);
    const moved = await onServer(steps, { moving: seed % 2 === 0 ? 'all' : 'some' });
    t.strictSame(moved.seen.responses, own.seen.responses, 'with moves to SQL threads');
    const least = Math.min(shared.sharedWrites, moved.sharedWrites);
    t.ok(least > 10, `${least} writes were shared`);
    if (native !== undefined)
      t.equal(await differenceFromNative(native, steps, shared.seen.responses), undefined);
  }
});

const insert = 'INSERT INTO t (v) VALUES (?)';

/** Returns sessions that have each run `insert` once, so that it is shared from now on. */
async function writers(harness: Harness, count: number, sql = insert): Promise<Client[]> {
  await runIn(harness, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  const clients: Client[] = [];
  while (clients.length < count) {
    const client = await harness.open();
    await client.exec(sql, 0);
    clients.push(client);
  }
  return clients;
}

/** Has all clients insert before any of the inserts commits, and returns the responses. */
async function overlapping(
  t: Test,
  { consensus }: Harness,
  clients: readonly Client[],
): Promise<string[]> {
  consensus.committing = false;
  for (const client of clients) client.send(request.execSql(insert, [1]));
  await clients[0].harness.settle();
  t.same(
    clients.flatMap(({ messages }) => messages),
    [],
    'no response precedes the commit',
  );
  consensus.committing = true;
  consensus.commit();
  const responses: string[] = [];
  for (const client of clients) responses.push(show(await client.next()));
  return responses;
}

async function set(client: Client, name: string, value: string): Promise<void> {
  const texts = ['test.db', name, value].map((one) => text(one));
  client.send(frame(18, Buffer.concat([uint64(0), ...texts]), 131));
  await client.expect('settings');
}

t.test('a database has the shared connection only while its writes overlap', async (t) => {
  const harness = new Harness({ limits: { writesBeforeSharedConnection: 3 } });
  const clients = await writers(harness, 6);
  for (const client of [...clients, ...clients]) await client.exec(insert, 1);
  t.same([openCount(harness), sharedWrites(harness)], [0, 0]);
  const ids = clients.map((_, i) => `result ${19 + i} 1`);
  t.same(await overlapping(t, harness, clients), ids);
  t.same([openCount(harness), sharedWrites(harness)], [1, 3]);
  for (const client of clients) await client.exec(insert, 1);
  t.same([openCount(harness), sharedWrites(harness)], [0, 5]);
  await overlapping(t, harness, clients);
  t.equal(openCount(harness), 1);
  for (const client of clients) client.session.close();
  t.equal(openCount(harness), 0, 'it closes with the last session');
});

t.test(
  'the shared connection passes to sessions with other rules once they dominate',
  async (t) => {
    const harness = new Harness({ limits: { writesBeforeSharedConnection: 2 } });
    const clients = await writers(harness, 6);
    await overlapping(t, harness, clients);
    for (const client of clients) {
      await client.exec('PRAGMA foreign_keys = OFF');
      // The pragma has emptied the session's statement cache.
      await client.exec(insert, 1);
    }
    const before = sharedWrites(harness);
    await overlapping(t, harness, clients);
    // The first two writes use up the lead, and the next two build a new one.
    t.same([openCount(harness), sharedWrites(harness) - before], [1, 3]);
  },
);

for (const [name, change, expected] of [
  ['a temporary table', 'CREATE TEMP TABLE source AS SELECT 5 AS x', /^5$/],
  ['its rule for quotes', 'ALTER TABLE source RENAME x TO y', /^failure 1 no such column/],
  [
    'its settings, through a new view',
    'DROP TABLE source; CREATE VIEW source AS SELECT timeout AS x FROM pragma_busy_timeout',
    /^7$/,
  ],
] as const) {
  t.test(`a write that has been shared still sees the session's own: ${name}`, async (t) => {
    const harness = new Harness();
    const [lenient] = await writers(harness, 1);
    await lenient.exec('CREATE TABLE source AS SELECT 1 AS x, 2 AS other');
    await lenient.exec(insert, 1);
    const strict = await harness.open('test.db', openFlag.plainValues);
    await strict.exec('PRAGMA busy_timeout = 7');
    const copy = 'INSERT INTO t (v) SELECT "x" FROM source RETURNING v';
    for (let i = 0; i < 2; i++) await strict.query(copy);
    t.equal(sharedWrites(harness), 1);
    await strict.exec(change);
    // After a change to the schema, the next write opens a connection with its session's rules.
    if (change.startsWith('ALTER')) await lenient.exec(insert, 1);
    for (let i = 0; i < 2; i++) t.match(await strict.query(copy), expected);
  });
}

t.test('SQL that is used once is not compiled a second time', async (t) => {
  const harness = new Harness();
  const [one] = await writers(harness, 1);
  for (const value of [1, 2, 3]) await one.exec(`INSERT INTO t (v) VALUES (${value})`);
  t.same([openCount(harness), sharedWrites(harness)], [0, 0]);
});

t.test("a shared write obeys the database's quota, and counts in its statistics", async (t) => {
  const outcomes = [];
  for (const limits of [ownWrites, {}]) {
    const harness = new Harness({ limits, trace: ['sql'] });
    const [one, two] = await writers(harness, 2);
    await set(one, 'max-size', '1MiB');
    const responses: string[] = [];
    for (let i = 0; i < 6; i++)
      for (const client of [one, two])
        responses.push(await client.exec(insert, Buffer.alloc(100_000)));
    responses.push(await one.exec(insert, 1), await two.query('SELECT total_changes()'));
    t.match(responses[11], /^failure 13 .*max-size/);
    t.equal(sharedWrites(harness), limits === ownWrites ? 0 : 13);
    const use = harness.gateway.shared.useOf(harness.machine.open('test.db'));
    const statistics = [...harness.statistics.statementsOf(undefined)];
    outcomes.push({ responses, use, traced: harness.traced, statistics });
  }
  t.strictSame(outcomes[1], outcomes[0]);
});

t.test('a shared write has the timeout of its own session', async (t) => {
  const harness = new Harness({ limits: { statementTimeoutMs: 1000 } });
  const counting = 'WITH n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ?)';
  const sql = `${counting} INSERT INTO t (v) SELECT count(*) FROM n`;
  const [one, two] = await writers(harness, 2, sql);
  hurry(harness, 1);
  t.match(await one.exec(sql, -1), /^failure 9 .*--statement-timeout/);
  t.equal(await two.exec(sql, 1000), 'result 3 1');
  t.equal(sharedWrites(harness), 2);
});

t.test('after the engine has failed in a shared write, the next engine takes over', async (t) => {
  let breaks = false;
  const harness = new Harness({ wrapEngine: (engine) => breakable(engine, () => breaks) });
  const [one, two] = await writers(harness, 2);
  t.equal(await one.exec(insert, 1), 'result 3 1');
  breaks = true;
  t.match(await two.exec(insert, 1), /^failure 10 the SQL engine was restarted/);
  breaks = false;
  t.same([openCount(harness), sharedWrites(harness)], [0, 2]);
  const three = await harness.open();
  await three.exec(insert, 1);
  t.equal(await three.exec(insert, 1), 'result 5 1');
  t.same([openCount(harness), sharedWrites(harness)], [1, 3]);
});
