// Plan: long, shared-servers

import t from 'tap';
import { comparedFractions } from '../../../src/cli/table-import/equal-fractions.ts';
import { sampleRows } from '../../../src/cli/table-import/table.ts';
import { dqlited } from '../../support/command-line.ts';
import { isNightly } from '../../support/settings.ts';
import { importerFor } from './importer.ts';

t.setTimeout(300_000);

const { address, exec, load, path, select } = await importerFor(t);
const numbered = (count, line) =>
  Array.from({ length: count }, (_, i) => `${line(i + 1)}\n`).join('');
/** The sample ends with a chunk of the file, so wide rows leave it sooner than narrow ones. */
const [beyondSample, filler] = [2 * sampleRows, 'x'.repeat(60)];
const twoColumns = (cells) => `v\tw\n${cells.map((cell) => `${cell}\t${filler}\n`).join('')}`;
const rowsOf = async (...args) => {
  const { error, rows } = await load(...args);
  return error ?? rows.map((row) => row.join('|')).join(' / ');
};

t.test('a remark beside a row does not turn the rows above it into a title', async (t) => {
  const people =
    'name,city,\nAda,Oslo,\nBo,Rome,\nCy,Bern,\n,,\nDi,Graz,\nEd,Linz,call back\nFlo,Kiel,\n';
  t.match(await load(people), {
    names: ['name', 'city', 'column_3'],
    said: /skipped line 5 \(empty\)\n8 lines: 1 in the header, 6 in 6 rows, 1 skipped\nloaded 6 rows/,
  });
  t.match(
    await rowsOf('name,city,\nAda,Oslo,\n,,\nEd,Linz,call\nFlo,Kiel,write\n'),
    /--skip 0 or --skip 3/,
  );
  t.match(await rowsOf('name,\nAda,\nBo,\nEd,call back\nFlo,\n'), /--skip 0 or --skip 3/);
  t.match(await rowsOf('a,b\n1,2\n3,4\n\nx,y,z\n5,6,7\n'), /--skip 0 or --skip 4/);
  t.match(await rowsOf('Konto;Giro\n\nTag;Betrag\n01.01.2026;5\n'), /--skip 0 or --skip 2/);
  t.match(await rowsOf('2026-01-01,tea\n2026-01-02,milk\n'), /--no-header/);
  t.equal(await rowsOf('note\nx\ny\nz\na;b\nc;d\n'), 'x / y / z / a;b / c;d');
});

t.test(
  'a bank statement loads without flags, and each of its lines is accounted for',
  async (t) => {
    const table = `Tag;Text;Betrag\n${numbered(7, (i) => `0${i}.01.2026;Kauf;-8,50`)}`;
    t.match(await load(`Konto Giro\n\n${table}\nKontostand:;1.300,00 EUR\n`), {
      said: /Betrag REAL.*lines 1-2 \(title\).*line 11 \(empty\).*line 12 \(footer\)\n {2}12: Kontostand:;1.300,00 EUR\n12 lines: 1 in the header, 7 in 7 rows, 4 skipped/s,
    });
    for (const title of [
      numbered(300, (i) => `Zeile ${i};Wert, ${i}`),
      '"Giro" Konto\nIBAN;DE12\n',
    ]) {
      t.match(await load(`${title}${table}Kontostand:;1.300,00 EUR`), { said: /loaded 7 rows/ });
    }
  },
);

t.test('a last line that could be a row is not skipped without a flag', async (t) => {
  const table = 'id,name,n\n1,a,2\n2,b,3\n';
  t.match(await rowsOf(`${table}3,c`), /line 4: 2 cells instead of 3.*--skip-footer 1/);
  t.match(await rowsOf(`${table}\n3,c\n`), /line 5: 2 cells.*--skip-footer 1/);
  t.match(await rowsOf(`${table}\nTotal,,5\n\n`), /--skip-footer 2 or --skip-footer 0/);
  t.match(await load(`${table}\nTotal,,5\n\n`, { skipFooter: 2 }), {
    said: /lines 5-6 \(--skip-footer\).*loaded 2 rows/s,
  });
  t.equal(await rowsOf(`${table}\nTotal,,5\n`, { skipFooter: 0 }), '1|a|2 / 2|b|3 / Total||5');
  t.match(await load(`${table}Total,,5\n`), {
    said: /--skip-footer 1 leaves it out.*loaded 3 rows/s,
  });
});

