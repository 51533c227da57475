// Plan: long, shared-servers

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { temporaryDirectory } from '../support/daemon.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { sqlCommand } from './sql-command.ts';

t.setTimeout(300_000);

const daemon = await sharedDaemon();
const directory = await temporaryDirectory(t);
const sql = (args, input) => sqlCommand(daemon.address, args, input);
const printed = (out) => ({ code: 0, out, err: '' });
const sqlite = (file, input) =>
  execFileSync('sqlite3', ['-bail', join(directory, file)], { input, encoding: 'utf8' });
const responseTo = async (database, query) =>
  (await sql([database, '.mode list', query])).out.trim();
const byteByByte = (bytes) => Array.from(bytes, (byte) => Buffer.from([byte]));

const notes = `CREATE TABLE notes (id INTEGER PRIMARY KEY, text, x);
  CREATE INDEX by_text ON notes (lower(text));
  CREATE TABLE note_s (a);
  INSERT INTO notes VALUES (1, 'it''s', 1.5), (2, NULL, 'b');\n`;
await sql(['app'], notes);
sqlite('app', notes);

t.test('commands work in a script, in quotes and as words, in any letter case', async (t) => {
  const schema =
    'CREATE TABLE notes (id INTEGER PRIMARY KEY, text, x);\nCREATE INDEX by_text ON notes (lower(text));\n';
  t.strictSame(await sql(['app'], '.tables\n'), printed('note_s\nnotes\n'));
  t.strictSame(await sql(['app', '.schema notes']), printed(schema));
  t.strictSame(await sql(['app', '.SCHEMA', 'NOTES']), printed(schema));
  t.strictSame(await sql(['app', '.tab note_%;']), printed('note_s\n'));
  t.strictSame(await sql(['app', '.indexes Notes', '.indices note_s']), printed('by_text\n'));
  t.match(await sql(['app', '.databases']), { code: 0, out: /^app$/m });
  t.match(await sql(['app', '.timer ON', 'SELECT 1']), { err: /^Run Time: real \d+\.\d{3}\n$/ });
  t.strictSame(await sql(['app'], '.q\nnonsense;'), printed(''));
  t.match(await sql(['app'], 'SELECT 1;\n\n.mode nope'), {
    code: 2,
    err: /line 3: write: \.mode table\|/,
  });
});

t.test('a dot begins a command only between statements', async (t) => {
  const script =
    ".mode list\r\n# it's a comment\nSELECT notes\n  .id, '\n.tables' FROM notes WHERE id = 1; /*\n.quit\n*/\n  .tables notes";
  for (const input of [script, byteByByte(Buffer.from(script))]) {
    t.strictSame(await sql(['app'], input), printed('1|\n.tables\nnotes\n'));
  }
});

t.test('modes and headers print what sqlite3 prints', async (t) => {
  for (const mode of ['list', 'tabs', 'csv', 'quote']) {
    for (const headers of ['', '.headers on\n', '.header off\n']) {
      const script = `${headers}.mode ${mode}\nSELECT id, x, NULL AS n FROM notes;\n`;
      t.strictSame(
        await sql(['app'], script),
        printed(sqlite('app', script).replaceAll('\r', '')),
        script,
      );
    }
  }
  const shown = async (...commands) =>
    (await sql(['app', ...commands, 'SELECT id, text FROM notes'])).out;
  t.equal(await shown('.mode line'), "  id = 1\ntext = it's\n\n  id = 2\ntext = \n");
  t.equal(await shown('.mode markdown'), "| id | text |\n|---|---|\n| 1 | it's |\n| 2 |  |\n");
  t.equal(await shown('.mode Box', '.headers off'), " 1  it's\n 2  NULL\n");
  const inserts = await shown('.mode insert copy');
  t.equal(
    sqlite('inserts', `CREATE TABLE copy (a, b); ${inserts} SELECT * FROM copy;`),
    "1|it's\n2|\n",
  );
});

t.test('.mode insert copies values to another database with their types', async (t) => {
  const table = 'CREATE TABLE t (x, b BOOLEAN, d DATETIME);';
  const values = `x'01' x'' '007' '' 1.0 0.1+0.2 -9e999 1e21 5e-324 9007199254740993 2 NULL
    '2026-01-02' 'a'||char(13,10)||'b' 'a'||char(13)||'b' 'a'||char(0)||'b'
    'caf'||x'e9' 'a'||x'00ff' char(65533)`.split(/\s+/);
  const fill = `${table} INSERT INTO t VALUES ${values.map((v) => `(${v}, ${v}, ${v})`)};`;
  await sql(['original'], fill);
  const inserts = await sql(['original', '.mode insert t', 'SELECT * FROM t']);
  await sql(['copied'], `${table}\n${inserts.out}`);
  const exact = (column) => `typeof(${column}) || hex(quote(${column})) || hex(${column})`;
  const query = `SELECT ${['x', 'b', 'd'].map(exact)} FROM t`;
  const original = await responseTo('original', query);
  t.equal(original.split('\n').length, values.length);
  t.equal(await responseTo('copied', query), original);
});

