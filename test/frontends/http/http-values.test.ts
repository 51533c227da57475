// Plan: both-nodes, shared-servers

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { ask, execute, LibsqlStream } from '../../support/libsql.ts';
import { savedForms } from '../../support/saved-files.ts';
import { sharedDaemon } from '../../support/shared-servers.ts';

const daemon = await sharedDaemon();
const directory = await temporaryDirectory(t);
const url = `http://${daemon.address}/app`;
const json = { 'content-type': 'application/json' };

const lastLine = async (sql, headers) =>
  (await ask(`${url}?format=csv`, sql, headers)).body.trim().split('\n').at(-1);
const refusal = async (sql, headers, to = url) => {
  const { status, body } = await ask(to, sql, headers);
  return { status, ...JSON.parse(body) };
};

t.test('numbers in JSON arrive as they were written', async (t) => {
  const numbers = {
    '9007199254740993': 'integer 9007199254740993',
    '-9223372036854775808': 'integer -9223372036854775808',
    5: 'integer 5',
    '5.0': 'real 5.0',
    '1e3': 'real 1000.0',
    '100000000000000000000': 'real 1.0e+20',
  };
  const asked = (args) => `{"sql": "SELECT typeof(:a) || ' ' || :a", "args": ${args}}`;
  for (const [number, expected] of Object.entries(numbers)) {
    t.equal(await lastLine(asked(`[${number}]`), json), expected);
    t.equal(
      await lastLine(asked(`{"a": ${number}}`).padEnd(100_000)),
      expected,
      'long, and without its type',
    );
  }
  t.match(await refusal(asked('[9223372036854775808]')), {
    status: 400,
    message: /not a 64-bit integer/,
  });
  const pipeline = (value) =>
    `{"requests": [{"type": "execute", "stmt": {"sql": "SELECT ?", "args": [${value}]}}]}`;
  const respond = async (value) => (await ask(`${url}/v2/pipeline`, pipeline(value))).body;
  t.match(
    await respond('{"type": "integer", "value": 9007199254740993}'),
    '"value":"9007199254740993"',
  );
  t.match(await respond('{"type": "float", "value": 5.0}'), '{"type":"float","value":5}');
  t.match(await respond('{"type": "blob", "base64": "hello, world"}'), 'is not valid base64');
});

t.test('a value that cannot arrive as it is gets a message with the cause', async (t) => {
  const latin1 = (text) => Buffer.from(text, 'latin1');
  const refused = [
    [
      '{"sql": "SELECT ?", "args": [{"base64": "data:image/png;base64,AP8="}]}',
      /is not valid base64/,
    ],
    ['{"sql": "SELECT ?", "args": ["\\ud83d"]}', /half of a surrogate pair/],
    ['{"sql": "SELECT 1\\u0000 WHERE 0"}', /SQLite would stop/],
    [
      '{"sql": "SELECT 1",\n}',
      /not valid JSON: a name in double quotes is missing, in line 2 at column 1/,
    ],
    [latin1('{\n"sql": "SELECT ?", "args": ["für"]}'), /line 2 has bytes that are not valid UTF-8/],
    [latin1("SELECT 1; -- für\n\nSELECT 'für'"), /line 3 has bytes that are not valid UTF-8/],
    ['SELECT 1\n\0 WHERE 0', /line 2 has a zero byte/],
    [gzipSync('SELECT 1'), /compressed with gzip/, { 'content-encoding': 'gzip' }],
    ['SELECT 1', /charset EBCDIC/, { 'content-type': 'text/plain; charset=ebcdic' }],
    ['--x', /--data-binary/, { 'content-type': 'multipart/form-data; boundary=x' }],
    [Buffer.from('\ufeffSELECT 1', 'utf16le').subarray(0, -1), /not valid UTF-16/],
  ];
  for (const [body, message, headers] of refused) {
    t.match(await refusal(body, headers), { status: /^4/, message });
  }
  t.match(await refusal('SELECT ?', {}, `${url}?arg=f%FCr`), { message: /not valid UTF-8/ });
  t.equal(await lastLine(latin1('SELECT 7 -- für\n')), '7', 'a comment may have any bytes');
});

