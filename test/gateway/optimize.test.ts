import t from 'tap';
import { GivenIdentity } from '../support/identities.ts';
import { request } from '../support/wire.ts';
import { Harness, show } from './harness.ts';

const fill = (table) =>
  `WITH n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n LIMIT 97) INSERT INTO ${table} SELECT i, 0 FROM n`;
const search = (table) => `SELECT b FROM ${table} WHERE a = 7`;
const statistics = "SELECT tbl, stat FROM sqlite_stat1 WHERE stat <> '3 3' ORDER BY 1";

/** Opens a database whose tables have outgrown their statistics. */
async function outgrown(harness, name) {
  const client = await harness.open(name);
  for (const table of ['t', 'u']) {
    await client.exec(`CREATE TABLE ${table} (a, b); CREATE INDEX by_${table} ON ${table} (a);
      INSERT INTO ${table} VALUES (1, 0), (1, 0), (1, 0); ANALYZE ${table}; ${fill(table)}`);
  }
  return client;
}

for (const options of [
  { moving: 'long' },
  { moving: 'all' },
  { moving: 'all', otherEngine: true },
]) {
  const harness = new Harness(options);
  const test = (name, body) =>
    t.test(`${name}: ${Object.values(options)}`, async (t) =>
      body(t, await outgrown(harness, name), await harness.open(name), name),
    );

  test('optimize checks what its session has searched, also with a cached statement', async (t, one, other) => {
    for (const table of ['t', 'u']) await other.query(search(table));
    await one.query(search('t'));
    t.equal(await one.query('PRAGMA optimize'), '');
    t.equal(await one.query(statistics), 't|100 1');
  });

  test('every session plans with new statistics', async (t, one, other) => {
    const plan = `EXPLAIN QUERY PLAN ${search('t')}`;
    for (const client of [one, other]) t.match(await client.query(plan), /SCAN t/);
    await one.exec('ANALYZE');
    for (const client of [one, other]) t.match(await client.query(plan), /SEARCH t/);
  });

  test('optimize waits for the lock only if it has work', async (t, one, other) => {
    await other.exec('BEGIN IMMEDIATE');
    t.equal(await one.query('PRAGMA optimize'), '');
    await one.query(search('t'));
    t.equal(await one.exec('PRAGMA optimize'), 'nothing');
    await other.exec('INSERT INTO t VALUES (0, 0); COMMIT');
    t.match(show(await one.next()), /^result/);
    t.equal(await one.query(statistics), 't|101 1');
  });

  test('optimize can be the first write of a transaction', async (t, one) => {
    for (const [table, begin] of [
      ['t', 'BEGIN'],
      ['u', 'BEGIN CONCURRENT'],
    ]) {
      for (const sql of [begin, search(table)]) await one.query(sql);
      for (const sql of ['PRAGMA optimize', 'COMMIT']) t.equal(await one.query(sql), '');
    }
    t.equal(await one.query(statistics), 't|100 1 u|100 1');
  });

  test('optimize does nothing for a user who may only read', async (t, _one, _other, name) => {
    const reader = harness.connect(new GivenIdentity('viewer', { databases: { [name]: 'read' } }));
    reader.send(request.open(name));
    await reader.expect('database');
    for (const table of ['t', 'u']) await reader.query(search(table));
    t.same([await reader.query('PRAGMA optimize'), await reader.query(statistics)], ['', '']);
  });

  test('data_version changes only with the commits of others', async (t, one, other) => {
    const before = await one.query('PRAGMA data_version');
    await one.exec(fill('t'));
    t.equal(await one.query('PRAGMA data_version'), before);
    await other.exec(fill('t'));
    t.equal(await one.query('PRAGMA data_version'), String(Number(before) + 1));
  });
}
