// Plan: long, shared-servers

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { importTable } from '../../src/cli/table-import/import-table.ts';
import { sampleRows } from '../../src/cli/table-import/table.ts';
import { DatabaseConnection } from '../../src/client/database-connection.ts';
import { Connection } from '../../src/wire/connection.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { mutated } from '../support/mutations.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { savedForms } from '../support/saved-files.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { sharedDaemon } from '../support/shared-servers.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const daemon = await sharedDaemon();
const servers = ['-s', daemon.address];
let files = 0;

function fileWith(content: string | Buffer): string {
  const path = join(directory, `file-${++files}`);
  writeFileSync(path, content);
  return path;
}

/** Dumps a database, runs statements on the dump with native SQLite, and returns the output. */
async function judged(database: string, ...statements: string[]): Promise<string> {
  const path = join(directory, 'dump');
  const { code } = await dqlited(['dump', database, path, ...servers]);
  return code === 0 ? sqlite(path, ...statements).trim() : 'no database';
}

/**
 * Imports a file into table `t` of a new database that is initialized with `schema`. In the result,
 * `rows` has one line of SQL values per row.
 */
async function load(content: string | Buffer, flags: string[] = [], schema = '') {
  const path = fileWith(content);
  const database = `database-${files}`;
  if (schema !== '') await dqlited(['sql', database, schema, ...servers]);
  const response = await dqlited(['import', database, path, '--table', 't', ...flags, ...servers]);
  const rows = await judged(database, '.mode quote', '.headers on', 'SELECT * FROM t');
  return { ...response, database, rows };
}

const clean =
  'id,name,zip,price\n1,"Müller, ""Jo""",01067,1234.5\n2,€ – Café,80331,\n3,,00501,-0.25\n';
const cleanRows = `'id','name','zip','price'\n1,'Müller, "Jo"','01067',1234.5\n2,'€ – Café','80331',NULL\n3,'','00501',-0.25`;
const german =
  'id;name;zip;price\r\n1;"Müller, ""Jo""";01067;1.234,50\r\n2;€ – Café;80331;\r\n3;;00501;-0,25\r\n';
const inWindows = (text: string) =>
  Buffer.from(text.replace('€', '\x80').replace('–', '\x96'), 'latin1');
const numbered = (count: number, line: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => `${line(i + 1)}\n`).join('');

t.test(
  'the built program loads a gzipped file from stdin, and says what it has found',
  async (t) => {
    const input = gzipSync(inWindows(`Prices\r\n\r\n${german}`));
    const response = await builtDqlited(
      ['import', 'piped', '-', '--table', 'my "t"', '--encoding', 'latin1', ...servers],
      {
        input,
      },
    );
    t.strictSame(response, {
      code: 0,
      out: '',
      err: `stdin: gzip, windows-1252, cells separated by semicolons, decimal commas, header in line 3
created my "t" (id INTEGER, name TEXT, zip TEXT, price REAL)
skipped lines 1-2 (title)
  1: Prices
6 lines: 1 in the header, 3 in 3 rows, 2 skipped
loaded 3 rows into my "t"\n`,
    });
    t.equal(
      await judged('piped', '.mode quote', '.headers on', 'SELECT * FROM [my "t"]'),
      cleanRows,
    );
    const typed = await builtDqlited(['import', 'piped', '-', '--table', 'n', ...servers], {
      input: 'id,n\n1,−1’200.5\n2,3\nTotal,4\n',
    });
    t.match(
      typed.err,
      /n REAL.*id has mostly numbers, and is TEXT because of "Total".*last row begins with "Total"/s,
    );
    t.equal(await judged('piped', 'SELECT min(n) FROM n'), '-1200.5');
    const json = await builtDqlited(['import', 'piped', '-', '--table', 'j', ...servers], {
      input: '{"a":1}',
    });
    t.match(json, { code: 0, err: /loaded 1 row into j/ });
  },
);