t.test('the whole file shows whether the quotes of a TSV file are characters', async (t) => {
  const head = 'id\ttitle\tyear\n';
  t.equal(
    await rowsOf(`${head}1\t"Unfinished\t1983\n2\tSingle 12"\t1991\n`),
    '1|"Unfinished|1983 / 2|Single 12"|1991',
  );
  t.equal(await rowsOf(`${head}1\t"Blue" and others\t1983\n`), '1|"Blue" and others|1983');
  t.equal(await rowsOf(`${head}1\t"two\nlines, ""so"""\t1983\n`), '1|two\nlines, "so"|1983');
  t.match(await rowsOf('a\tb\nx\t"y\nz\tw"\n'), /--quote '"' or --quote none/);
  const doubled = 'id\tnote\n1\t"Order:\n2\tapples"\n7\t"say ""hi"""\n';
  t.match(await rowsOf(doubled), /--quote '"' or --quote none/);
  const late = await load(
    `${head}0\t"Blue"\t1\n${numbered(9000, (i) => `${i}\tPlain\t1990`)}1\t"Open\t2\n`,
  );
  t.strictSame([late.rows[0][1], late.rows.length], ['"Blue"', 9002]);
  t.equal(await rowsOf("a,b\n'x,y','it''s'\n", { quote: "'" }), "x,y|it's");
});

t.test('quoted cells keep their line ends, also after a space', async (t) => {
  t.equal(
    await rowsOf('id,state\r\n1,done\r\n2,"done\r"\r\n3,done\r\n'),
    '1|done / 2|done\r / 3|done',
  );
  t.equal(await rowsOf('id, note, n\n1, "a, b\nc", 2\n'), '1|a, b\nc|2');
  t.equal(await rowsOf('id, note\n1, a\n', { spaced: false }), '1| a');
  t.equal(await rowsOf('id,note\r1,"a\nb\nc"\r2,d\r'), '1|a\nb\nc / 2|d');
});

t.test('only a flag or its own column makes a mark a thousands separator', async (t) => {
  const towns = 'Stadt\tEinwohner\tBetriebe\nAburg\t1.250.000\t12.500\nCdorf\t950\t12\n';
  t.match(await rowsOf(towns), /"12.500" beside "1.250.000".*--decimal/);
  t.equal(await rowsOf(towns, { decimal: ',' }), 'Aburg|1250000|12500 / Cdorf|950|12');
  t.equal(await rowsOf('a\tb\n1.250.000\tx\n12.500\ty\n'), '1250000|x / 12500|y');
  t.equal(await rowsOf('a,b\n"1,250",x\n"12,500.25",y\n'), '1250|x / 12500.25|y');
  const fuel = 'lat;diesel\n52.520008;1,759\n50.937531;1,689\n';
  for (const schema of ['', 'CREATE TABLE t(lat REAL, diesel REAL)']) {
    t.match(await rowsOf(fuel, {}, schema), /"1,759".*--thousands none/);
    t.equal(await rowsOf(fuel, { thousands: 'none' }, schema), '52.520008|1.759 / 50.937531|1.689');
    t.match(await rowsOf('lat;diesel\n52.520;5,50\n', {}, schema), /"52.520" beside "5,50"/);
    t.equal(await rowsOf('lat;diesel\n52,52;1,759\n', {}, schema), '52.52|1.759');
  }
  t.match(await rowsOf('floors\tweight\n1,2\t1.250\n3\t2.500\n'), /"1.250" beside "1,2"/);
  t.match(await rowsOf('floors\trent\n1,2\t1,250\n'), /"1,250".*--decimal/);
  t.match(await rowsOf('price,weight\n2.5,"1,250"\n'), /"1,250".*--decimal/);
  t.equal(await rowsOf('price,floors\n2.5,"1,2"\n'), '2.5|1,2');
  t.match(await rowsOf('a\tb\n12.500\t3,50 €\n'), /"12.500" beside "3,50 €".*--decimal/);
  t.equal(await rowsOf('a\tb\n12.500\t192.168.100.200\n'), '12.5|192.168.100.200');
  t.equal(await rowsOf('a\tb\n12.500\tx\n', { thousands: '.' }), '12500|x');
  t.equal(await rowsOf('a\tb\n1,500\tx\n', { thousands: 'none' }), '1.5|x');
  t.equal(await rowsOf('a\tb\n1 500\tx\n', { thousands: 'space' }), '1500|x');
  t.match(await rowsOf('a\n12.500\n', {}, 'CREATE TABLE t(a INTEGER)'), /--decimal/);
  t.match(await rowsOf('tags,kg\n"1,2",1.250\n"3,10",2.500\n'), /"1.250" beside "1,2".*--decimal/);
  t.match(await rowsOf('item,kg\na,1.250\nb,"2,5"\n'), /"1.250" and like "2,5".*--decimal/);
  t.match(await load('a;b\n3.5;x\n2,5;y\n', { decimal: ',' }, 'CREATE TABLE t(a DECIMAL, b)'), {
    said: /a is declared DECIMAL.*"3.5"/,
  });
  t.equal(await rowsOf('a;b\n1.200;3,5\n', {}, 'CREATE TABLE t(a DATE, b REAL)'), '1.2|3.5');
  const late = await load(`a\tb\n${numbered(20_000, () => '12.500\t1')}1.250.000\t1\n`);
  t.equal(late.rows[0][0], 12_500n);
  const lateFuel = `lat;diesel\n${numbered(20_000, () => '52.5;2')}52.5;1,759\n`;
  t.match(await rowsOf(lateFuel), /"1,759".*--decimal/);
});

