import { execFileSync } from 'node:child_process';
import stringWidth from 'string-width';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { bareValues, JsonRows } from '../../src/formats/json-rows.ts';
import { jsonOfRows } from '../../src/formats/json-transcoder.ts';
import { pieceLength } from '../../src/formats/long-text.ts';
import { rowFormats, rowPrinter } from '../../src/formats/row-printers.ts';
import { simpleWidth } from '../../src/formats/text-width.ts';
import { resultRows } from '../../src/frontends/http/libsql/result.ts';
import { describedRowBatch, EncodedRows } from '../../src/protocol/rows.ts';
import { sampleValue, valueTable } from '../../src/protocol/values.ts';
import { Reader, Writer } from '../../src/protocol/words.ts';
import { testSeed } from '../support/settings.ts';

const text = (value) => ({ type: 'text', value });
const integer = (value) => ({ type: 'integer', value: BigInt(value) });

/** Returns a printer's output with each chunk encoded separately, as it would be for a socket. */
async function piecesOf(format, columns, rows) {
  const pieces = [];
  const write = async (piece) => void pieces.push(Buffer.from(piece));
  const printer = rowPrinter(format, { write, isTerminal: false, dim: (same) => same });
  await printer.begin(columns);
  for (const row of rows) await printer.row(row);
  await printer.end();
  return pieces;
}

const printed = async (...given) => String(Buffer.concat(await piecesOf(...given)));

t.test('JSON has all columns with the same name, in their order', async (t) => {
  const columns = ['id', 'id', '2025', '2024', 'id:1', 'id', '__proto__'];
  const row = [1, 2, 3, 4, 5, 6, 7].map(integer);
  t.equal(
    await printed('json', columns, [row]),
    '[\n  {"id:2": 1, "id:3": 2, "2025": 3, "2024": 4, "id:1": 5, "id": 6, "__proto__": 7}\n]\n',
  );
  t.strictSame(JSON.parse(await printed('arrays', columns, [row, row])), {
    columns,
    rows: [
      [1, 2, 3, 4, 5, 6, 7],
      [1, 2, 3, 4, 5, 6, 7],
    ],
  });
  t.equal(await printed('arrays', ['a'], []), '{"columns": ["a"], "rows": []}\n');
});

t.test('a float stays a float in JSON', async (t) => {
  const row = [5, 0.1, 1e300, -Infinity].map((value) => ({ type: 'float', value }));
  t.match(await printed('arrays', ['a', 'b', 'c', 'd'], [row]), '[5.0, 0.1, 1e+300, -9e999]');
});

t.test('in a spreadsheet no text is a formula, and CSV stays exact', async (t) => {
  const texts = ['=1+1', '+49 30', '-x', '@SUM(1)', ' =1', '\t1', 'a;=1', 'a=b'];
  const rows = [...texts.map(text), integer(-5), { type: 'float', value: -1.5 }].map((one) => [
    one,
  ]);
  t.equal(
    await printed('spreadsheet', ['=a'], rows),
    `\ufeff"'=a"\n"'=1+1"\n"'+49 30"\n"'-x"\n"'@SUM(1)"\n"' =1"\n"'\t1"\n"a;=1"\na=b\n-5\n-1.5\n`,
  );
  t.equal(
    await printed('csv', ['=a'], rows),
    '=a\n=1+1\n+49 30\n-x\n@SUM(1)\n" =1"\n\t1\na;=1\na=b\n-5\n-1.5\n',
  );
});

t.test('in a spreadsheet, text that looks like a number stays text', async (t) => {
  const converted = ['01234', '1e5', '3/4', '(5)', '$1,000.50', '5 %', 'TRUE'];
  const plain = ['2024-01-31', '2024-01-31 10:00:00', '3 apples', 'e5'];
  const rows = [...converted, ...plain].map((one) => [text(one)]);
  const lines = ['\ufeffa', ...converted.map((one) => `"'${one}"`), ...plain, ''];
  t.equal(await printed('spreadsheet', ['a'], rows), lines.join('\n'));
});