t.test('files as spreadsheets and editors save them give the rows of the clean file', async (t) => {
  const forms = {
    'semicolons and decimal commas': german,
    tabs: german.replaceAll(';', '\t'),
    'line ends of old Macs': clean.replaceAll('\n', '\r'),
    'mixed line ends': clean.replace('\n', '\r\n'),
    'a title': `Prices, as of May\n\n${clean}`,
    'a padded title': `Prices;;;\r\nAs of:;May;;\r\n;;;\r\n${german}`,
    "Excel's line for the delimiter": `sep=;\r\n${german}`,
    'empty rows': `\n${clean.replace('\n2', '\n\n,,,\n2')},,,\n\n`,
    'unused columns': clean.replaceAll('\n', ',,\n'),
    'a delimiter behind each row': clean.replace(/(?<!price)\n/g, ',\n'),
    'spaces behind the delimiters': german.replaceAll(';', '; '),
    ...savedForms(clean),
    'thousands in quotes': clean.replace('1234.5', '"1,234.50"'),
  };
  for (const [name, content] of Object.entries(forms))
    t.equal((await load(content)).rows, cleanRows, name);
});

t.test('a column gets a type only when that changes none of its values', async (t) => {
  const columns = {
    "'007' '12'": ['007', '12'],
    "'+4930123' '5'": ['+4930123', '5'],
    "'12E3' '5'": ['12E3', '5'],
    '9223372036854775807 -9007199254740993': ['9223372036854775807', '-9007199254740993'],
    "'9223372036854775808' '1'": ['9223372036854775808', '1'],
    "'9007199254740993' '0.5'": ['9007199254740993', '0.5'],
    "'0.12345678901234567890123' '1'": ['0.12345678901234567890123', '1'],
    "'1e+999' '1'": ['1e+999', '1'],
    '5.0 250.0': ['5', '2.5e+2'],
    '1.125 2.25': ['1.125', '2.250'],
    "'192.168.100.200' '10.100.100.100'": ['192.168.100.200', '10.100.100.100'],
  };
  const values = Object.values(columns);
  const lines = [
    values.map((_, i) => `c${i}`),
    ...[0, 1].map((row) => values.map((cells) => cells[row])),
  ];
  const [, first, second] = (await load(lines.join('\n'))).rows
    .split('\n')
    .map((line) => line.split(','));
  t.strictSame(
    first.map((value, i) => `${value} ${second[i]}`),
    Object.keys(columns),
  );
  t.equal((await load('a,,A,a_2\n1,2,3,4\n')).rows, "'a','column_2','A_3','a_2'\n1,2,3,4");
});

t.test('rows far behind the beginning decide, too', async (t) => {
  const start = `a;b;c;d\n${numbered(20_000, (i) => `${i};${i};;x`)}`;
  const { database, err } = await load(inWindows(`${start}007;0,5;3;é\n`), [
    '--encoding',
    'cp1252',
  ]);
  t.match(err, /windows-1252.*decimal commas.*\(a TEXT, b REAL, c INTEGER, d TEXT\)/s);
  t.equal(
    await judged(database, 'SELECT count(*) FROM t', 'SELECT * FROM t LIMIT 1 OFFSET 20000'),
    '20001\n007|0.5|3|é',
  );
  t.match(await load(`${start}1;1,234;;x\n`, [], 'CREATE TABLE t(a, b REAL, c, d)'), {
    code: 2,
    err: /--decimal/,
    rows: /^$/,
  });
  const json = await load(`${numbered(20_000, (i) => `{"a":${i}}`)}{"a":"007","b":1}`);
  t.match(json.rows, /^'a','b'\n1,NULL\n.*\n'007',1$/s);
});

t.test('native SQLite reads the same texts from a file that it has written', async (t) => {
  const random = seededRandom(testSeed);
  const pieces = ['"', ',', ';', '\n', '\r\n', ' ', 'x', 'é', '😀', "'", '\\', '\t', 'long text '];
  const text = () =>
    `x${Array.from({ length: random.int(0, 9) }, () => pieces[random.int(0, pieces.length - 1)]).join('')}`;
  const hex = () => `CAST(x'${Buffer.from(text()).toString('hex')}' AS TEXT)`;
  const count = numberSetting('NATIVE_ROWS', { short: 3000, full: 3000, nightly: 8000 });
  const script = fileWith(
    `CREATE TABLE t(a, b, c); BEGIN; ${numbered(count, (i) => `INSERT INTO t VALUES (${i}, ${hex()}, ${hex()});`)} COMMIT;`,
  );
  const native = join(directory, 'native');
  const csv = sqlite(native, `.read ${script}`, '.mode csv', '.headers on', 'SELECT * FROM t');
  const json = sqlite(native, '.mode json', 'SELECT * FROM t');
  const expected = sqlite(native, '.mode quote', '.headers on', 'SELECT * FROM t').trim();
  for (const content of [csv, json]) t.ok((await load(content)).rows === expected);
});