t.test(
  'values fit the declared type of a column, or the import says that they do not',
  async (t) => {
    const paid = 'CREATE TABLE t(paid BOOLEAN)';
    t.equal(await rowsOf('paid\nTRUE\nFALSE\nyes\n1\n', {}, paid), '1 / 0 / 1 / 1');
    t.match(await load('paid\nTRUE\nmaybe\n', {}, paid), {
      said: /paid is declared BOOLEAN.*1 value, first "maybe" in line 3/,
    });
    const blob = 'CREATE TABLE t(b BLOB)';
    const bytes = async (...args) =>
      (await load(...args)).error ?? (await select('SELECT quote(b) FROM t')).join();
    t.equal(await bytes('b\nAP8=\n', {}, blob), "X'00FF'");
    t.equal(await bytes('{"b":"AP8="}', {}, blob), "X'00FF'");
    t.match(await bytes('b\n00ff\n', { null: '' }, blob), /--blobs hex/);
    t.equal(await bytes('b\n00ff\n', { blobs: 'hex' }, blob), "X'00FF'");
    t.equal(await bytes('b\ntest\nplain text\n', {}, blob), "'test','plain text'");
    t.match(await load('{"n":"many"}', {}, 'CREATE TABLE t(n INTEGER)'), {
      said: /n is declared INTEGER.*"many" in line 1/,
    });
  },
);

t.test('the sign of a number is no evidence for its decimal mark', async (t) => {
  for (const amount of ['-1,250', '+1,250']) {
    const file = `n,a\nx,"${amount}"\ny,950\nz,"12,500"\n`;
    const rows = `x|${amount.startsWith('+') ? 1250 : -1250} / y|950 / z|12500`;
    t.match(await rowsOf(file), /--decimal/, amount);
    t.equal(await rowsOf(file, { thousands: ',' }), rows);
    t.equal(await rowsOf(file, { decimal: '.' }), rows);
  }
});

t.test('amounts in accounting notation are text', async (t) => {
  t.equal(await rowsOf('a;b;c\n8,50-;(1.200,25);(3)\n'), '8,50-|(1.200,25)|(3)');
  t.match(await rowsOf('a\n(8.50)\n', {}, 'CREATE TABLE t(a REAL)'), /line 2: .* is not a number/);
});

t.test('a number keeps its digits, or a warning says that it was rounded', async (t) => {
  for (const wrap of [(n) => `v\n${n}\n`, (n) => `{"v":${n}}`, (n) => `{"v":"${n}"}`]) {
    const into = (type, number) => load(wrap(number), {}, `CREATE TABLE t(v ${type})`);
    for (const [number, value] of [
      ['1234567890123456789.00', 1234567890123456789n],
      ['1234567890123456800.0', 1234567890123456800n],
      ['-9.007199254740993e15', -9007199254740993n],
    ]) {
      t.strictSame((await into('INTEGER', number)).rows, [[value]], wrap(number));
    }
    const warning = /1 value, first "?12345678901234567.89"? in line/;
    t.match((await into('DECIMAL(38,2)', '12345678901234567.89')).said, warning);
    t.match((await into('INTEGER', '1e30')).said, /does not fit/);
    for (const number of ['0.30000000000000004', '1.000000000000000056e-01', '1.2345e+18']) {
      t.notMatch((await into('REAL', number)).said, /1 value/, wrap(number));
    }
  }
  t.strictSame((await load('v\n9007199254740993.0\n')).rows, [[9007199254740993n]]);
});

t.test('a table is never skipped as the title or the footer of another', async (t) => {
  const footer = 'Exported by,Date,Filter\nadmin,2026-01-01,none\n';
  for (const count of [4, 500]) {
    const people = `Name,City\n${numbered(count, (i) => `Person ${i},City ${i}`)}\n`;
    const question = new RegExp(`--skip 0 or --skip ${count + 2}`);
    t.match(await rowsOf(people + footer), question);
    t.match(await rowsOf(people.replaceAll('\n', ',\n') + footer), question);
    t.match(await rowsOf(people.replace(/,.*/g, '') + footer), question);
    t.match(await rowsOf(people + footer, { skip: 0 }), /--skip-footer 2/);
    t.equal((await load(people + footer, { skip: 0, skipFooter: 2 })).rows.length, count);
  }
  t.match(await rowsOf('name,city\nAnn,Rome\nBob,Oslo\n\nCy,Bern,CH\nDi,Graz,AT\n'), /--skip 0 or/);
  t.match(await rowsOf(`a,b,c\nx,y,z\n\n${numbered(50, (i) => `p${i},q`)}`), /--skip-footer 50/);
});