t.test('a body gives the same result in every encoding', async (t) => {
  const sql = "-- Bücher\nSELECT\n  'für 5 €'\n";
  for (const text of [sql, `${JSON.stringify({ sql }, null, 1)}\n`]) {
    for (const [form, bytes] of Object.entries(savedForms(text))) {
      t.equal(await lastLine(bytes), 'für 5 €', form);
    }
  }
  const windows = Buffer.from(sql.replace('€', '\x80'), 'latin1');
  t.equal(
    await lastLine(windows, { 'content-type': 'text/plain; Charset="Windows-1252"' }),
    'für 5 €',
  );
});

t.test('a comment never swallows the lines that curl -d has joined', async (t) => {
  const file = join(directory, 'script.sql');
  const curl = async (flag, sql, ...more) => {
    await writeFile(file, sql);
    return (await promisify(execFile)('curl', ['-s', flag, `@${file}`, ...more, url])).stdout;
  };
  await ask(url, 'CREATE TABLE t (id); INSERT INTO t VALUES (1), (2), (3)');
  const scripts = [
    'DELETE FROM t -- only the test row\nWHERE id = 1;\n',
    'delete from t where id > 0 -- old ones\r\nand id is 1',
    'UPDATE t SET id = 0 -- one\n  WHERE id = 1',
    'INSERT INTO t VALUES (4) -- first\n, (5)',
    'INSERT INTO t VALUES (4); -- next\nINSERT INTO t VALUES (5)',
    'select * from t -- few\nlimit 1',
    '-- a title\nvacuum',
    'DELETE FROM t -- only the inactive ones \nwhere not id;\n',
    'DELETE FROM t; -- done',
  ];
  for (const sql of scripts) t.match(await curl('-d', sql), /no line breaks.*--data-binary/, sql);
  for (const header of [
    'content-type: text/plain',
    'content-type: application/sql',
    'user-agent: a',
  ])
    t.match(await curl('-d', scripts[0], '-H', header), 'LINE_ENDS_LOST', header);
  t.match(await curl('-d', '{"sql": "SELECT 1 AS a -- one"}'), '{"a": 1}');
  t.match(await curl('-d', 'DELETE FROM t\nWHERE id = 1'), /syntax error; .*--data-binary/);
  t.equal(await lastLine('SELECT group_concat(id, 0) FROM t'), '10203');
  t.match(await curl('--data-binary', scripts[0]), '"rowsAffected": 1');
  t.match(await curl('-d', "SELECT '--;' a /* -- */"), '{"a": "--;"}');
  t.match(await curl('--data-binary', 'DELETE FROM t WHERE id = 2 -- done\n'), '"rowsAffected": 1');
});

t.test('a program may end a line of SQL in a comment that mentions SQL', async (t) => {
  await ask(url, 'CREATE TABLE tasks (done)');
  for (const sql of ['SELECT * FROM tasks', 'DELETE FROM tasks', 'UPDATE tasks SET done = 1;']) {
    for (const comment of ['rows where done = 0', 'no WHERE needed', 'was:  SELECT 1; COMMIT;']) {
      t.match(await ask(url, `${sql} -- ${comment}`), { status: 200 }, `${sql} -- ${comment}`);
    }
  }
});

t.test('only INSERT, UPDATE and DELETE count rows', async (t) => {
  const statements = {
    'CREATE VIRTUAL TABLE words USING fts5(a)': 0,
    BEGIN: 0,
    "WITH w(a) AS (VALUES ('x'), ('y')) INSERT INTO words SELECT a FROM w": 2,
    COMMIT: 0,
    "; /* first */ UPDATE words SET a = 'z' WHERE rowid = 1": 1,
    'DROP TABLE words': 0,
  };
  const requests = Object.keys(statements).map((sql) => execute(sql));
  const { body } = await ask(`${url}/v3/pipeline`, JSON.stringify({ requests }), json);
  t.strictSame(
    JSON.parse(body).results.map(({ response }) => response.result.rows_written),
    Object.values(statements),
  );
});

t.test('of concurrent drops one succeeds, and no database is left', async (t) => {
  const place = `http://${daemon.address}/v1/namespaces/dropped`;
  await fetch(`${place}/create`, { method: 'POST' });
  const responses = await Promise.all([1, 2, 3, 4].map(() => fetch(place, { method: 'DELETE' })));
  t.strictSame(responses.map(({ status }) => status).sort(), [200, 404, 404, 404]);
  t.equal((await fetch(`${place}/settings`)).status, 404);
});