t.test('.output writes to a file, and .read runs one', async (t) => {
  const [output, script] = [join(directory, 'my rows.csv'), join(directory, 'script.sql')];
  writeFileSync(
    script,
    `.output "${output}"\n.format csv\nSELECT id FROM notes ORDER BY id;\n.output\nSELECT 3 AS a;`,
  );
  t.strictSame(await sql(['app', '.read', script]), printed('a\n3\n'));
  t.equal(readFileSync(output, 'utf8'), 'id\n1\n2\n');

  writeFileSync(script, 'BEGIN;\nDELETE FROM notes;\nSELECT nope;\nCOMMIT;');
  t.match(await sql(['app'], `.read ${script}\nDELETE FROM notes;`), {
    code: 1,
    err: /script\.sql, line 3: no such column/,
  });
  t.equal(await responseTo('app', 'SELECT count(*) FROM notes'), '2');
  writeFileSync(script, `.read ${script}`);
  t.match(await sql(['app', '.read', script]), { code: 2, err: /reads itself/ });
  t.match(await sql(['app', '.read', directory]), { code: 1, err: /cannot be read: EISDIR/ });
  t.match(await sql(['app', '.output', directory]), { code: 1, err: /cannot be written: EISDIR/ });
});

t.test('.import loads a file in the session of the script', async (t) => {
  const file = join(directory, 'prices.csv');
  writeFileSync(file, 'name,price\ntea,2.5\nmilk,1.5\n');
  const total = '.mode list\nSELECT count(*), sum(price) FROM prices;';
  t.match(await sql(['shop'], `.mode csv\n.import ${file} prices\n${total}`), {
    code: 0,
    out: /^2\|4\.0\n$/,
  });
  const undone = `BEGIN;\n.import --csv --skip 2 --no-header ${file} prices\n${total}\nROLLBACK;\n${total}`;
  t.match(await sql(['shop'], undone), { code: 0, out: /^3\|5\.5\n2\|4\.0\n$/ });
  const temporary = `CREATE TEMP TABLE prices (name, price);\n.import ${file} prices\n${total}\nDROP TABLE prices;\n${total}`;
  t.match(await sql(['shop'], temporary), { code: 0, out: /^2\|4\.0\n2\|4\.0\n$/ });
  t.match(await sql(['shop'], `BEGIN;\n.import ${file} prices`), {
    code: 1,
    err: /COMMIT is missing/,
  });
  t.match(await sql(['shop', `.import --nope ${file} prices`]), { code: 2, err: /unknown option/ });
  t.match(await sql(['shop', '.import', `${file}.gone`, 'prices']), { err: /prices\.csv\.gone/ });
});

t.test('sqlite3 and dqlited make the same database of a .dump', async (t) => {
  const source = `CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES "a ""parent""", twice AS (id * 2));
    CREATE TABLE "a ""parent""" (id PRIMARY KEY, value) WITHOUT ROWID;
    INSERT INTO "a ""parent""" VALUES (1, 0.1), (2, 9e999), (3, x'00ff'), (4, 'a' || char(0) || 'b'), (5, CAST(x'e9' AS TEXT)),
      (6, 'a;' || char(13, 10) || '.quit'), (7, -9223372036854775808), (8, NULL), (9, 5.0), (10, '');
    INSERT INTO child (id, parent) VALUES (7, 1), (9, 2); DELETE FROM child WHERE id = 9;
    CREATE VIRTUAL TABLE search USING fts5(text); INSERT INTO search VALUES ('green tea');
    CREATE VIEW v AS SELECT 1 -- comment
    ; CREATE INDEX i ON child (parent); ANALYZE;
    CREATE TRIGGER r AFTER INSERT ON child BEGIN DELETE FROM child; END;\n`;
  const content = `.mode list
    SELECT id, typeof(value), hex(value) FROM "a ""parent"""; SELECT * FROM child; SELECT * FROM sqlite_sequence;
    SELECT * FROM search('tea'); SELECT * FROM v; SELECT name FROM sqlite_schema WHERE name <> 'sqlite_stat4' ORDER BY 1;
    SELECT * FROM sqlite_stat1 WHERE tbl = 'child'; PRAGMA integrity_check;\n`;
  t.strictSame(await sql(['source'], source), printed(''));
  const file = join(directory, 'dump.sql');
  t.strictSame(await sql(['source', `.output ${file}`, '.dump']), printed(''));
  const wanted = sqlite('source', source + content);
  sqlite('copy', readFileSync(file));
  t.equal(sqlite('copy', content), wanted);
  t.match(await sql(['copy'], readFileSync(file)), { code: 0 });
  t.strictSame(await sql(['copy'], content), printed(wanted));

  const some = (await sql(['source', '.dump SEARCH'])).out;
  t.equal(sqlite('some', `${some} SELECT * FROM search('tea');`), 'green tea\n');
  t.notMatch(some, /child/);
});