t.test('stray quotes, ids like #1 and a single row do not make a table a title', async (t) => {
  const footer = '\nBy\tDate\tFilter\tSort\nadmin\t2026-01-01\tnone\tnone\n';
  for (const rows of [
    'x\t1\t"Blue" one\n"Open\t2\ty\nz\t3\t"Red" one\n',
    'x\t1\t"Open\ny\t2\tz\n12"\t3\tw\n',
    '#1\t1\tx\n#2\t2\ty\n#3\t3\tz\n',
    'x\t1\ty\n',
  ]) {
    const file = `a\tb\tc\n${rows}${footer}`;
    t.match(await rowsOf(file), /--skip 0 or --skip \d/, rows);
    const { rows: loaded } = await load(file, { skip: 0, skipFooter: 3, quote: 'none' });
    t.equal(loaded.length, rows.split('\n').length - 1);
  }
});

t.test('stray quotes do not turn a TSV table into the title of a CSV table', async (t) => {
  const text = 'a\tb\tc\n768\t"Open x\t"Open\n\n11\ta, b x\t"Open\n\nBalance\t1.300,00 EUR';
  t.match(await rowsOf(text), /--(delimiter|quote|skip)/);
});

t.test('a row with remarks does not make a title of the padded rows above it', async (t) => {
  const sheet =
    'item,qty,,,\napple,3,,,\npear,4,,,\nplum,n/a,ask,Bob,today\nfig,5,1,2,3\nkiwi,6,4,5,6\n';
  t.match(await rowsOf(sheet), /--skip 0 or --skip 3/);
});

t.test('a row is not taken for the header below a header with one name', async (t) => {
  const sparse = 'name,,\nAnn,Rome,n/a\nBob,Oslo,y\n';
  t.match(await rowsOf(sparse), /--skip 0 or --skip 1/);
  t.equal(await rowsOf(sparse, { skip: 0 }), 'Ann|Rome|n/a / Bob|Oslo|y');
  for (const [file, rows] of [
    [
      'name\nSmith, John\nDoe, Jane\n"a\nb"\nFox, Al\nLi, Bo\n',
      'Smith, John / Doe, Jane / a\nb / Fox, Al / Li, Bo',
    ],
    ['Betrag\r\n1,50\r\n2,75\r\n3,10\r\n', '1.5 / 2.75 / 3.1'],
  ]) {
    t.match(await rowsOf(file), /--skip 0 --delimiter none or --skip 1/);
    t.match(await rowsOf(file, { skip: 0 }), /--delimiter none/);
    t.equal(await rowsOf(file, { delimiter: 'none' }), rows);
  }
});

t.test('hexadecimal blobs are never read as base64', async (t) => {
  const bytes = async (content, options = {}) =>
    (await load(content, options, 'CREATE TABLE t(b BLOB)')).error ??
    (await select('SELECT quote(b) FROM t')).join();
  for (const text of ['0xDEADBEEF00', "X'deadbeef00'", '\\xdeadbeef00', '\\\\xdeadbeef00']) {
    t.equal(await bytes(`b\n${text}\n`), "X'DEADBEEF00'", text);
    t.equal(await bytes(`b\n${text}\n`, { blobs: 'hex' }), "X'DEADBEEF00'", text);
  }
  t.equal(await bytes('b\nDEADBEEF\n'), "'DEADBEEF'");
  t.equal(await bytes('{"b":"00112233deadbeef"}'), "'00112233deadbeef'");
  t.match(await bytes('{"b":"0xDEADBEEF00"}'), /--blobs hex/);
  t.equal(await bytes('b\n0xAB\n', { blobs: 'base64' }), "X'D31001'");
});

t.test(
  'a column is decoded as base64 only if its padding or a flag shows that it is',
  async (t) => {
    const bytes = async (content, options = {}) =>
      (await load(content, options, 'CREATE TABLE t(b BLOB)')).error ??
      (await select('SELECT DISTINCT quote(b) FROM t')).join();
    const refusal = /--blobs base64 or --blobs text/;
    t.match(await bytes('b\nJohn\nMary\n'), refusal);
    t.match(await bytes('{"b":"00ff"}'), refusal);
    t.match(await bytes(`${'{"b":""}\n'.repeat(20_000)}{"b":"John"}`), refusal);
    t.equal(await bytes('b\nJohn\n', { blobs: 'text' }), "'John'");
    t.equal(await bytes('b\nJohn\n', { blobs: 'base64' }), "X'268867'");
    t.equal(await bytes(`b\n${'John\n'.repeat(20_000)}AP8=\n`), "X'268867',X'00FF'");
  },
);

t.test('the values of a generated column are computed, not loaded', async (t) => {
  const schema = 'CREATE TABLE t(v INTEGER, g INTEGER AS (2 * v), s AS (v + 1) STORED, w)';
  for (const [file, options] of [
    ['v,g,s,w\n2,x,0,7\n', {}],
    ['2,4,3,7\n', { header: false }],
    ['{"v":2,"g":4,"s":3,"w":7}', {}],
  ]) {
    t.match(await load(file, options, schema), {
      rows: [[2n, 4n, 3n, 7n]],
      said: /g is a generated column/,
    });
  }
});

