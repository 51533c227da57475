/** A client without the permission `pages` cannot reach pages other than through their own table. */
import t from 'tap';
import { GivenIdentity } from '../support/identities.ts';
import { frame, request, uint64 } from '../support/wire.ts';
import { type Client, Harness } from './harness.ts';

const refusal = /^failure 23 this edit of the schema needs the permission "pages": /;
const schema = 'SELECT * FROM sqlite_schema';

async function shop(moving: 'all' | 'none') {
  const harness = new Harness({ moving });
  const owner = await harness.open();
  await owner.exec(`CREATE TABLE t (v NOT NULL UNIQUE); CREATE INDEX i ON t (v); CREATE TABLE cards (n);
    INSERT INTO cards SELECT 'card' || hex(randomblob(50)) FROM generate_series(1, 1000); DELETE FROM cards`);
  const open = async (hasPages = false): Promise<Client> => {
    const rights = { databases: { 'test.db': 'write' }, commitsPages: () => hasPages } as const;
    const client = harness.connect(new GivenIdentity('tenant', rights));
    client.send(request.open('test.db'));
    await client.expect('database');
    await client.exec('PRAGMA writable_schema=ON');
    return client;
  };
  return { harness, owner, open };
}

const edits = [
  "INSERT INTO sqlite_schema VALUES ('table', 'x', 'x', 9, 'CREATE TABLE x (a)')",
  "INSERT INTO sqlite_master VALUES ('table', 'x', 'x', x'39', 'CREATE TABLE x (a)')",
  "INSERT INTO sqlite_schema VALUES ('index', 'x', 't', 0, 'CREATE INDEX x ON t (v)')",
  "INSERT INTO sqlite_schema VALUES ('view', 'x', 'x', 0, 'CREATE TABLE x (a)')",
  "WITH c AS (SELECT 9 AS n) UPDATE sqlite_schema SET rootpage = n FROM c WHERE name = 'cards'",
  "UPDATE sqlite_schema SET rootpage = 9 WHERE name = 'cards' RETURNING name",
  "UPDATE sqlite_schema SET rootpage = 2 WHERE name = 'cards'",
  // After each of these, a DROP would free a root page and leave its entry.
  "UPDATE sqlite_schema SET tbl_name = 'x' WHERE name = 'cards'",
  "UPDATE sqlite_schema SET tbl_name = CAST(tbl_name AS BLOB) WHERE name = 'cards'",
  "UPDATE sqlite_schema SET sql = 'CREATE TABLE CARDS (n)' WHERE name = 'cards'",
  "UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON cards (n)' WHERE name = 'i'",
  "UPDATE sqlite_schema SET sql = NULL WHERE name = 'cards'",
  "DELETE FROM sqlite_schema WHERE name = 't'",
  // These would read a table's pages as another kind of tree, or a key's index from no page at all.
  "UPDATE sqlite_schema SET sql = 'CREATE TABLE cards (n PRIMARY KEY) WITHOUT ROWID' WHERE name = 'cards'",
  "UPDATE sqlite_schema SET sql = 'CREATE TABLE cards (n UNIQUE)' WHERE name = 'cards'",
  "DELETE FROM sqlite_schema WHERE name = 'sqlite_autoindex_t_1'",
  'PRAGMA schema_version = 1',
  'PRAGMA main.schema_version = 2147483647',
];

