// Plan: long, shared-servers

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { sqlCommand } from './sql-command.ts';

t.setTimeout(300_000);

const { address } = await sharedDaemon();
const directory = await temporaryDirectory(t);
const sql = (args, input) => sqlCommand(address, args, input);
const responseTo = async (database, query) => {
  const { err, out } = await sql([database, '.mode list', query]);
  return (out + err).trim();
};
const get = (path) => fetch(`http://${address}${path}`);

t.test('a dump keeps rowids, by every route', async (t) => {
  await sql(
    ['app'],
    `CREATE TABLE docs (slug TEXT PRIMARY KEY, body TEXT); CREATE VIRTUAL TABLE search USING fts5(body, content=docs);
    INSERT INTO docs VALUES ('one', 'apple'), ('two', 'banana'), ('three', 'cherry'); DELETE FROM docs WHERE slug = 'one';
    INSERT INTO search(search) VALUES ('rebuild');
    CREATE TABLE odd (RowId, twice AS (2 * RowId)); INSERT INTO odd(oid, rowid) VALUES (-4, 1);
    CREATE TABLE descending (id INTEGER PRIMARY KEY DESC); INSERT INTO descending(rowid, id) VALUES (9, 1);
    CREATE TABLE keyed (k PRIMARY KEY) WITHOUT ROWID; INSERT INTO keyed VALUES (5);
    CREATE TABLE dense (a); INSERT INTO dense VALUES (7);`,
  );
  const query =
    "SELECT (SELECT body FROM search('banana')), (SELECT oid FROM odd), (SELECT rowid FROM descending)";
  const scripts = [
    (await sql(['app', '.dump'])).out,
    await (await get('/app/dump')).text(),
    (await sql(['app', '.dump --preserve-rowids'])).out,
    await (await get('/app/dump?preserve_row_ids=true')).text(),
  ];
  for (const [i, script] of scripts.entries()) {
    t.match(
      script,
      i < 2 ? 'INSERT INTO "dense" VALUES(7)' : 'INSERT INTO "dense"(rowid,"a") VALUES(1,7)',
    );
    await sql([`copy${i}`], script);
    t.equal(await responseTo(`copy${i}`, query), 'banana|-4|9');
    writeFileSync(join(directory, 'script'), script);
    t.equal(sqlite(':memory:', `.read ${join(directory, 'script')}`, query).trim(), 'banana|-4|9');
  }
});

t.test(
  'exporting a database that does not exist is an error, and an empty one is not',
  async (t) => {
    t.match(await sql(['shpo', '.dump']), {
      code: 1,
      out: /^$/,
      err: /there is no database "shpo"/,
    });
    for (const path of ['/shpo/dump', '/db/shpo/dump', '/v1/namespaces/shpo/file']) {
      t.equal((await get(path)).status, 404, path);
    }
    await sql(['empty', 'CREATE TABLE t(a); DROP TABLE t']);
    t.match(await sql(['empty', '.dump']), { code: 0, out: /COMMIT/ });
    t.equal((await get('/empty/dump')).status, 200);
    t.match(await sql(['app', '.dump dcos']), { err: /no table or view matches dcos/ });
  },
);

t.test(
  'a dump loads without its last AUTOINCREMENT table, and keeps the sign of zero',
  async (t) => {
    await sql(
      ['zero'],
      `CREATE TABLE gone (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO gone VALUES (1); DROP TABLE gone;
    CREATE TABLE t (v /* AUTOINCREMENT */); INSERT INTO t VALUES (-0.0), (0.0), (0)`,
    );
    const query = 'SELECT typeof(v), atan2(v, -1) < 0 FROM t';
    const expected = 'real|1\nreal|0\ninteger|0';
    const scripts = [
      (await sql(['zero', '.dump'])).out,
      (await sql(['zero', '.dump t'])).out,
      await (await get('/zero/dump')).text(),
    ];
    for (const [i, script] of scripts.entries()) {
      t.match(await sql([`zero${i}`], script), { code: 0 });
      t.equal(await responseTo(`zero${i}`, query), expected);
      writeFileSync(join(directory, 'script'), script);
      t.equal(sqlite(':memory:', `.read ${join(directory, 'script')}`, query).trim(), expected);
    }
  },
);