t.test('empty columns, leading spaces and replaced rows are what the report says', async (t) => {
  t.strictSame((await load('a,b\n1,,\n2,,\n')).rows, [
    [1n, null],
    [2n, null],
  ]);
  t.equal(await rowsOf('a, b\nx, y\n', {}, 'CREATE TABLE t(a, " b")'), 'x| y');
  const replacing = 'CREATE TABLE t(id PRIMARY KEY ON CONFLICT REPLACE, v)';
  t.match(
    (await load('id,v\n1,a\n1,b\n2,c\n', {}, replacing)).said,
    /ON CONFLICT REPLACE removed 1 row, so the table grew by 2/,
  );
});

t.test('an error in JSON names the key and the value', async (t) => {
  t.match(
    await rowsOf('{"id":1}\n{"id":"x"}', {}, 'CREATE TABLE t(id INTEGER PRIMARY KEY)'),
    /line 2: datatype mismatch \("id" is "x"\)/,
  );
  t.match(await rowsOf('{"a":1,"n":1e400}'), /"n" has the value 1e400/);
  t.match(await rowsOf('{"a":1,"n":NaN}'), /invalid JSON.* at "n":NaN/);
});

t.test('foreign keys are checked at the end, and the error names the line at fault', async (t) => {
  // Without the index, SQLite scans the table for every new row while a violation is pending.
  const staff = `CREATE TABLE t(id INTEGER PRIMARY KEY, boss INTEGER REFERENCES t);
    CREATE INDEX bosses ON t(boss)`;
  const large = `id,boss\n1,7001\n${numbered(7000, (i) => `${i + 1},`)}`;
  t.match(await load(large, {}, staff), { said: /loaded 7001 rows/ });
  t.match(
    await rowsOf(`${large}9000,99999\n`, {}, staff),
    /line 7003: FOREIGN KEY.*"boss" is 99999/,
  );
  const deferred = `CREATE TABLE p(a, b, PRIMARY KEY (a, b)); INSERT INTO p VALUES (1, 'x');
    CREATE TABLE t(a, b, FOREIGN KEY (a, b) REFERENCES p DEFERRABLE INITIALLY DEFERRED)`;
  t.match(await rowsOf('a,b\n1,x\n1,y\n', {}, deferred), /line 3: FOREIGN KEY/);
  await exec('BEGIN');
  t.match(await rowsOf('id,boss\n1,2\n2,\n3,99\n', {}, staff), /line 4: FOREIGN KEY/);
  t.match(await load(large, {}, staff), { said: /loaded 7001 rows/ });
  await exec('COMMIT');
});

t.test(
  '--dry-run shows the dialect, the types and the first rows, and loads nothing',
  async (t) => {
    await load(`Title\nid;price\n${numbered(30, (i) => `${i};1.000,5`)}end\n`);
    const flags = [
      '--table',
      'other',
      '--dry-run',
      '--quote',
      'none',
      '--thousands',
      '.',
      '--skip-footer',
      '1',
    ];
    const { code, out } = await dqlited(['import', 'app', path, ...flags, '-s', address]);
    t.equal(code, 0);
    t.match(
      out,
      /semicolons, no quoting, decimal commas.*\(id INTEGER, price REAL\).*1000\.5.*would load 30 rows/s,
    );
    t.strictSame(await select("SELECT 1 FROM sqlite_schema WHERE name = 'other'"), []);
  },
);

t.test('a damaged last row is not a footer', async (t) => {
  const dated = 'day,item,n\n2026-01-01,Tea,2\n2026-01-02,Milk,3\n';
  for (const last of [
    'Pending,Coffee',
    'Pending',
    'Pending,Coffee,1,2',
    ',Coffee',
    '\nPending,Coffee',
    'Total,5',
    '\nAvailable balance,5',
  ]) {
    t.match(await rowsOf(`${dated}${last}\n`), /instead of 3.*--skip-footer 1/, last);
  }
  for (const file of [
    'id,a,b\n#1,x,y\n#2,x\n',
    'subject,a,b\nRe: tea,x,y\nRe: milk\n',
    'name,a,b\nAnn,x,y\n\nBo,x\n',
    'name,a,b\nShell,x,y\nTotal,x,y,z\n',
  ]) {
    t.match(await rowsOf(file), /instead of 3.*--skip-footer 1/, file);
  }
  for (const last of ['End of report', 'Total:,5', '\nPrices may change, of course']) {
    const { said } = await load(`${dated}${last}\n`);
    t.match(said, `: ${last.trim()}\n`);
    t.match(said, 'loaded 2 rows');
  }
  t.match((await load(dated, { skipFooter: 1 })).said, '(--skip-footer)\n  3: 2026-01-02,Milk,3\n');
});

t.test('--skip-footer is not advised where it would leave no row', async (t) => {
  const schema = 'CREATE TABLE t(a, b, c)';
  for (const file of ['a,b,c\n1,2\n3,4\n', 'a,b,c\n1,2\n3,4,5\n']) {
    t.match(await rowsOf(file, {}, schema), /line 2: 2 cells instead of 3(?!.*--skip-footer)/);
  }
  t.match((await load('a,b\nTotal,5\n')).said, /loaded like the others\n/);
});