for (const moving of ['none', 'all'] as const) {
  t.test(`an edit that could reach other pages changes nothing (moving ${moving})`, async (t) => {
    const { harness, open, owner } = await shop(moving);
    const [client, before] = [await open(), await owner.query(schema)];
    const { length } = harness.consensus.proposed;
    for (const sql of edits) t.match(await client.query(sql), refusal, sql);
    t.equal(harness.consensus.proposed.length, length);
    await client.exec('BEGIN; INSERT INTO t VALUES (1)');
    for (const sql of edits) t.match(await client.query(sql), refusal, sql);
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await owner.query(schema), before);
    t.equal(await owner.query('SELECT * FROM t, pragma_integrity_check'), '1|ok');
    t.match(await (await open(true)).exec(edits[0]), /^result/, 'with the permission');
  });

  t.test(`dumps and SQLite's recipes work without the permission (moving ${moving})`, async (t) => {
    const { open, owner } = await shop(moving);
    const client = await open();
    const version = Number(await client.query('PRAGMA schema_version'));
    const recipe = `BEGIN; UPDATE sqlite_schema SET sql = 'CREATE TABLE "t"(v UNIQUE)' WHERE name = 't';
      PRAGMA schema_version = ${version + 1}; PRAGMA writable_schema=OFF; COMMIT`;
    t.match(await client.exec(recipe), /^result/);
    t.equal(await owner.exec('INSERT INTO t VALUES (NULL)'), 'result 1 1');
    const dump = `BEGIN; PRAGMA writable_schema=ON;
      INSERT INTO sqlite_schema VALUES ('table', 'r', 'r', 0, 'CREATE VIRTUAL TABLE r USING rtree(id, a, b)');
      CREATE TABLE r_rowid (rowid INTEGER PRIMARY KEY, nodeno);
      CREATE TABLE r_parent (nodeno INTEGER PRIMARY KEY, parentnode);
      CREATE TABLE r_node (nodeno INTEGER PRIMARY KEY, data); INSERT INTO r_node VALUES (1, zeroblob(820));
      PRAGMA writable_schema=RESET; COMMIT; INSERT INTO r VALUES (1, 2, 3)`;
    t.match(await client.exec(dump), /^result/);
    const first = 'INSERT INTO t SELECT value FROM generate_series(7, 7) RETURNING v';
    t.equal(await (await open()).query(first), '7', 'connecting a virtual table is no edit');
    const wipe = 'PRAGMA writable_schema=ON; DELETE FROM sqlite_schema; PRAGMA writable_schema=OFF';
    t.match(await client.exec(`${wipe}; VACUUM`), /^result/);
    t.equal(await owner.query('PRAGMA integrity_check'), 'ok');
  });
}

t.test('no table of the module sqlite_dbpage can be written', async (t) => {
  const { owner } = await shop('none');
  await owner.exec('CREATE VIRTUAL TABLE raw USING sqlite_dbpage');
  await owner.exec('CREATE VIRTUAL TABLE temp.other USING sqlite_dbpage');
  for (const table of ['sqlite_dbpage', 'raw', 'other']) {
    const error = `failure 1 table ${table} may not be modified`;
    t.equal(await owner.exec(`UPDATE ${table} SET data = zeroblob(4096) WHERE pgno = 2`), error);
    t.equal(await owner.exec(`INSERT INTO ${table} (pgno, data) VALUES (2, NULL)`), error);
  }
});

t.test('the next client of a parked session needs the permission too', async (t) => {
  const client = await (await shop('none')).open();
  client.send(frame(3, uint64(0), 131));
  t.match(await client.query(edits[0]), refusal);
});

t.test('a trigger cannot edit the schema', async (t) => {
  const client = await (await shop('none')).open();
  await client.exec(`CREATE TRIGGER edit AFTER INSERT ON t BEGIN ${edits[0]}; END`);
  t.equal(await client.exec('INSERT INTO t VALUES (1)'), 'failure 23 not authorized');
});

t.test('a table that was rolled back does not stay in a reloaded schema', async (t) => {
  const { open } = await shop('none');
  const [client, other] = [await open(), await open()];
  const version = Number(await client.query('PRAGMA schema_version'));
  await client.exec(
    'BEGIN; CREATE TABLE x (a); PRAGMA writable_schema=RESET; DELETE FROM x; ROLLBACK',
  );
  await other.exec(`PRAGMA schema_version = ${version + 1}`);
  t.equal(await client.query('SELECT * FROM x'), 'failure 1 no such table: x');
});
