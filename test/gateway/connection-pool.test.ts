import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { restLimits } from '../../src/base/rest-queue.ts';
import { type Identity, noRights } from '../../src/gateway/access/access.ts';
import type { SessionLimits } from '../../src/gateway/ports/limits.ts';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { frame, request, text, uint64 } from '../support/wire.ts';
import { breakable } from './disturbances.ts';
import { type Client, Harness, type HarnessOptions, show } from './harness.ts';
import { observed } from './readers-harness.ts';

const programs = numberSetting('POOL_PROGRAMS', { short: 1, full: 1, nightly: 300 });
const sessionsPerProgram = 150;

const tables = [
  'CREATE TABLE parent (id INTEGER PRIMARY KEY, name);',
  'CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES parent ON DELETE CASCADE);',
];
const insert = "INSERT INTO parent (name) VALUES ('Ann')";
const count = 'SELECT count(*) FROM parent';

/** Statements that change a connection, or whose results would show such a change. */
const traceless = [
  insert,
  count,
  'SELECT * FROM child',
  'INSERT INTO child (parent) VALUES (1)',
  'INSERT INTO child (parent) VALUES (1000)',
  'DELETE FROM parent WHERE id = 1',
  'SELECT last_insert_rowid(), changes(), total_changes()',
  "SELECT count(*) FROM parent WHERE name LIKE 'ann'",
  'SELECT id FROM parent',
  'SELECT "no such column"',
  'SELECT * FROM scratch',
  'SELECT * FROM other.t',
  'SELECT quote(?)',
  'SELECT * FROM pragma_foreign_keys, pragma_query_only, pragma_cache_size',
  'SELECT name FROM pragma_database_list',
  'BEGIN',
  'BEGIN CONCURRENT',
  'SAVEPOINT s',
  'RELEASE s',
  'COMMIT',
  'ROLLBACK',
];
const others = [
  'PRAGMA foreign_keys = OFF',
  'PRAGMA foreign_keys = ON',
  'PRAGMA defer_foreign_keys = ON',
  'PRAGMA case_sensitive_like = ON',
  'PRAGMA reverse_unordered_selects = ON',
  'PRAGMA query_only = ON',
  'PRAGMA cache_size = 7',
  'PRAGMA data_version',
  'EXPLAIN PRAGMA query_only = ON',
  'SELECT 1; PRAGMA query_only = ON',
  'CREATE TEMP TABLE scratch AS SELECT 42',
  'CREATE TEMP VIEW parent AS SELECT 0 AS id',
  "CREATE TEMP TRIGGER stop BEFORE INSERT ON main.parent BEGIN SELECT raise(ABORT, 'stop'); END",
  "ATTACH ':memory:' AS other",
  'ALTER TABLE child ADD note',
  'ALTER TABLE child DROP note',
  'ANALYZE',
];

const reader: Identity = {
  name: 'reader',
  proof: 'server',
  rights: { ...noRights, known: true, rightTo: () => 'read' },
};

const pick = <T>(random: Random, from: readonly T[]): T => from[random.int(0, from.length - 1)];

async function inSession(harness: Harness, name: string, sql: string): Promise<string> {
  const client = await harness.open(name);
  const response = await (sql.startsWith('SELECT') ? client.query(sql) : client.exec(sql));
  client.session.close();
  return response;
}

/** Runs a statement in one of the ways that clients do, and may leave it prepared. */
async function run(client: Client, random: Random, sql: string): Promise<string> {
  const values = sql.includes('?') && random.int(0, 1) === 0 ? ['secret'] : [];
  const hasRows = /^SELECT|^PRAGMA \w+$/.test(sql);
  if (random.int(0, 4) > 0)
    return hasRows ? client.query(sql, ...values) : client.exec(sql, ...values);
  client.send(request.prepare(sql));
  const prepared = await client.next();
  if (prepared?.kind !== 'statement') return show(prepared);
  client.send((hasRows ? request.query : request.exec)(prepared.statement, values));
  return `${show(prepared)} ${await client.rows()}`;
}

