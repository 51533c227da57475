// Plan: long, shared-servers

import { once } from 'node:events';
import { createWriteStream, readFileSync, writeFileSync } from 'node:fs';
/** Whatever `.dump` writes loads into a server with default settings, and into `sqlite3`. */
import { get } from 'node:http';
import { join } from 'node:path';
import { finished, pipeline } from 'node:stream/promises';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting } from '../support/settings.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { sqlCommand } from './sql-command.ts';

const megabytes = numberSetting('DUMP_MEGABYTES', { short: 9, full: 9, nightly: 250 });

t.setTimeout(600_000);

const directory = await temporaryDirectory(t);
const { address } = await sharedDaemon();
const sql = (...args) => sqlCommand(address, args);
const contentOf = (path) =>
  sqlite(path, '.sha3sum', 'PRAGMA user_version', 'PRAGMA application_id');

async function download(name) {
  const path = join(directory, `${name}.db`);
  await dqlited(['dump', '-s', address, name, path]);
  return contentOf(path);
}

/** SQLite 3.40 misreads the shortest decimals of the first three. */
const awkwardFloats = '(503.844144), (-284.608981), (5.480711755492537e-306), (5e-324), (-0.0)';

const databases = {
  blob: `CREATE TABLE t (v BLOB NOT NULL CHECK (length(v) > 1e6)) STRICT; INSERT INTO t VALUES (randomblob(${megabytes}e6))`,
  texts: `CREATE TABLE t (k PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO t VALUES
    (printf('%.*c', 400000, '€'), printf('%.*c', 1100000, '''')), ('', CAST(randomblob(1100000) AS TEXT)), (x'', 9e999)`,
  wide: `CREATE TABLE t AS SELECT ${Array.from({ length: 10 }, (_, i) => `randomblob(900000) AS c${i}`)}, '' AS e, NULL AS n`,
  floats: `CREATE TABLE t AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)
    SELECT pow(10, i - 320) * sqrt(i) / 7 AS v FROM n; INSERT INTO t VALUES ${awkwardFloats}`,
  // The lengths cross the limit for a statement that is assembled in place.
  short: `CREATE TABLE t (a, b, c); CREATE TABLE "u v" (k TEXT PRIMARY KEY, g AS (1), rowid);
    INSERT INTO t SELECT printf('%.*c', value, ''''), -9223372036854775807 - 1, 0.1 FROM generate_series(1990, 2060);
    INSERT INTO t VALUES ('é''€', '', NULL), ('a' || char(13, 10), 1, 2), ('a' || char(0) || 'b', 1, 2),
      (CAST(x'61c3' AS TEXT), CAST(x'a9' AS TEXT), 1), (x'74', x'', -9e999);
    INSERT INTO "u v" VALUES ('k', 5)`,
  header: 'PRAGMA user_version=7; PRAGMA application_id=-5',
  unchecked:
    'CREATE TABLE t (v CHECK (v > 0)); PRAGMA ignore_check_constraints=ON; INSERT INTO t VALUES (0)',
  analyzed: `CREATE TABLE t (v UNIQUE); INSERT INTO t VALUES (1), (2); ANALYZE; PRAGMA writable_schema=ON;
    CREATE TABLE sqlite_stat4 (tbl, idx, neq, nlt, ndlt, sample); INSERT INTO sqlite_stat4 (tbl) VALUES ('t')`,
};

for (const [name, setup] of Object.entries(databases)) {
  t.test(name, async (t) => {
    const succeeds = { code: 0, err: /^$/ };
    t.match(await sql(name, setup), succeeds);
    const expected = await download(name);
    const script = join(directory, `${name}.sql`);
    t.match(await sql(name, `.output ${script}`, '.dump'), succeeds);
    t.match(await sql(`${name}2`, `.read ${script}`), succeeds);
    t.equal(await download(`${name}2`), expected, 'dqlited sql');

    const dump = () => fetch(`http://${address}/${name}/dump`);
    await pipeline((await dump()).body, createWriteStream(script));
    const native = join(directory, `${name}-native.db`);
    sqlite(native, `.read ${script}`);
    t.equal(contentOf(native), expected, 'sqlite3');

    // The body of a request is limited by --max-message-size.
    if (name === 'blob') return;
    const body = await (await dump()).arrayBuffer();
    const response = await fetch(`http://${address}/${name}3`, { method: 'POST', body });
    t.equal(response.status, 200, await response.text());
    t.equal(await download(`${name}3`), expected, 'HTTP');
  });
}

t.test('a dump of some tables leaves the header and the checks of its target alone', async (t) => {
  await sql('header', 'CREATE TABLE t (v CHECK (v))');
  const { out } = await sql('header', '.dump t');
  t.equal(
    out,
    'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t (v CHECK (v));\nCOMMIT;\n',
  );
});