t.test('a first table is not a title, but the summary of an account is', async (t) => {
  const table = `\nday,n,sum\n${numbered(20, (i) => `2026-01-${10 + i},${i},2.5`)}`;
  for (const first of [
    'id,name\n1,Ann\n2,Bob\n',
    'a,b,c,d\n1,2,3,4\n',
    `item,qty\n${numbered(40, (i) => `item ${i},3`)}`,
  ]) {
    t.match(await rowsOf(first + table), /--skip/, first);
  }
  for (const title of ['Account,Giro\nFrom,2026-01-01\nTo,2026-01-31\n', 'Shop:,Rome\nTill:,3\n']) {
    t.match((await load(title + table)).said, /\(title\)\n {2}1: .*loaded 20 rows/s, title);
  }
});

t.test('renamed columns get a warning', async (t) => {
  t.match(
    (await load('a,b,A\nx,y,z\n')).said,
    /"A" appears more than once: column 3 is called A_2/,
  );
  t.match((await load('{"a":1,"A":2}')).said, /column 2 is called A_2/);
  t.notMatch((await load(' a ,,b\nx,y,z\n')).said, /more than once/);
});

t.test('a header with unnamed columns is not skipped as a title', async (t) => {
  for (const text of [
    'Product,,\nApple,red,n/a\nPear,green,5\nPlum,blue,7\n',
    'Payee,Memo\nShell,fuel,pending\nAldi,food,12.50\nLidl,food,8.20\n',
    'a,b\n1,Ann,\n,2,Bob\n',
    'name,city\nAnn,Oslo,unknown\nBob,Rome,31\nEve,Bern,45\n',
  ]) {
    t.match(await rowsOf(text), /--skip 0 or --skip 1/, text);
  }
});

t.test('one cell that cannot be a version makes a column numeric', async (t) => {
  for (const [cell, value] of [
    ['0.00', 0],
    ['2.05', 2.05],
    ['52.520010', 52.52001],
    ['0.125', 0.125],
    [' 7.05 ', 7.05],
    ['-3', -3],
  ]) {
    for (const mark of ['.', ',']) {
      for (const count of isNightly || cell === '0.00' ? [1, beyondSample] : [1]) {
        const cells = ['0.3', ...Array(count).fill('10.10'), cell];
        const { rows, said } = await load(twoColumns(cells).replaceAll('.', mark));
        const values = [rows[0], rows[1], rows.at(-1)].map(([first]) => first);
        t.strictSame(values, [0.3, 10.1, value], `${cell} with ${mark} after ${count} rows`);
        t.match(said, 'v REAL');
      }
    }
  }
});