t.test('an ambiguous file asks for a flag, and flags overrule what is detected', async (t) => {
  const cases = [
    ['a;b\nx;1.500\n', /"1.500".*--decimal/, ['--decimal', ','], "'x',1500"],
    ['a,b\nx,"1,500"\n', /"1,500".*--decimal/, ['--decimal', ','], "'x',1.5"],
    ['a;b\n1.5;2,5\n', /--decimal/, ['--decimal', ','], "'1.5',2.5"],
    ['a,b;c\nx,y;z\n', /commas or by semicolons.*--delimiter/, ['--delimiter', ';'], "'x,y','z'"],
    ['x,1\ny,2\n', /line 1.*--no-header/, ['--no-header'], "'x',1\n'y',2"],
    [
      'Who,,What\nid,name,n\n1,x,2\n3,y,4\n',
      /--skip 0 or --skip 1/,
      ['--skip', '1'],
      "1,'x',2\n3,'y',4",
    ],
    ['x,2020\ny,2\n', /--header/, ['--header'], "'y',2"],
    [
      Buffer.from('a\n\xcf\xf0\xe8\xe2\xe5\xf2\n', 'latin1'),
      /line 2.*--encoding/,
      ['--encoding', 'windows-1251'],
      "'Привет'",
    ],
    [
      Buffer.from('a\nx\n\xa3\xf3d\x9f\n', 'latin1'),
      /line 3.*--encoding/,
      ['--encoding', 'windows-1250'],
      "'x'\n'Łódź'",
    ],
    ['{"data":[{"a":1}]}', /rows may be in "data"/, ['--format', 'JSONL'], `'[{"a":1}]'`],
    ['a,b\nc,d\ne,f,g\nh,i,j\nk,l,m\n', /line 3/, ['--skip', '2'], "'h','i','j'\n'k','l','m'"],
  ] as const;
  for (const [content, question, flags, rows] of cases) {
    t.match(await load(content), { err: question, rows: 'no database' });
    t.equal((await load(content, [...flags])).rows.replace(/.*\n/, ''), rows);
  }
  t.equal(
    (await load('a\tb\nNA\t1\n2\tNA\n', ['--null', 'NA', '--delimiter', '\\t'])).rows,
    "'a','b'\nNULL,1\n2,NULL",
  );
});

t.test(
  'an existing table takes its columns by their names, and keeps its types and defaults',
  async (t) => {
    const schema =
      "CREATE TABLE t(id INTEGER PRIMARY KEY, code TEXT, n REAL, day DATE, state DEFAULT 'new')";
    const header = "'id','code','n','day','state'\n";
    t.equal(
      (await load('Day; N ;CODE\n2026-01-02;2,5;1,50\n;;7\n', [], schema)).rows,
      `${header}1,'1,50',2.5,'2026-01-02','new'\n2,'7',NULL,NULL,'new'`,
    );
    t.equal(
      (await load('{"id":5}\n{"state":null}\n{"STATE":"old"}\n{}', [], schema)).rows,
      `${header}5,NULL,NULL,NULL,'new'\n6,NULL,NULL,NULL,NULL\n7,NULL,NULL,NULL,'old'\n8,NULL,NULL,NULL,'new'`,
    );
    t.equal(
      (await load('007,a,1,,b\n', ['--no-header'], schema)).rows,
      `${header}7,'a',1.0,NULL,'b'`,
    );
    t.match(await load('id,colour\n1,red\n', [], schema), {
      code: 2,
      err: /line 1: t has no column "colour", only id, code/,
    });
    t.match(await load('a\n1\n1\n', [], 'CREATE TABLE t(a UNIQUE ON CONFLICT IGNORE)'), {
      code: 0,
      err: /loaded 1 row into t; .* another 1 row/,
    });
  },
);