t.test('long values leave unchanged, in short pieces', async (t) => {
  const prose = 'Die "Bücher", 日本 😀.'.repeat(20_000);
  const blob = Buffer.from(prose);
  const rows = [[text(prose), { type: 'blob', value: blob }]];
  for (const format of rowFormats) {
    const pieces = await piecesOf(format, [prose.slice(0, 19 * 1000), 'b'], rows);
    t.ok(Math.max(...pieces.map(({ length }) => length)) < 8 * pieceLength, format);
  }
  const [{ a, b }] = JSON.parse(await printed('json', ['a', 'b'], rows));
  t.ok(a === prose && b === blob.toString('base64'), 'JSON');
  const hex = `x'${blob.toString('hex')}'`;
  t.ok((await printed('table', ['a', 'b'], rows)).endsWith(`\n${prose}  ${hex}\n`), 'table');
  const reader =
    'import csv, json, sys; csv.field_size_limit(1 << 30); print(json.dumps(list(csv.reader(sys.stdin))))';
  const input = await printed('csv', ['a', 'b'], rows);
  const [, fields] = JSON.parse(
    execFileSync('python3', ['-X', 'utf8', '-c', reader], { input, maxBuffer: 1 << 26 }),
  );
  t.ok(fields[0] === prose && fields[1] === hex, 'CSV, as Python reads it');
});

t.test('a long name of a column does not widen every row', async (t) => {
  const rows = [[integer(1), integer(2)]];
  const [, rule, row] = (await printed('table', ['ü'.repeat(100_000), 'b'], rows)).split('\n');
  t.strictSame([rule.length, row.length], [259, 259]);
});

t.test('the characters that need no measuring take one column', async (t) => {
  const simple = Array.from({ length: 0x2000 }, (_, code) => String.fromCharCode(code)).filter(
    (character) => simpleWidth(character) !== undefined,
  );
  t.ok(simple.includes('ü') && simple.includes('Ж'));
  t.strictSame(
    simple.filter((character) => stringWidth(`${character}${character}`) !== 2),
    [],
  );
});

t.test('encoded rows give the same JSON as decoded ones', (t) => {
  const random = seededRandom(testSeed);
  const oneOf = (all) => all[random.int(0, all.length - 1)];
  const times = (count, make) => Array.from({ length: count }, make);
  const characters = [...'ab"\\\n\r\t\b\x01\x7f\x85\x9f\xa0ü©’\u2028\u2029日😀§§'];
  const anyText = () => times(random.int(0, 9), () => oneOf(characters)).join('');
  const edge = () => oneOf([1n, -1n]) * 2n ** BigInt(random.int(0, 62)) + BigInt(random.int(-1, 1));
  const makers = [
    () => text(anyText()),
    () => integer(edge()),
    () => sampleValue(random, Object.keys(valueTable)),
  ];
  const bare = { ...bareValues, row: ['{', '}'], betweenRows: ',', betweenValues: ', ' };
  const cases = [
    // The longest value, more JSON than fits at once, and a message that is too long.
    [['k'], times(2, () => [text('\x01'.repeat(32_000))])],
    [['k'.repeat(5000)], times(200, () => [integer(1)])],
    [['k'], [[text('\x01'.repeat(200_000))]]],
    ...times(1000, () => {
      const names = times(random.int(1, 20), anyText);
      return [names, times(random.int(0, 4), () => names.map(() => oneOf(makers)()))];
    }),
  ];
  const wrong = cases.filter(([names, rows], i) => {
    const to = new Writer();
    const columns = names.map((name) => ({ name, declaredType: '' }));
    describedRowBatch.write(to, { columns, rows, done: i % 2 === 0 }, 0);
    const body = to.takeBytes();
    // Turn each § into two bytes that are probably not UTF-8.
    for (let at = body.indexOf('§'); at >= 0; at = body.indexOf('§', at + 2))
      body.set([random.int(0x80, 0xff), random.int(0x80, 0xff)], at);
    const decoded = describedRowBatch.read(new Reader(body), 0);
    const keys = names.map((name) => `${JSON.stringify(name)}:`);
    const outputOf = (batch) =>
      [new JsonRows(resultRows), new JsonRows(bare, keys)]
        .map((json) =>
          [...jsonOfRows(json, batch), ...jsonOfRows(json, batch), json.count, batch.done].join(''),
        )
        .join();
    return outputOf(new EncodedRows(body)) !== outputOf(decoded);
  });
  t.strictSame(wrong.slice(0, 2), [], `TEST_SEED=${testSeed}`);
  t.end();
});