t.test('a script means the same as editors and PowerShell save it', async (t) => {
  const script = "-- comment\n.mode list\nSELECT 'café 😀';\nSELECT nope;\n";
  const utf16 = (text) => Buffer.from(text, 'utf16le');
  const variants = {
    BOM: Buffer.from(`\ufeff${script}`),
    CRLF: Buffer.from(script.replaceAll('\n', '\r\n')),
    'UTF-16': utf16(`\ufeff${script}`),
    'UTF-16 without BOM': utf16(script),
    'UTF-16 big-endian': utf16(`\ufeff${script}`).swap16(),
  };
  const wanted = { code: 1, out: 'café 😀\n', err: 'dqlited: line 4: no such column: nope\n' };
  for (const [name, bytes] of Object.entries(variants)) {
    t.strictSame(await sql(['app'], bytes), wanted, name);
    t.strictSame(await sql(['app'], byteByByte(bytes)), wanted, `${name}, byte by byte`);
  }
  t.strictSame(await sql(['app'], script.replaceAll('\n', '\r')), wanted, 'CR');
  t.match(await sql(['app'], utf16('\ufeffSELECT 1').subarray(0, -1)), { code: 2, err: /UTF-16/ });
  t.match(await sql(['app'], gzipSync(script)), { code: 2, err: /gzip/ });
  t.match(await sql(['app'], readFileSync(join(directory, 'app'))), {
    code: 2,
    err: /dqlited import/,
  });
  t.match(await sql(['app'], 'SELECT 1;\nSELECT \0;'), { code: 2, err: /line 2: .*zero byte/ });
});

t.test('bytes that are not UTF-8 are stored as sqlite3 stores them, with a warning', async (t) => {
  const script = Buffer.from(
    "CREATE TABLE t (a);\nINSERT INTO t VALUES ('caf\xe9');\nINSERT INTO t VALUES ('\xe8') RETURNING 1;\n",
    'latin1',
  );
  t.match(await sql(['latin'], script), { code: 0, err: /^warning: line 2 .*not UTF-8[^\n]*\n$/ });
  sqlite('latin', script);
  t.equal(
    await responseTo('latin', 'SELECT hex(a) FROM t'),
    sqlite('latin', 'SELECT hex(a) FROM t').trim(),
  );
});

t.test(
  'a dump with its tables in alphabetical order names foreign keys, and loads as it says',
  async (t) => {
    const dump = `BEGIN;\nCREATE TABLE a (b REFERENCES b);\nINSERT INTO a VALUES (1);
    CREATE TABLE b (id INTEGER PRIMARY KEY);\nINSERT INTO b VALUES (1);\nCOMMIT;`;
    t.match(await sql(['ordered'], dump), {
      code: 1,
      err: /line 3: no such table: main\.b.*foreign_keys ?= ?OFF/,
    });
    t.strictSame(await sql(['ordered'], `PRAGMA foreign_keys=OFF;\n${dump}`), printed(''));
  },
);

t.test('an argument may be a statement of one word, as in the sqlite3 shell', async (t) => {
  const args = ['BEGIN', 'CREATE TABLE t (x)', 'commit', 'BEGIN', 'INSERT INTO t VALUES (1)'];
  args.push('ROLLBACK', 'VACUUM', '.mode list', 'SELECT count(*) FROM t');
  const out = execFileSync('sqlite3', [':memory:', ...args], { encoding: 'utf8' });
  t.match(await sql(['words', ...args]), { code: 0, out: new RegExp(`^${out}$`) });
  t.match(await sql(['words', 'EXPLAIN', 'DROP TABLE t']), { code: 2, err: /in quotes/ });
});

t.test('a script succeeds only when its writes are committed', async (t) => {
  await sql(['ends', 'CREATE TABLE t (a)']);
  for (const open of [
    'BEGIN',
    'SAVEPOINT a',
    'SAVEPOINT a; SAVEPOINT b; RELEASE B',
    'SAVEPOINT a; ROLLBACK TO a',
  ]) {
    t.match(
      await sql(['ends', `${open}; INSERT INTO t VALUES (1)`]),
      { code: 1, err: /COMMIT is missing/ },
      open,
    );
  }
  t.equal(await responseTo('ends', 'SELECT count(*) FROM t'), '0');
  t.strictSame(
    await sql(['ends', 'SAVEPOINT a; SAVEPOINT b; INSERT INTO t VALUES (2); RELEASE "A"']),
    printed(''),
  );
  t.equal(await responseTo('ends', 'SELECT count(*) FROM t'), '1');
});