t.test('an import needs at most ten times its longest row, above its usual memory', async (t) => {
  // Unlike maxRSS, VmHWM does not start at the size of the parent process.
  const preload = fileWith(
    "process.on('exit', () => console.log(require('fs').readFileSync('/proc/self/status', 'utf8')))",
  );
  const peakBytes = async (content: string, flags: string[] = []): Promise<number> => {
    const command = ['import', `long-${files}`, fileWith(content), '--table', 't', ...flags];
    const args = ['--require', preload, program, ...command, ...servers];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    return Number(/^VmHWM:\s*(\d+) kB/m.exec(stdout)?.[1]) * 1024;
  };
  const usualBytes = await peakBytes(`id,body\n${numbered(20_000, (i) => `${i},row ${i}`)}`);
  const long = (piece: string): string => piece.repeat(12e6 / Buffer.byteLength(piece));
  const cases: [name: string, content: () => string, flags?: string[]][] = [
    ['a string in JSON Lines', () => `{"id":1,"body":"\\u20ac${long('x')}"}\n`],
    ['nested objects in JSON', () => `[{"body":[${long('{}, ')}{}]}]`],
    ['doubled quotes in CSV', () => `id,body\n1,"€${long('a""')}"\n`],
    ['line breaks in CSV', () => `id,body\n1,"${long('a,\n')}"\n`],
    ['escapes in a nested string', () => `[{"body":["€${long('abc\\n')}"]}]`],
    ['base64 in JSON Lines', () => `{"body":"${long('AAAA')}AA=="}\n`, ['--blobs', 'base64']],
    ['a blob in CSV', () => `id,body\n1,x'${long('ab')}'\n`, ['--null', '']],
    ['several rows of CSV', () => `id,body\n${`1,é${long('x')}\n`.repeat(4)}`],
  ];
  const count = numberSetting('LONG_ROWS', { short: 4, full: 4, nightly: cases.length });
  for (const [name, content, flags] of cases.slice(0, count)) {
    const extraBytes = (await peakBytes(content(), flags)) - usualBytes;
    t.ok(extraBytes < 10 * 12e6, `${name}: ${Math.round(extraBytes / 1e6)} MB`);
  }
});

t.test('values of JSON arrive as they are written', async (t) => {
  const objects = [
    '{"big": 9007199254740993, "real": 5.0, "mixed": 1, "yes": true, "deep": {"n": [1.50, 12345678901234567890]}, "__proto__": "p"}',
    '{"big": -1,\n "mixed": "1", "yes": false, "deep": null, "late": "}\\"{"}',
  ];
  const rows = `'big','real','mixed','yes','deep','__proto__','late'\n9007199254740993,5.0,1,1,'{"n":[1.50,12345678901234567890]}','p',NULL\n-1,NULL,'1',0,NULL,NULL,'}"{'`;
  for (const text of [`[${objects}]`, objects.join('\r\n\r\n')])
    t.equal((await load(text)).rows, rows);
  t.equal((await load(savedForms(`[${objects}]`)['UTF-16 of PowerShell'])).rows, rows);
});

t.test('a bad row is named by its line, and nothing is loaded', async (t) => {
  // These rows outlast the sample, and fill several batches.
  const [count, v] = [2 * sampleRows, 'x'.repeat(150)];
  const start = `Title\n\nid,v\n0,"two\nlines"\n\n${numbered(count, (i) => `${i},${v}`)}`;
  const end = numbered(2000, (i) => `${-i},x`);
  const json = numbered(count + 6, (i) => `{"id":${i},"v":"${v}"}`);
  const bad = [
    [`${start}77,x\n${end}`, 'UNIQUE constraint failed: t.id'],
    [`${json}{"id":}\n`, 'invalid JSON'],
    [`${start}1,2,3\n${end}`, '3 cells instead of 2'],
    [`${start}40000\n${end}`, '1 cell instead of 2'],
    [`${start}40000,"open\n${end}`, 'a quote is never closed'],
    [`${start}40000,"a"b"\n${end}`, 'a cell continues after its closing quote'],
    [`${start}many,x\n${end}`, '"many" is not a number'],
    [`${start}40000,never\n${end}`, 'not this one'],
    [
      Buffer.concat([Buffer.from(start.replace('two', 'é')), inWindows('40000,é\n')]),
      'the text is not in utf-8',
    ],
    [`${json}{"id":1\n`, 'an object is never closed'],
    [`${json}[1]\n`, '"[1]" where "{" must come'],
    [`${json}{"id":5,"v":""}\n`, 'UNIQUE constraint failed'],
  ] as const;
  const schema = `CREATE TABLE t(id INTEGER UNIQUE, v); INSERT INTO t VALUES (NULL, 'old');
    CREATE TRIGGER r BEFORE INSERT ON t WHEN new.v = 'never' BEGIN SELECT RAISE(ROLLBACK, 'not this one'); END`;
  for (const [content, cause] of bad) {
    const { code, err, rows } = await load(content, [], schema);
    t.match(err, `line ${count + 7}: ${cause}`);
    t.strictSame([code, rows], [1, "'id','v'\nNULL,'old'"]);
  }
  t.match(await load(gzipSync(start).subarray(0, -20)), {
    code: 1,
    err: /damaged gzip/,
    rows: 'no database',
  });
  t.match(await load('[{"a":1},'), { code: 1, err: /ends before the "]"/, rows: 'no database' });
  t.match(await load('PK\x03\x04rest'), { code: 2, err: /save the sheet as CSV/ });
  t.match(await load(''), { code: 2, err: /has no rows/ });
  t.match(await dqlited(['import', 'x', fileWith(clean), ...servers]), {
    code: 2,
    err: /dqlited import --table NAME/,
  });
  t.match(await dqlited(['import', 'x', fileWith(clean), '--skip', '1', ...servers]), {
    code: 2,
    err: /--skip needs --table/,
  });
});