t.test('an error has its place in the whole script', async (t) => {
  const before = "SELECT 'ü😀';\n\n-- a\nSELECT 1; ";
  t.match(await refusal(`${before}SELECT nope`), {
    index: 2,
    line: 4,
    column: 18,
    position: before.length + 7,
  });
  t.match(await refusal(`${before}SELECT\n  nope`), { line: 5, column: 3 });
  t.match(await refusal(`${before}\nSELECT abs(-9223372036854775808)`), {
    message: 'integer overflow',
    line: 5,
  });
  t.match(await refusal('["SELECT 1", "SELECT\\n nope"]'), { index: 1, line: 2, column: 2 });
});

t.test(
  'a dump with its tables in alphabetical order loads, or hears of foreign keys',
  async (t) => {
    const dump = `BEGIN TRANSACTION;
CREATE TABLE books (writer REFERENCES writers);
INSERT INTO books VALUES (1);
CREATE TABLE writers (id INTEGER PRIMARY KEY);
INSERT INTO writers VALUES (1);
COMMIT;`;
    t.match(await refusal(dump), {
      line: 3,
      message: /foreign keys are on: .*PRAGMA foreign_keys=OFF/,
    });
    t.equal((await ask(url, `PRAGMA foreign_keys=OFF;\n${dump}`)).status, 200);
    t.equal(await lastLine('SELECT count(*) FROM books'), '1');
  },
);

t.test('the header Accept is read by its weights and its order', async (t) => {
  const types = {
    'application/json, text/plain, */*': 'application/json',
    'text/plain, application/json': 'text/plain',
    'text/csv;q=0.5, application/json;q=0.9': 'application/json',
    'application/json; q=0.1, Text/CSV': 'text/csv',
    '*/*, text/plain': 'text/plain',
    'application/json;q=0, text/csv;q=0, */*': 'text/plain',
    'text/html, */*;q=0.8': 'application/json',
    'image/png': 'application/json',
  };
  for (const [accept, type] of Object.entries(types)) {
    const { headers } = await fetch(url, { method: 'POST', body: 'SELECT 1', headers: { accept } });
    t.equal(headers.get('content-type').split(';')[0], type, accept);
  }
});

t.test('several results are one response in each format', async (t) => {
  const sql = "SELECT 1 id, 2 id; SELECT '=1 ' a UNION ALL SELECT NULL";
  const respond = async (format) => (await ask(`${url}?format=${format}`, sql)).body;
  t.strictSame(JSON.parse(await respond('json')), [
    [{ 'id:1': 1, id: 2 }],
    [{ a: '=1 ' }, { a: null }],
  ]);
  t.strictSame(JSON.parse(await respond('arrays')), [
    { columns: ['id', 'id'], rows: [[1, 2]] },
    { columns: ['a'], rows: [['=1 '], [null]] },
  ]);
  t.equal(await respond('csv'), 'id,id\n1,2\n\na\n=1 \n\n');
  t.equal(await respond('spreadsheet'), '\ufeffid,id\n1,2\n\na\n"\'=1 "\n\n');
});

t.test('a long cell leaves whole through every route', async (t) => {
  const prose = 'Die "Bücher" liegen auf dem Tisch 😀. '.repeat(6000);
  const sql = `SELECT replace(hex(zeroblob(3000)), '0', '${prose.slice(0, prose.length / 6000)}') a`;
  t.ok((await ask(`${url}?format=table`, sql)).body.endsWith(`\n${prose}\n`), 'table');
  const [[one], [other]] = JSON.parse((await ask(url, `${sql}; ${sql}`)).body);
  t.ok(one.a === prose && other.a === prose, 'script');
  const [{ result }] = await new LibsqlStream(url).send(
    execute('SELECT ?1, CAST(?1 AS BLOB), ?2, ?3, ?4, ?1 || ?1', prose, '', `\0${prose}`, 7),
  );
  const [[{ value }, { base64 }, ...others]] = result.rows;
  t.ok(
    isDeepStrictEqual(
      others.map((one) => one.value),
      ['', `\0${prose}`, '7', prose + prose],
    ),
  );
  t.ok(value === prose && String(Buffer.from(base64, 'base64')) === prose, 'pipeline');
  const cursor = await ask(
    `${url}/v3/cursor`,
    JSON.stringify({ batch: { steps: [{ stmt: { sql } }] } }),
  );
  t.ok(JSON.parse(cursor.body.split('\n')[2]).row[0].value === prose, 'cursor');
});