t.test('a new column is TEXT if a number would change one of its values', async (t) => {
  const column = async (cells, options) => {
    const { error, rows, said } = await load(twoColumns(cells), options);
    return { error, values: rows?.map(([value]) => value), said };
  };
  for (const cells of [
    ['3.9', '3.10', '3.1'],
    ['3.9', '3.10', '4.0', '4'],
    ['1,2', '5,10'],
    ['0.1', '12345678901234567.89'],
    ['10', '2.500'],
    ['201,202', '101,102,103'],
    ['192.168.100.200', '10.100.200.100'],
    ['123.456.789', '987.654.321'],
  ]) {
    const { said, values } = await column(cells);
    t.strictSame(values, cells);
    t.match(said, /v TEXT.*v is TEXT, because "/s);
    if (!isNightly && cells[0] !== '3.9') continue;
    const late = [...Array(beyondSample).fill(cells[0]), ...cells];
    const { values: all } = await column(late);
    t.strictSame(all?.slice(-cells.length - 1), [cells[0], ...cells], 'also beyond the sample');
  }
  for (const [cells, values, options] of [
    [
      ['1.10', '2.25', '3'],
      [1.1, 2.25, 3],
    ],
    [
      ['-1.5', '2.50'],
      [-1.5, 2.5],
    ],
    [
      ['10.000', '2.500'],
      [10, 2.5],
    ],
    [
      ['331,893,745', '83,240,525'],
      [331893745n, 83240525n],
    ],
    [['3.9', '3.10'], [3.9, 3.1], { decimal: '.' }],
    [['3,9', '3,10'], [3.9, 3.1], { decimal: ',' }],
    [['3.9', '3.10'], ['3.9', '3.10'], { thousands: ',' }],
    [['10', '2.500'], [10n, 2500n], { thousands: '.' }],
    [['10', '2.500'], [10, 2.5], { decimal: '.' }],
    [['101,102,103'], [101102103n], { thousands: ',' }],
    [['10.100.200.100'], ['10.100.200.100'], { decimal: ',' }],
  ]) {
    t.strictSame((await column(cells, options)).values, values);
  }
  t.match(await rowsOf('v\n10\n2.500\n', {}, 'CREATE TABLE t(v REAL)'), /"2.500".*--decimal/);
  t.equal(await rowsOf('v\n3.9\n3.10\n', {}, 'CREATE TABLE t(v REAL)'), '3.9 / 3.1');
  for (const count of [1, 20_000]) {
    const json = `${numbered(count, () => '{"v":0.10}')}{"v":12345678901234567.89}`;
    const { rows, said } = await load(json);
    t.strictSame([rows[0], rows.at(-1)], [['0.10'], ['12345678901234567.89']]);
    t.match(said, '(v TEXT)');
  }
  const untyped = await load('{"v":12345678901234567.89}', {}, 'CREATE TABLE t(v)');
  t.strictSame(untyped.rows, [['12345678901234567.89']]);
});

t.test('two fractions that would become the same number make a file ambiguous', async (t) => {
  const codes = ['250.0', '250.00', '250.01', '401.9'];
  const question = /"250.0" and "250.00" in the column v .*--decimal \. .*TEXT column/;
  const file = twoColumns(codes);
  t.match(await rowsOf(file), question);
  t.match(await rowsOf(file, { dryRun: true }), question);
  t.match(await rowsOf(file, {}, 'CREATE TABLE t(v, w)'), question);
  t.match(await rowsOf(twoColumns(['1,01', '1,1', '1,10'])), /"1,1" and "1,10".*--decimal , /);
  t.match(
    await rowsOf(twoColumns(['0.1', '0.10000000000000001'])),
    /"0.1" and "0.10+1".*--decimal/,
  );
  t.match(await rowsOf(twoColumns(['0.29999999999999999', '0.3'])), /and "0.3".*--decimal/);
  const valuesOf = async (...args) => (await load(...args)).rows?.map(([value]) => value);
  const numbers = [250, 250, 250.01, 401.9];
  t.strictSame(await valuesOf(file, { decimal: '.' }), numbers);
  t.strictSame(await valuesOf(file, {}, 'CREATE TABLE t(v REAL, w)'), numbers);
  t.strictSame(await valuesOf(file, {}, 'CREATE TABLE t(v TEXT, w)'), codes);
  const amounts = ['0.0', '0.00', '5', '5.00', '-2.5', '2.50', '2.50'];
  t.strictSame(await valuesOf(twoColumns(amounts)), amounts.map(Number));

  const spread = (count, last = '') =>
    `${twoColumns(['250.0', ...Array(count - 2).fill('1.01'), '250.00'])}${last}`;
  t.match(await rowsOf(spread(comparedFractions)), question);
  t.match((await load(spread(comparedFractions + 1))).said, 'v REAL');
  t.match((await load(spread(comparedFractions, 'V01.1\tx\n'))).said, 'v TEXT');
  const wide = ['v', '1.5', '2.05', '2.50'].map((cell) => `${cell},`.repeat(40));
  const last = ['last', '1.5', '1.01', '1.50'];
  t.match(await rowsOf(wide.map((line, i) => line + last[i]).join('\n')), /in the column last/);
});

t.test('a row may begin with millions of letters', async (t) => {
  const { rows } = await load(`a,n\n${'語'.repeat(5_000_000)},1\n`);
  t.equal(rows[0][0].length, 5_000_000);
});

t.test('a line that looks like the rows does not become the header', async (t) => {
  const lists = numbered(50, (i) => `a${i}@example.org;b${i}@example.org`);
  for (const file of [
    `recipients\n${lists}`,
    'tags\nred;green\nblue;white\ngreen;black\n',
    'Team members\nAnn Lee|Bo Ray|Cy Fox\nDi Orr|Ed Poe|Flo Day\nGus Roe|Hal Yu|Ida Wu\n',
    'tags\nred\nred,green\nblue,white\ngreen,black\n',
  ]) {
    t.match(await rowsOf(file), /--skip 0 --delimiter none or --skip \d/, file.slice(0, 30));
    const { names, rows } = await load(file, { skip: 0, delimiter: 'none' });
    t.strictSame([...names, ...rows.flat()], file.trimEnd().split('\n'));
  }
  for (const table of [
    'Ann,ann@example.org\nBo,bo@example.com\nCy,cy@example.net\n',
    'SKU-001,tea\nSKU-002,milk\nSKU-010,rice\n',
    'home,https://example.org/\nshop,https://example.com/a\nhelp,http://example.net\n',
  ]) {
    t.match(await rowsOf(table), /--header or --no-header$/, table);
    const titled = `Export of 3 May\n\n${table}`;
    t.match(await rowsOf(titled), /--header or --no-header --skip 2$/, titled);
    t.equal((await load(titled, { header: false, skip: 2 })).rows.length, 3);
    t.equal((await load(titled, { header: true })).rows.length, 2);
  }
  for (const file of [
    'Name,City\nAnn,Oslo\nBo,Rome\n',
    'col1,col2\nval1,val2\nval3,val4\n',
    'Customers\nName;Email\nAnn;ann@example.org\nBo;bo@example.org\n',
    'Customers\nname;city\nAnn;Oslo\nBo;Rome\n',
    'Customers\n\nName;City\nAnn;Oslo\nBo;Rome\n',
    'Customers in 2026\nName;City\nAnn;Oslo\nBo;Rome\n',
  ]) {
    t.match((await load(file)).said, 'loaded 2 rows', file);
  }
});

t.test('a row of JSON is valid exactly if JSON.parse accepts it', async (t) => {
  const values = [
    ...'01 1. .5 +1 - 1e -0 1E+2 tru nulll [1,] [,] [1:2] {"a"} {"a":} {1:2} {"a":1,} [} []'.split(
      ' ',
    ),
    ...['"\\x"', '"\\u12"', '"a\tb"', '["\\q"]', '[1 2]', '\u00a01', '"\\\\"', '"\\u00e9\\/"'],
    '[ { "\\u00e9" : [ null , true ] } ,\r\n\t"a \\" b" ]',
  ];
  for (const value of values) {
    const { error, rows } = await load(`[{"v":${value}}]`);
    let wanted: unknown;
    try {
      wanted = JSON.parse(value);
    } catch {
      t.match(error, /line 1: invalid JSON/, value);
      continue;
    }
    const stored = typeof wanted === 'object' ? JSON.stringify(wanted) : String(wanted);
    t.equal(String(rows?.[0][0]), stored, value);
  }
  t.equal(await rowsOf('{"a":1,"__proto__":"x","a":1}'), '1|x');
  t.match(await rowsOf('{"a":1,"a":2}'), /line 1: the key "a" appears twice/);
});

t.test('a number may end with a point', async (t) => {
  const file = 'n,r\n1.,-1670.\n25.,2.5\n3,1.E-05\n';
  const { rows } = await load(file, {}, 'CREATE TABLE t(n INTEGER, r REAL)');
  t.strictSame(rows, [
    [1n, -1670],
    [25n, 2.5],
    [3n, 0.00001],
  ]);
  t.strictSame((await load(file)).rows, [
    [1, -1670],
    [25, 2.5],
    [3, 0.00001],
  ]);
  t.strictSame((await load('a;b;c;d\n5.;2,5;007.;.\n')).rows, [[5, 2.5, '007.', '.']]);
});

t.test('a repeated header and shifted cells are loaded with a warning', async (t) => {
  t.match(await load('name,city\nAda,Oslo\nname,city\nBo,Rome\n'), {
    said: /1 row loaded with the same cells as the header, first line 3.*loaded 3 rows/s,
  });
  t.match(await load('id,name,\n1,Ada,\n2,Doe, Bob\n3,Cy,\n'), {
    said: /1 row loaded with a value beyond the last name of the header, first line 3/,
  });
  t.notMatch((await load('id,name,\n1,Ada,\n2,Bo,\n')).said, /loaded with/);
});

t.test('East Asian encodings and DOS code pages load exactly', async (t) => {
  for (const [encoding, hex, text] of [
    ['euc-kr', '8c63b9e698de', '똠방샾'],
    ['cp949', '8c63b9e698de', '똠방샾'],
    ['big5-hkscs', 'b260a4f496f5', '深水埗'],
    ['cp850', '8182c7', 'üéÃ'],
  ]) {
    const bytes = Buffer.concat([Buffer.from('name\n'), Buffer.from(hex, 'hex')]);
    t.equal(await rowsOf(bytes, { encoding }), text, encoding);
  }
  const damaged = Buffer.from('name\nx\n\xb9 \n', 'latin1');
  t.match(await rowsOf(damaged, { encoding: 'euc-kr' }), /line 3: the text is not in euc-kr/);
  t.match(await rowsOf('a\nb\n', { encoding: 'base64' }), /--encoding base64 is unknown/);
});

t.test('a byte order mark overrules --encoding, and invalid bytes are named by line', async (t) => {
  t.equal(await rowsOf('\ufeffname\nŁódź\n', { encoding: 'windows-1252' }), 'Łódź');
  // These characters span the chunks in which the file is read, and one of them is U+FFFD.
  const valid = Buffer.from(`name\n${numbered(30_000, () => '€\ufffd')}`);
  for (const end of ['\xe9\nx\n', '\xe2\x82']) {
    const damaged = Buffer.concat([valid, Buffer.from(end, 'latin1')]);
    t.match(await rowsOf(damaged), /line 30002: the text is not in utf-8.*--encoding/);
  }
});

t.test('JSON keeps the order of its keys', async (t) => {
  const nested = '{"b":1,"10":[{"2":"a, \\"b\\": {","1":1.50}],"2":{},"isLosslessNumber":true}';
  const { names, rows } = await load(`{ "z" : ${nested.replace('[', ' [\n')}, "7": [], "1": "x" }`);
  t.strictSame([names, rows], [['z', '7', '1'], [[nested, '[]', 'x']]]);
  t.strictSame((await load('{"name":"x","2020":1}')).names, ['name', '2020']);
});