t.test('a load that has moved to an SQL thread counts its rows and names a bad line', async (t) => {
  const file = `id,v\n${numbered(8000, (i) => `${i === 7777 ? 5 : i},${'x'.repeat(200)}`)}`;
  const schema = (conflict: string) =>
    `CREATE TABLE t(id INTEGER UNIQUE ON CONFLICT ${conflict}, v)`;
  const importWith = async (conflict: string) => {
    await dqlited(['sql', conflict, schema(conflict), ...servers]);
    const { err } = await dqlited(['import', conflict, fileWith(file), '--table', 't', ...servers]);
    return { err, count: await judged(conflict, 'SELECT count(*) FROM t') };
  };
  t.match(await importWith('IGNORE'), {
    err: /loaded 7999 rows.* another 1 row/,
    count: /^7999$/,
  });
  for (const conflict of ['ABORT', 'ROLLBACK'])
    t.match(await importWith(conflict), {
      err: /line 7778: UNIQUE .*\("id" is 5\)/,
      count: /^0$/,
    });
});

t.test('a lost connection loads no row twice', async (t) => {
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  const args = [
    'import',
    'cut',
    fileWith(`a\n${numbered(30_000, String)}`),
    '--table',
    't',
    '-s',
    proxy.addresses.join(),
  ];
  proxy.arm({ afterBytes: 100_000, cuts: true });
  t.match(await dqlited(args), {
    code: 0,
    err: /interrupted \(.+\); nothing was loaded, starting over/,
  });
  proxy.arm({ atText: 'COMMIT', losesAnswer: true });
  t.match(await dqlited(args), { code: 1, err: /either all rows or none/ });
  t.equal(await judged('cut', 'SELECT count(*) FROM t'), '60000');
});

t.test('inside of a transaction a failure undoes only the import', async (t) => {
  const connection = await DatabaseConnection.open(await Connection.open(daemon.address), 'open');
  t.teardown(() => connection.close());
  const terminal = {
    in: Readable.from([]),
    out: new PassThrough(),
    err: new PassThrough(),
    environment: {},
  };
  const add = (text: string) =>
    importTable(terminal, fileWith(text), { table: 't' }, connection, undefined);
  await connection.exec('BEGIN; CREATE TABLE t(a UNIQUE); INSERT INTO t VALUES (1)', []);
  await t.rejects(add('a\n2\n1\n'), /line 3: UNIQUE/);
  await add('a\n3\n');
  await connection.exec('COMMIT', []);
  t.equal(await judged('open', 'SELECT group_concat(a) FROM t'), '1,3');
});

t.test('no damaged file shows a bug', async (t) => {
  const seed = testSeed;
  const random = seededRandom(seed);
  const samples = [
    clean,
    `Title\n\n${german}`,
    '[{"a":1,"b":{"c":["\\u00e9"]}},\n{"a":2.5e3}]',
    '{"a":"x"}\n{"b":null}\n',
  ];
  for (let i = numberSetting('FILES', { short: 20, full: 20, nightly: 400 }); i > 0; i--) {
    const content = mutated(random, Buffer.from(samples[i % samples.length]));
    const { code, err } = await dqlited([
      'import',
      'fuzz',
      fileWith(content),
      '--table',
      `t${i}`,
      ...servers,
    ]);
    if (code !== 0 && !/^dqlited: .*file-\d/m.test(err))
      t.fail(`TEST_SEED=${seed}: ${JSON.stringify(String(content))}: ${err}`);
  }
  t.equal(await judged('fuzz', 'PRAGMA integrity_check'), 'ok');
});