t.test("a table whose check calls an application's function can be dumped", async (t) => {
  const path = join(directory, 'function.db');
  sqlite(path, 'CREATE TABLE t (v CHECK (sha3(v) NOT NULL)); INSERT INTO t VALUES (1)');
  await dqlited(['import', '-s', address, '--skip-check', 'function', path]);
  t.match(await sql('function', '.dump'), { code: 0, err: /^$/, out: 'VALUES(1);\nCOMMIT;' });
});

t.test("a dumped file that needs an application's function loads by default", async (t) => {
  const path = join(directory, 'own.db');
  const load = (...more) => dqlited(['import', '-s', address, 'own', path, '--yes', ...more]);
  const named = /needs the function sha3/;
  sqlite(path, 'CREATE TABLE t (v); CREATE INDEX i ON t (sha3(v)); INSERT INTO t VALUES (1)');
  await load('--force');
  const url = (name) => `http://${address}/v1/namespaces/${name}/file`;
  const body = await (await fetch(url('own'))).arrayBuffer();
  t.match(await (await fetch(url('own2'), { method: 'PUT', body })).json(), { warnings: [named] });

  const mapped = join(directory, 'mapped.db');
  const insert = ['--map', `${mapped}=own`, '--', 'sqlite3', mapped, 'INSERT INTO t VALUES (2)'];
  t.match(await builtDqlited(['run', '-s', address, ...insert]), { code: 0 });
  await dqlited(['dump', '-s', address, 'own', path]);
  t.equal(sqlite(path, 'SELECT sum(v) FROM t'), '3\n');
  t.match(await load(), { code: 0, err: named });
  sqlite(path, 'DELETE FROM t');
  t.match(await load(), { code: 1, err: /--force/ }, 'but not once another program has changed it');
});

t.test('the output of .mode insert loads exactly into dqlited and sqlite3', async (t) => {
  const table = 'CREATE TABLE t (v);';
  const bytes = numberSetting('INSERT_BYTES', { short: 1.1e6, full: 1.1e6, nightly: 9e6 });
  const large = `(randomblob(${bytes})), (CAST(randomblob(1100000) AS TEXT)), ('caf' || x'e9')`;
  await sql(
    'inserts',
    `${table} INSERT INTO t VALUES ${awkwardFloats}, ('a' || char(13, 10)), ${large}`,
  );
  const expected = await download('inserts');
  const script = join(directory, 'inserts.sql');
  await sql('inserts', `.output ${script}`, '.mode insert t', 'SELECT * FROM t');
  const native = join(directory, 'inserts-native.db');
  sqlite(native, table, `.read ${script}`);
  t.equal(contentOf(native), expected, 'sqlite3');
  t.match(await sql('inserts2', table, `.read ${script}`), { code: 0, err: /^$/ });
  t.equal(await download('inserts2'), expected, 'dqlited');
});

t.test('the output of .schema loads, and so does that of sqlite3', async (t) => {
  await sql(
    'schema',
    `CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE); ANALYZE;
    CREATE VIRTUAL TABLE search USING fts5(text); CREATE TABLE search_log (v)`,
    'CREATE VIEW v AS SELECT 1 -- comment',
    'CREATE TABLE orders (id)',
  );
  const names = "SELECT name FROM sqlite_schema WHERE name <> 'sqlite_stat1' ORDER BY 1";
  const namesIn = async (database) => (await sql(database, '.mode list', names)).out;
  const expected = await namesIn('schema');
  t.match(expected, /orders.*search_data.*search_log.*sqlite_sequence/s);
  const script = join(directory, 'schema.sql');
  await sql('schema', `.output ${script}`, '.schema');
  t.match(await sql('schema2', `.read ${script}`), { code: 0, err: /^$/ });
  t.equal(await namesIn('schema2'), expected);
  const native = join(directory, 'schema-native.db');
  t.equal(sqlite(native, `.read ${script}`, names), expected);

  writeFileSync(script, sqlite(native, 'ANALYZE', '.schema'));
  t.match(await sql('schema3', `.read ${script}`), { code: 0, err: /skipping .* sqlite_sequence/ });
  t.equal(await namesIn('schema3'), expected);
  t.match(await sql('schema', '.schema sqlite_sequence'), { out: /^-- CREATE TABLE sqlite_seq/ });
});

