// Plan: both-engines

import t from 'tap';
import { foreignCode, usualEngine } from '../support/engines.ts';
import { Harness } from './harness.ts';

let schema = `CREATE TABLE t (v); INSERT INTO t VALUES (1); CREATE TABLE copy (v);
  CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('hello world');
  CREATE VIRTUAL TABLE v USING fts5vocab(f, 'row');
  CREATE VIRTUAL TABLE r USING rtree(id, a, b); INSERT INTO r VALUES (7, 0, 1);
  CREATE VIRTUAL TABLE r32 USING rtree_i32(id, a, b); INSERT INTO r32 VALUES (8, 0, 1);
  CREATE TABLE e (v); INSERT INTO e VALUES (vector('[2]')); CREATE INDEX near ON e (libsql_vector_idx(v))`;

/** A single-column query for each module, and its expected result. */
const queries = {
  pragma_encoding: ['SELECT encoding FROM pragma_encoding', 'UTF-8'],
  pragma_data_version: ['SELECT data_version > 0 FROM pragma_data_version', '1'],
  fts5: ["SELECT a FROM f('hello')", 'hello world'],
  fts5vocab: ['SELECT term FROM v', 'hello world'],
  rtree: ['SELECT id FROM r WHERE a < 1', '7'],
  rtree_i32: ['SELECT id FROM r32', '8'],
  dbstat: ["SELECT ncell FROM dbstat WHERE name = 't'", '1'],
  sqlite_dbpage: ['SELECT length(data) FROM sqlite_dbpage WHERE pgno = 2', '4096'],
  sqlite_stmt: ['SELECT count(*) > 0 FROM sqlite_stmt', '1'],
  bytecode: ["SELECT opcode FROM bytecode('SELECT 1') LIMIT 1", 'Init'],
  tables_used: ["SELECT name FROM tables_used('SELECT * FROM t')", 't'],
  generate_series: ['SELECT value FROM generate_series(4, 5)', '4 5'],
  vector_top_k: ["SELECT id FROM vector_top_k('near', '[1]', 5)", '1'],
  json_each: ["SELECT value FROM json_each('[3]')", '3'],
  json_tree: ["SELECT count(*) FROM json_tree('[3]')", '2'],
  pragma_table_info: ["SELECT name FROM pragma_table_info('v')", 'term doc cnt'],
};

if (usualEngine === 'sqlite-full') {
  schema += `; CREATE VIRTUAL TABLE f3 USING fts3(a); INSERT INTO f3 VALUES ('three');
    CREATE VIRTUAL TABLE f4 USING fts4(a); INSERT INTO f4 VALUES ('four');
    CREATE VIRTUAL TABLE terms USING fts4aux(f4); CREATE VIRTUAL TABLE words USING fts3tokenize;
    CREATE VIRTUAL TABLE g USING geopoly; INSERT INTO g (_shape) VALUES (geopoly_regular(0, 0, 1, 4));
    CREATE VIRTUAL TABLE points USING vec0(p float[1]); INSERT INTO points (p) VALUES ('[1]')`;
  Object.assign(queries, {
    fts3: ["SELECT a FROM f3 WHERE a MATCH 'three'", 'three'],
    fts4: ["SELECT a FROM f4 WHERE a MATCH 'four'", 'four'],
    fts4aux: ['SELECT DISTINCT term FROM terms', 'four'],
    fts3tokenize: ["SELECT token FROM words WHERE input = 'A b'", 'a b'],
    geopoly: ['SELECT rowid FROM g', '1'],
    vec0: ["SELECT rowid FROM points WHERE p MATCH '[0]' AND k = 1", '1'],
    vec_each: ["SELECT rowid FROM vec_each('[5]')", '0'],
  });
}

const foreign = usualEngine === 'sqlite-full' ? foreignCode(usualEngine) : undefined;

for (const moving of [foreign ? 'long' : 'none', 'all']) {
  t.test(
    `the first statement of a connection gets its own response from each virtual table: ${moving}`,
    async (t) => {
      const harness = new Harness({ foreign, moving });
      const first = await harness.open();
      t.match(await first.exec(schema), /^result/);
      const modules = (await first.query('PRAGMA module_list')).split(' ');
      t.strictSame(
        modules.filter((name) => queries[name] === undefined && !name.startsWith('pragma_')),
        [],
        'each module has a query',
      );
      for (const [sql, response] of Object.values(queries)) {
        t.equal(await (await harness.open()).query(sql), response, sql);
        t.match(
          await (await harness.open()).exec(`DELETE FROM copy; INSERT INTO copy ${sql}`),
          /^result/,
        );
        t.equal(await first.query('SELECT v FROM copy'), response, `INSERT ${sql}`);
      }
      t.equal(await (await harness.open()).query('PRAGMA integrity_check'), 'ok');
      t.match(await (await harness.open()).query('PRAGMA table_info(v)'), /^0\|term.* 2\|cnt/);
      await (await harness.open()).exec('DROP TABLE v');
      t.match(await first.query('SELECT * FROM v'), /no such table/);
    },
  );
}

t.test('case_sensitive_like after a write to an R*Tree reaches only its own session', async (t) => {
  const harness = new Harness({ moving: 'none' });
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec(`CREATE TABLE p (name TEXT UNIQUE); INSERT INTO p VALUES ('p1'), ('P2');
    CREATE VIRTUAL TABLE r USING rtree(id, low, high)`);
  const count = "SELECT count(*), 'a' LIKE 'A' FROM p WHERE name LIKE 'p%'";
  for (const begin of ['BEGIN', 'BEGIN CONCURRENT', 'BEGIN']) {
    for (const [value, expected] of [
      ['ON', '1|0'],
      ['OFF', '2|1'],
    ]) {
      await a.exec(`${begin}; INSERT INTO r (low, high) VALUES (1, 2)`);
      t.match(await a.exec(`PRAGMA case_sensitive_like = ${value}`), /^result/);
      t.equal(await a.query(count), expected);
      t.equal(await b.query(`${count} -- ${begin} ${value}`), '2|1');
      t.match(await a.exec('COMMIT'), /^result/);
    }
  }
});

t.test('changes() counts the rows of a write to FTS5 that has RETURNING', async (t) => {
  for (const begin of ['SELECT 1', 'BEGIN']) {
    const client = await new Harness().open();
    await client.exec('CREATE VIRTUAL TABLE f USING fts5(a)');
    await client.query(begin);
    await client.query('INSERT INTO f (rowid, a) VALUES (1, 1), (2, 2), (3, 3) RETURNING a');
    t.equal(await client.query('SELECT changes()'), '3', begin);
    const failing = 'INSERT OR FAIL INTO f (rowid, a) VALUES (4, 4), (5, 5), (1, 1) RETURNING a';
    t.match(await client.query(failing), /constraint failed/);
    t.equal(await client.query('SELECT changes(), count(*) FROM f'), '2|5', begin);
  }
});
