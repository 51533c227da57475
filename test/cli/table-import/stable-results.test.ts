// Plan: long, shared-servers

import { writeFileSync } from 'node:fs';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { importerFor } from './importer.ts';

t.setTimeout(600_000);

const { address, exec, load, path, select } = await importerFor(t);
const shown = (rows) =>
  rows.map((row) => row.map((one) => (typeof one === 'string' ? `'${one}'` : `${one}`))).join(' ');
const command = (flags) => ['import', 'app', path, '--table', 't', '-s', address, ...flags];
async function prepare(file, columns) {
  writeFileSync(path, file);
  await exec(`DROP TABLE IF EXISTS t; ${columns ? `CREATE TABLE t (${columns})` : ''}`);
}

/** Each entry has a file, its rows, and optionally a table's columns and flags. */
const files = [
  ['id,name,deleted_at\n1,Ann,\n2,Bob, \n', "1,'Ann',null 2,'Bob',null"],
  ['show,years\nA,1999\nB,2019-\n', "'A','1999' 'B','2019-'"],
  ['n,note\n1,(2)\n2,3.5\n', "1,'(2)' 2,'3.5'"],
  ['"id","name"\n"1","Ann"\n"",""\n , \n', "1,'Ann'", 'id INTEGER PRIMARY KEY, name TEXT'],
  ['"a","b"\n"x",""\n"",""\n"y","z"\n', "'x',null 'y','z'", '', ['--null', '']],
  ['Customer list\nname,city,mail\nAnn,Rome,a\nBob,Oslo,b\n', "'Ann','Rome','a' 'Bob','Oslo','b'"],
  ['Customers;;\nname;city;mail\nAnn;Rome;a\n', "'Ann','Rome','a'"],
  ['Customers\nname\tcity\nAnn\tRome\n', "'Ann','Rome'"],
  ['Report,Sales\nRegion,North\n\nname,units,returns\nAnn,1,2\nBob,2,3\n', "'Ann',1,2 'Bob',2,3"],
  ['Shop,Rome,\nTill,3,\n,,\nname,units,returns\nAnn,1,2\nBob,2,3\n', "'Ann',1,2 'Bob',2,3"],
  ['id,units\n1,12.000\n2,7.000\n', '1,12 2,7', 'id INTEGER, units INTEGER'],
  ['n,ok\n1,\n2,Y\n3,N\n', "1,null 2,'Y' 3,'N'", "n, ok BOOLEAN CHECK (ok IN ('Y', 'N'))"],
  ['{"ok":"t"}', "'t'", "ok BOOL CONSTRAINT flag CHECK (ok GLOB '[tf]')"],
  ['h,n\nd41d8cd9,12\n,345\n', "'d41d8cd9',12 '',345", 'h BLOB, n BLOB'],
];

t.test('ordinary files load without a question', async (t) => {
  for (const [file, rows, columns, flags = []] of files) {
    await prepare(file, columns);
    const { code, err } = await dqlited(command(flags));
    t.equal(code === 0 ? shown(await select('SELECT * FROM t')) : err, rows, file);
  }
});

t.test('conversions are reported, and --no-convert turns them off', async (t) => {
  const stored = async () => (await select('SELECT quote(ok), quote(b) FROM t')).join();
  for (const file of ['ok,b\nt,AP8=\n', '{"ok":"t","b":"AP8="}']) {
    await prepare(file, 'ok BOOLEAN, b BLOB');
    const { err } = await dqlited(command([]));
    t.match(err, /ok is .*converted words .*1 value, first "t".*--no-convert/);
    t.match(err, /b is .*converted base64 .*--no-convert/);
    t.equal(await stored(), "1,X'00FF'");
    await prepare(file, 'ok BOOLEAN, b BLOB');
    await dqlited(command(['--no-convert']));
    t.equal(await stored(), "'t','AP8='");
  }
  t.match(await dqlited(command(['--no-convert', '--blobs', 'hex'])), { code: 2 });
});

t.test('--blobs finds the columns of a new table, or says that it cannot', async (t) => {
  for (const [file, encoding, stored, said] of [
    [
      '{"a":"John","b":"AP8="}\n{"a":"Mary","b":"AQID"}',
      'base64',
      "'John',X'00FF','Mary',X'010203'",
      /in a may be base64/,
    ],
    ['{"a":"Ann","b":"AQID"}', 'base64', "'Ann',X'010203'", /a TEXT, b BLOB/],
    ['a,b\nAnn,00ff\n', 'hex', "'Ann',X'00FF'", /hex in b/],
    ['{"a":"Ann","b":null}', 'base64', "'Ann',NULL", /--blobs had no effect/],
    ['{"a":"John","b":null}', 'base64', undefined, /create the table first/],
    ['{"a":"John","b":"AQID"}', 'base64', undefined, /in a, b may be base64/],
  ] as const) {
    await prepare(file, '');
    const { code, err } = await dqlited(command(['--blobs', encoding]));
    const rows = code === 0 ? await select('SELECT quote(a), quote(b) FROM t') : undefined;
    t.equal(rows?.join(), stored, file);
    t.match(err, said);
  }
});

t.test('only the column whose constraint rejects converted values stays as written', async (t) => {
  const into = (file, columns) => load(file, {}, `CREATE TABLE t (${columns})`);
  t.match(await into('a,b\nY,Y\n', "a BOOL CHECK (a IN ('Y', 'N')), b BOOL"), {
    rows: [['Y', 1n]],
    said: /a was stored as written/,
  });
  t.match((await into('a,b\nY,Y\n', 'a BOOL, b BOOL, CHECK (NOT (a AND b))')).error, /CHECK/);
  t.match((await into('a\nY\nyes\n', 'a BOOL UNIQUE')).error, /line 3: UNIQUE/);
  t.match((await into('a\nY\nno\n', "a BOOL CHECK (a IN ('Y', 'N'))")).error, /line 3: CHECK/);
});