t.test('a dump with internal tables that the server lacks loads', async (t) => {
  const samples = "INSERT INTO sqlite_stat4 VALUES('t','i','1 1','0 0','0 0',X'030909');\n";
  const body = `BEGIN TRANSACTION;\nCREATE TABLE t(v);\nINSERT INTO t VALUES(1);\nANALYZE sqlite_schema;
    INSERT INTO sqlite_stat1 VALUES('t','i','1 1');\n${samples.repeat(3)}DELETE FROM sqlite_sequence;
    INSERT INTO t VALUES(2);\nCREATE INDEX i ON t(v);\nCOMMIT;\n`;
  const { code, err } = await sqlCommand(address, ['stat4'], body);
  t.strictSame([code, err.match(/sqlite_\w+/g)], [0, ['sqlite_stat4', 'sqlite_sequence']]);
  const response = await fetch(`http://${address}/stat4_http`, { method: 'POST', body });
  t.equal(response.status, 200, await response.text());
  const query = 'SELECT sum(v), (SELECT stat FROM sqlite_stat1) FROM t INDEXED BY i';
  for (const name of ['stat4', 'stat4_http']) {
    t.match(await sql(name, '.mode list', query), { out: '3|1 1\n' });
  }
  for (const needed of [
    "INSERT INTO sqlite_sequence VALUES('t',5)",
    'SELECT * FROM sqlite_stat4',
  ]) {
    t.match(await sql('stat4', needed), { code: 1, err: /no such table/ });
  }
});

t.test('a dump continues past damaged pages, and reports them', async (t) => {
  const path = join(directory, 'damaged.db');
  const fill = (table) =>
    `INSERT INTO ${table} (k, v) SELECT value, printf('${table}%0100d', value) FROM generate_series(1, 2000)`;
  const damagedKeys = {
    hidden: [500, 1500],
    keyed: [700, 740],
    ends: [2, 1000, 2000],
    clustered: [500, 1000, 1070],
    named: [2, 490, 560, 1500],
    paired: [300, 1200, 1999],
    hashed: [1, 2, 3],
  };
  // The keys of the last three are texts and blobs, whose gaps take far more queries to search.
  const count = numberSetting('DAMAGED_TABLES', { short: 4, full: 4, nightly: 7 });
  const tables = Object.keys(damagedKeys).slice(0, count);
  const hashes = "INSERT INTO hashed SELECT k, printf('hashed%0100d', k), sha3(k) FROM keyed";
  sqlite(
    path,
    'CREATE TABLE hidden (k, v CHECK (k > 0)); CREATE INDEX by_k ON hidden (k)',
    'CREATE TABLE keyed (k INTEGER PRIMARY KEY, v); CREATE TABLE ends (k, v)',
    'CREATE TABLE clustered (k, v, PRIMARY KEY (k DESC)) WITHOUT ROWID',
    'CREATE TABLE named (k, v COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID',
    "CREATE TABLE paired (k, v, owner DEFAULT 'ann', PRIMARY KEY (owner, k DESC)) WITHOUT ROWID",
    'CREATE TABLE hashed (k, v, hash PRIMARY KEY) WITHOUT ROWID',
    ...tables.map((table) => (table === 'hashed' ? hashes : fill(table))),
    'VACUUM',
    "CREATE TABLE intact (v); INSERT INTO intact VALUES ('row')",
  );
  const bytes = readFileSync(path);
  /** Zeroes the leaves that hold these rows of a table, and returns the keys that remain. */
  const damage = (table, keys) => {
    const lost = keys.flatMap((key) => {
      const start = bytes.lastIndexOf(table + String(key).padStart(100, '0')) & ~4095;
      const page = bytes.toString('latin1', start, start + 4096);
      bytes.fill(0, start, start + 4096);
      return Array.from(page.matchAll(new RegExp(`${table}(\\d{100})`, 'g')), ([, k]) => Number(k));
    });
    return Array.from({ length: 2000 }, (_, i) => i + 1).filter((key) => !lost.includes(key));
  };
  const kept = Object.fromEntries(
    tables.map((table) => [table, damage(table, damagedKeys[table])]),
  );
  writeFileSync(path, bytes);
  await dqlited(['import', '-s', address, '--skip-check', 'damaged', path]);
  const { code, err, out } = await sql('damaged', '.dump');
  t.equal(code, 1);
  t.match(err, `lacks rows of ${tables.join(', ')};`);
  t.match(await sqlCommand(address, ['salvaged'], out), { code: 0, err: /^$/ });
  const list = async (query) => (await sql('salvaged', '.mode list', query)).out.trim();
  for (const table of tables) {
    const isRight = ['hidden', 'keyed', 'ends'].includes(table) ? 'k = rowid' : '1';
    const keys = await list(`SELECT k FROM ${table} WHERE ${isRight} ORDER BY k`);
    t.equal(keys, kept[table].join('\n'), table);
  }
  t.equal(await list('SELECT * FROM intact, pragma_integrity_check'), 'row|ok');

  const [response] = await once(get(`http://${address}/damaged/dump`), 'response');
  let body = '';
  response.on('data', (piece) => {
    body += piece;
  });
  await t.rejects(finished(response), { code: 'ECONNRESET' }, 'HTTP reports the damage');
  t.ok(body === `${out}\n`, 'after the same script');
});