t.test('a file of libSQL imports with its vector index', async (t) => {
  for (const setting of ['page_size=1024', 'journal_mode=WAL']) {
    const path = join(directory, setting);
    // Mimic libSQL's layout: the index itself is empty, because its graph is stored in shadow
    // tables.
    sqlite(
      path,
      '.dbconfig defensive off',
      `PRAGMA ${setting}; CREATE TABLE movies (id INTEGER PRIMARY KEY, e F32_BLOB(2));
      INSERT INTO movies VALUES (1, x'0000803f00000000'), (2, x'000000000000803f');
      CREATE TABLE libsql_vector_meta_shadow (name TEXT PRIMARY KEY, metadata BLOB) WITHOUT ROWID;
      CREATE TABLE near_shadow (index_key INTEGER, data BLOB, PRIMARY KEY (index_key));
      CREATE INDEX near ON movies (e) WHERE 0; CREATE TABLE r(x); INSERT INTO r(rowid, x) VALUES (77, 1);
      CREATE TABLE wide (e F64_BLOB(2)); INSERT INTO wide VALUES (x'000000000000f03f000000000000004002');
      CREATE TABLE far_shadow (index_key INTEGER, data BLOB); CREATE INDEX far ON wide (e) WHERE 0;
      PRAGMA writable_schema=ON;
      UPDATE sqlite_master SET sql = 'CREATE INDEX far ON wide(libsql_vector_idx(e))' WHERE name = 'far';
      UPDATE sqlite_master SET sql = 'CREATE INDEX near ON movies(libsql_vector_idx(e))' WHERE name = 'near';
      UPDATE sqlite_master SET sql = sql || ' RANDOM ROWID' WHERE name = 'r'`,
    );
    const before = readFileSync(path);
    t.match(await dqlited(['import', '-s', address, 'movies', path, '--yes']), {
      code: 0,
      err: /RANDOM ROWID.*vector index near was rebuilt.*far_shadow, were dropped/s,
    });
    t.ok(readFileSync(path).equals(before), 'the file is unchanged');
    t.match(
      await responseTo('movies', "INSERT INTO movies VALUES (3, vector('[1,2,3]'))"),
      /dimensions/,
    );
    const query = `DELETE FROM movies WHERE id = 1; SELECT id FROM vector_top_k('near', '[0,1]', 1);
      REINDEX; SELECT length(e) FROM wide; SELECT rowid FROM r; PRAGMA integrity_check`;
    t.equal(await responseTo('movies', query), '2\n17\n77\nok');
  }
});

t.test('an FTS4 table imports with a warning, unless something depends on it', async (t) => {
  const path = join(directory, 'fts4');
  const put = () =>
    fetch(`http://${address}/v1/namespaces/old/file?replace=true`, {
      method: 'PUT',
      body: readFileSync(path),
    });
  sqlite(
    path,
    'CREATE TABLE keep AS SELECT 42 AS x; CREATE VIRTUAL TABLE f USING fts4(a); CREATE VIRTUAL TABLE g USING fts4(a)',
  );
  const named = /fts4 \(for f\) and the module fts4 \(for g\)/;
  t.match(await dqlited(['import', '-s', address, 'old', path]), { code: 0, err: named });
  t.equal(await responseTo('old', 'SELECT x FROM keep'), '42');
  t.match(await (await put()).json(), { warnings: [named] });
  sqlite(path, 'CREATE TRIGGER r AFTER INSERT ON keep BEGIN INSERT INTO g VALUES (new.x); END');
  t.match(await (await put()).json(), { message: /fts4 \(for keep\).*--force/ });
});