/** What may happen to a database between two sessions. */
const events: ((harness: Harness, random: Random) => Promise<unknown>)[] = [
  async (harness, random) => {
    await inSession(harness, 'a', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
    // In the other order, the tables exchange their root pages under the same schema cookie.
    await inSession(harness, 'a', (random.int(0, 1) ? tables : tables.toReversed()).join(''));
  },
  async (harness, random) => {
    const { consensus } = harness;
    const lost = await harness.open('a');
    consensus.committing = false;
    lost.send(request.execSql('CREATE TABLE scratch AS SELECT 1'));
    await harness.settle();
    // This session compiles its statement against a schema that is never committed.
    const early = await harness.open('a');
    early.send(request.prepare('SELECT * FROM scratch'));
    await harness.settle();
    early.session.close();
    consensus.loseLeadership();
    consensus.committing = true;
    consensus.lead();
    lost.session.close();
    await inSession(harness, 'a', `CREATE TABLE t${random.int(0, 1e9)} AS SELECT 2`);
  },
  async (harness, random) => {
    const client = await harness.open('a');
    const setting = ['a', pick(random, ['foreign-keys', 'double-quoted-strings'])];
    const texts = [...setting, pick(random, ['on', 'off'])].map((one) => text(one));
    client.send(frame(18, Buffer.concat([uint64(0), ...texts]), 131));
    await client.expect('settings');
    client.session.close();
  },
];

/** Runs short sessions one after another, and returns every response. */
async function transcript(seed: number, options: HarnessOptions): Promise<string[]> {
  const random = seededRandom(seed);
  const harness = new Harness(options);
  const lines: string[] = [];
  for (const name of ['a', 'b']) await inSession(harness, name, tables.join(''));
  for (let session = 0; session < sessionsPerProgram; session++) {
    if (random.int(0, 14) === 0) await pick(random, events)(harness, random);
    const client = harness.connect(random.int(0, 7) === 0 ? reader : undefined);
    const flags = openFlag.replaces | pick(random, [0n, openFlag.plainValues]);
    do {
      client.send(request.open(random.int(0, 5) === 0 ? 'b' : 'a', flags));
      await client.expect('database');
      for (let left = random.int(1, 4); left > 0; left--) {
        const sql = pick(random, random.int(0, 7) === 0 ? others : traceless);
        lines.push(`${session} ${sql}: ${await run(client, random, sql)}`);
      }
    } while (random.int(0, 2) === 0);
    client.session.close();
  }
  lines.push(`engine failures: ${harness.engineFailures.length}`);
  return lines;
}

for (const moving of ['none', 'all'] as const) {
  t.test(`no session can tell that its connection was used (moving: ${moving})`, async (t) => {
    for (let seed = testSeed; seed < testSeed + programs; seed++) {
      const withLimits = (limits: Partial<SessionLimits>) =>
        transcript(seed, { moving, limits: { ...limits, readsBeforeReadConnection: seed % 3 } });
      const fresh = await withLimits({ connectionCacheBytes: 0 });
      t.strictSame(await withLimits({}), fresh, `seed ${seed}`);
    }
  });
}

const edit = (from: string, to: string) =>
  `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}')`;
const manyTables = Array.from({ length: 200 }, (_, i) => `CREATE TABLE t${i} (a);`).join('');
const view = (padding: number) => `CREATE VIEW v AS SELECT /*${' '.repeat(padding)}*/ 'old' AS a`;

for (const [name, schema, change, query, expected] of [
  ['an edit of page 1', view(0), edit('old', 'new'), 'SELECT a FROM v', /new/],
  ['an edit of a leaf', manyTables + view(0), edit('old', 'new'), 'SELECT a FROM v', /new/],
  ['an edit of an overflow page', view(9000), edit('old', 'new'), 'SELECT a FROM v', /new/],
  [
    'new statistics',
    `CREATE TABLE t (a, b); CREATE INDEX i ON t (a); INSERT INTO t VALUES (1, 0), (1, 0), (1, 0);
      ANALYZE; WITH n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n LIMIT 97)
      INSERT INTO t SELECT i, 0 FROM n`,
    'ANALYZE',
    'EXPLAIN QUERY PLAN SELECT b FROM t WHERE a = 7',
    /SEARCH t/,
  ],
] as const) {
  for (const readsBeforeReadConnection of [0, 1000]) {
    t.test(`a follower's next session sees ${name} (${readsBeforeReadConnection})`, async (t) => {
      const leader = new Harness({ moving: 'none' });
      const limits = { readsBeforeReadConnection };
      const follower = new Harness({ moving: 'none', following: true, limits });
      follower.consensus.loseLeadership();
      follower.askLeader = async () => leader.machine.newestEntry;
      let sent = 0;
      const readAfter = async (sql: string) => {
        await inSession(leader, 'a', sql);
        const { proposed } = leader.consensus;
        for (const command of proposed.slice(sent)) follower.consensus.commitForeign(command);
        sent = proposed.length;
        const client = await follower.open('a', openFlag.readsAnywhere);
        const response = await client.query(query);
        client.session.close();
        return response;
      };
      t.match(await readAfter(`${tables[0]} ${schema}`), /old|SCAN t/);
      t.match(await readAfter(insert), /old|SCAN t/);
      t.match(await readAfter(change), expected);
    });
  }
}

t.test('sqlite_stmt does not show the statements of earlier sessions', async (t) => {
  const harness = new Harness();
  await inSession(harness, 'a', tables.join(''));
  await inSession(harness, 'a', insert);
  t.equal(harness.gateway.shared.statementCaches.count, 1, 'the statement is still compiled');
  const others = 'SELECT count(*) FROM sqlite_stmt WHERE NOT busy';
  const fresh = new Harness({ limits: { connectionCacheBytes: 0 } });
  await inSession(fresh, 'a', tables.join(''));
  await inSession(fresh, 'a', insert);
  t.equal(await inSession(harness, 'a', others), await inSession(fresh, 'a', others));
});

for (const readsBeforeReadConnection of [0, 1000]) {
  t.test(`a returning tenant needs no new connection (${readsBeforeReadConnection})`, async (t) => {
    const seen = observed({ limits: { readsBeforeReadConnection } });
    const names = ['a', 'b', 'c'];
    const visitAll = async () => {
      for (const name of names) {
        await inSession(seen.harness, name, insert);
        await inSession(seen.harness, name, count);
      }
      return [seen.ran.splice(0), seen.compiled.splice(0)];
    };
    for (const name of names) await inSession(seen.harness, name, tables.join(''));
    seen.ran.length = 0;
    const [first] = await visitAll();
    t.strictSame(await visitAll(), [first, []], 'the same connections run the same statements');
    t.equal(seen.harness.gateway.shared.statementCaches.count, 2 * names.length);
  });
}

t.test('a full pool closes the connection that was used least recently', async (t) => {
  const seen = observed({ limits: { connectionCacheBytes: 1024 ** 2 } });
  const { harness } = seen;
  const connectionOf = async (name: string) => {
    await inSession(harness, name, insert);
    return seen.ran.at(-1);
  };
  const names = Array.from({ length: 40 }, (_, i) => `tenant-${i}`);
  for (const name of ['busy', 'idle', ...names]) await inSession(harness, name, tables.join(''));
  const [busy, idle] = [await connectionOf('busy'), await connectionOf('idle')];
  for (const name of names) {
    await connectionOf(name);
    t.equal(await connectionOf('busy'), busy);
  }
  const { connectionPool, statementCaches } = harness.gateway.shared;
  t.ok(connectionPool.size < names.length, `${connectionPool.size} connections are kept`);
  t.equal(statementCaches.count, connectionPool.size);
  t.not(await connectionOf('idle'), idle);
});

t.test('the pool outgrows its base only for databases that return', async (t) => {
  const harness = new Harness({ limits: { baseConnectionCacheBytes: 512 * 1024 } });
  const names = Array.from({ length: 40 }, (_, i) => `tenant-${i}`);
  const { connectionPool } = harness.gateway.shared;
  for (const name of names) await inSession(harness, name, tables.join(''));
  for (const name of names) await inSession(harness, name, insert);
  t.ok(connectionPool.size < names.length / 2, `one pass leaves ${connectionPool.size}`);
  for (const name of names) await inSession(harness, name, insert);
  t.equal(connectionPool.size, names.length, 'a second pass leaves all');
  for (const sql of [tables.join(''), insert])
    for (const name of names) await inSession(harness, `other-${name}`, sql);
  t.ok(connectionPool.size <= names.length + 1, 'new databases displace old ones');
});

t.test("a parked session's connection is under the pool's bound and its rule", async (t) => {
  const harness = new Harness({ limits: { connectionCacheBytes: 1024 ** 2 } });
  const names = Array.from({ length: 40 }, (_, i) => `tenant-${i}`);
  for (const name of names) await inSession(harness, name, tables.join(''));
  const parkedAfter = async (sql: string, continues: boolean) => {
    const client = await harness.open(names[0]);
    await client.exec(sql);
    const { session } = client.session;
    Object.assign(session.output, { isInProcess: true });
    session.park(continues);
    return session;
  };
  const pragma = 'PRAGMA cache_size = 7';
  t.ok((await parkedAfter(pragma, false)).ended, 'no other client gets a setting');
  const parked = [await parkedAfter(insert, false), await parkedAfter(pragma, true)];
  t.strictSame(
    parked.map(({ ended }) => ended),
    [false, false],
  );
  for (const name of names) await inSession(harness, name, insert);
  t.strictSame(
    parked.map(({ ended }) => ended),
    [true, true],
  );
});

t.test('after an engine has failed, its idle connections are not used', async (t) => {
  let breaks = false;
  const harness = new Harness({ wrapEngine: (engine) => breakable(engine, () => breaks) });
  for (const name of ['a', 'b']) {
    await inSession(harness, name, tables.join(''));
    await inSession(harness, name, insert);
  }
  breaks = true;
  t.match(await inSession(harness, 'a', count), /the SQL engine was restarted/);
  breaks = false;
  await harness.settle();
  t.equal(harness.gateway.shared.connectionPool.size, 0);
  t.equal(await inSession(harness, 'b', count), '1');
  t.equal(harness.engineFailures.length, 1);
});

/** Uses enough other databases for those used earlier to rest, and waits until they do. */
async function rest(harness: Harness): Promise<void> {
  for (let i = 0; i < restLimits.minAwake; i++)
    await inSession(harness, `other-${i}`, 'CREATE TABLE IF NOT EXISTS t (a)');
  await harness.advance(restLimits.shortMs + 2 * restLimits.sweepMs);
}

t.test('an unused database gives up its connections and locks, but no counts', async (t) => {
  const harness = new Harness();
  const { shared } = harness.gateway;
  for (const name of ['unused', 'locked']) await inSession(harness, name, tables.join(''));
  await inSession(harness, 'unused', insert);
  const holder = await harness.open('locked');
  await holder.exec('BEGIN IMMEDIATE');
  const unused = harness.machine.replicas.get('unused');
  const locked = harness.machine.replicas.get('locked');
  const before = [shared.databaseOf(unused), shared.databaseOf(locked)];
  const use = { ...shared.useOf(unused) };
  const pooled = shared.connectionPool.size;
  await rest(harness);
  t.same([pooled, shared.connectionPool.take(unused, 'session')], [1, undefined]);
  t.not(shared.databaseOf(unused), before[0]);
  t.same(shared.useOf(unused), use);
  t.equal(shared.databaseOf(locked), before[1], 'an open session keeps the locks');
  await holder.exec(`${insert}; COMMIT`);
  await inSession(harness, 'unused', insert);
  t.equal(await inSession(harness, 'unused', count), '2');
  t.equal(await inSession(harness, 'locked', count), '1');
});

t.test('a database stays awake while its last transaction is uncommitted', async (t) => {
  const harness = new Harness();
  const { shared } = harness.gateway;
  await inSession(harness, 'a', tables.join(''));
  const replica = harness.machine.replicas.get('a');
  const database = shared.databaseOf(replica);
  const client = await harness.open('a');
  harness.consensus.committing = false;
  client.send(request.execSql(insert));
  await harness.settle();
  client.session.close();
  t.notOk(database.rest());
  t.equal(shared.databaseOf(replica), database);
});

t.test('erasing the free memory of an engine harms no connection', async (t) => {
  const harness = new Harness();
  const client = await harness.open('a');
  await client.exec(`${tables.join('')} CREATE TEMP TABLE scratch AS SELECT 42; BEGIN; ${insert}`);
  const erasedBytes = (): number => {
    let total = 0;
    harness.gateway.shared.engine.releaseFreeMemory((bytes) => {
      total += bytes.fill(0xff).length;
    });
    return total;
  };
  const first = erasedBytes();
  t.ok(first > 1024 ** 2);
  t.equal(erasedBytes(), first, 'the blocks are free again, and the memory has not grown');
  t.equal(await client.query('SELECT * FROM scratch'), '42');
  t.equal(await client.query(count), '1');
  t.equal(await client.query('SELECT length(randomblob(40000000))'), '40000000', 'it can grow');
});
