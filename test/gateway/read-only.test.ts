import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { randomSql } from '../suites/hostile/random-sql.ts';
import { GivenIdentity } from '../support/identities.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness } from './harness.ts';

const name = 'shop';
const refusal = 'failure 8 grafana may only read "shop"';

async function reader(harness: Harness): Promise<Client> {
  const client = harness.connect(new GivenIdentity('grafana', { databases: { [name]: 'read' } }));
  client.send(request.open(name));
  await client.expect('database');
  return client;
}

async function shop(moving: 'all' | 'none') {
  const harness = new Harness({ moving });
  const owner = await harness.open(name);
  await owner.exec('CREATE TABLE t(x); CREATE TABLE log(x); CREATE INDEX i ON t(x)');
  await owner.exec('CREATE TRIGGER tr AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.x); END');
  await owner.exec('CREATE VIEW v AS SELECT x FROM t');
  await owner.exec(
    'CREATE TRIGGER tv INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.x); END',
  );
  await owner.exec('INSERT INTO t VALUES (1), (2)');
  return { harness, owner, client: await reader(harness) };
}

/** Returns whether nothing was proposed and the write lock is free. */
function isUntouched({ consensus, machine }: Harness, proposedBefore: number): boolean {
  const writer = machine.replicas.get(name)?.database.writer;
  return consensus.proposed.length === proposedBefore && writer === undefined;
}

const writes = [
  'INSERT INTO t VALUES (3)',
  'INSERT INTO v VALUES (3)',
  'INSERT INTO t VALUES (3) RETURNING x',
  'WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a',
  'DELETE FROM t WHERE 0',
  'REPLACE INTO t VALUES (1)',
  'CREATE TABLE other(x)',
  'CREATE TEMP TABLE other(x)',
  'CREATE TEMP TABLE other AS SELECT randomblob(1000)',
  'CREATE TEMP VIEW w AS SELECT 1',
  'CREATE TEMP TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END',
  'CREATE VIRTUAL TABLE temp.f USING fts5(x)',
  'BEGIN IMMEDIATE',
  'BEGIN EXCLUSIVE',
  'VACUUM',
  'ANALYZE',
  'REINDEX',
  'PRAGMA user_version = 3',
  'PRAGMA schema_version = 3',
  'PRAGMA application_id = 3',
  'EXPLAIN DELETE FROM t',
];

t.test('statements that write are refused, on every thread and in every request', async (t) => {
  for (const moving of ['none', 'all'] as const) {
    const { client, harness } = await shop(moving);
    const before = harness.consensus.proposed.length;
    for (const inTransaction of [false, true]) {
      if (inTransaction) {
        await client.exec('BEGIN');
        // With `moving: 'all'`, this query moves the transaction to an SQL thread.
        t.equal(await client.query('SELECT count(*) FROM t, t, t'), '8');
      }
      for (const sql of writes) {
        t.equal(await client.exec(sql), refusal, `${moving} exec ${sql}`);
        t.equal(await client.query(sql), refusal, `${moving} query ${sql}`);
        t.ok(isUntouched(harness, before), sql);
      }
    }
    t.match(await client.exec('COMMIT'), /^result/, 'the refusals left the transaction open');
  }
});

t.test('settings do not open a way, and reads work as for everybody', async (t) => {
  const { client, harness } = await shop('none');
  const before = harness.consensus.proposed.length;
  for (const pragma of [
    'query_only=OFF',
    'writable_schema=ON',
    'optimize',
    'optimize(0x10002)',
    'incremental_vacuum',
    'wal_checkpoint(TRUNCATE)',
    'journal_mode=DELETE',
    'delete_database',
    'auto_vacuum=2',
  ]) {
    await client.exec(`PRAGMA ${pragma}`);
    await client.query(`PRAGMA ${pragma}`);
    t.ok(isUntouched(harness, before), pragma);
  }
  await client.exec("ATTACH '' AS a");
  t.equal(await client.exec('CREATE TABLE a.x(y)'), refusal);
  t.equal(await client.exec('INSERT INTO t VALUES (3)'), refusal);
  t.equal(await client.query('WITH a AS (SELECT x FROM v) SELECT sum(x) FROM a'), '3');
  t.equal(await client.query('EXPLAIN QUERY PLAN SELECT * FROM t'), '2|0|216|SCAN t');
  t.equal(await client.query('SELECT count(*) FROM pragma_table_info(?)', 't'), '1');
});

t.test('random statements of a reader change nothing', async (t) => {
  const count = numberSetting('READ_ONLY_STATEMENTS', { short: 500, full: 1000, nightly: 10_000 });
  const seed = testSeed;
  t.comment(`TEST_SEED=${seed}`);
  const random = seededRandom(seed);
  for (const moving of ['none', 'all'] as const) {
    const { client, harness, owner } = await shop(moving);
    // As a control, run the same statements with full permissions on a separate database, and check
    // that many of them do change it.
    const twin = await harness.open('twin');
    for (const table of ['a', 'b', 'c']) {
      await owner.exec(`CREATE TABLE ${table}(x, y)`);
      await twin.exec(`CREATE TABLE ${table}(x, y)`);
    }
    let changed = 0;
    for (let i = 0; i < count / 2; i++) {
      const sql = randomSql(random);
      const first = harness.consensus.proposed.length;
      await twin.exec(sql);
      await twin.exec('ROLLBACK');
      const before = harness.consensus.proposed.length;
      if (before > first) changed++;
      await client.exec(sql);
      if (random.int(0, 1) === 1) await client.query(sql);
      if (!isUntouched(harness, before)) t.fail(sql);
    }
    t.ok(changed > count / 50, `${changed} statements changed the twin`);
    await client.exec('ROLLBACK');
    t.equal(await client.query('SELECT group_concat(x) FROM t'), '1,2');
    t.equal(await client.query('SELECT count(*) FROM sqlite_temp_schema'), '0');
    t.match(await owner.exec('INSERT INTO t VALUES (3)'), /^result/, 'nobody is in the way');
  }
});
