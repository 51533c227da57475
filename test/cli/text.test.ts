import { PassThrough } from 'node:stream';
import t from 'tap';
import { toJson } from '../../src/base/json.ts';
import { rowsTo, type Terminal } from '../../src/cli/output/terminal.ts';
import { type RowFormat, rowPrinter } from '../../src/formats/row-printers.ts';
import type { Value } from '../../src/protocol/values.ts';
import { bufferedText } from '../support/buffered-text.ts';

const values: readonly Value[] = [
  { type: 'integer', value: 9223372036854775807n },
  { type: 'float', value: 1 },
  { type: 'text', value: 'a "b",\n日本' },
  { type: 'blob', value: Buffer.from([0, 255]) },
  { type: 'null' },
  { type: 'iso8601', value: '' },
  { type: 'boolean', value: 1n },
];
const columns = ['integer', 'float', 'text', 'blob', 'null', 'date', 'boolean'];

/** Returns the output of a row printer. */
async function printed(
  format: RowFormat,
  names: readonly string[],
  rows: readonly (readonly Value[])[],
): Promise<string> {
  const out = new PassThrough();
  const terminal: Terminal = {
    in: new PassThrough(),
    out,
    err: new PassThrough(),
    environment: {},
  };
  const printer = rowPrinter(format, rowsTo(terminal));
  await printer.begin(names);
  for (const row of rows) await printer.row(row);
  await printer.end();
  return bufferedText(out);
}

t.test(
  'a table aligns numbers to the right and shows NULL, blobs and control characters',
  async (t) => {
    const table = await printed('table', columns, [
      values,
      values.map((): Value => ({ type: 'text', value: 'x' })),
    ]);

    t.equal(
      table,
      [
        '            integer  float  text          blob     null  date  boolean',
        '-------------------  -----  ------------  -------  ----  ----  -------',
        `9223372036854775807    1.0  a "b",\\n日本  x'00ff'  NULL  NULL        1`,
        'x                    x      x             x        x     x     x',
        '',
      ].join('\n'),
    );
  },
);

t.test('JSON has all digits of integers, and null for NULL', async (t) => {
  const json = await printed('json', columns, [values]);

  t.match(json, '"integer": 9223372036854775807,');
  t.strictSame(JSON.parse(json), [
    {
      integer: 2 ** 63,
      float: 1,
      text: 'a "b",\n日本',
      blob: 'AP8=',
      null: null,
      date: null,
      boolean: 1,
    },
  ]);
  t.equal(await printed('json', ['a'], []), '[]\n');
});

t.test('CSV has quotes where necessary, and distinguishes NULL from an empty text', async (t) => {
  const rows: Value[][] = [
    [{ type: 'text', value: '' }, { type: 'null' }, { type: 'text', value: 'a,"b"' }],
  ];

  t.equal(await printed('csv', ['a', 'b c', 'd"'], rows), 'a,b c,"d"""\n"",,"a,""b"""\n');
});

t.test('a statement without columns prints nothing in any format', async (t) => {
  for (const format of ['table', 'json', 'csv'] as const)
    t.equal(await printed(format, [], []), '');
});

t.test('toJson prints bigints as numbers and leaves undefined members out', (t) => {
  t.equal(
    toJson({ a: 2n ** 64n - 1n, b: undefined, c: [1, 'x'], d: {} }),
    '{\n  "a": 18446744073709551615,\n  "c": [\n    1,\n    "x"\n  ],\n  "d": {}\n}',
  );
  t.end();
});

t.test('columns line up behind wide and combining characters', async (t) => {
  const rows = ['abc', '日本', 'e\u0301', '👩‍👩‍👧'].map((text): Value[] => [
    { type: 'text', value: text },
    { type: 'text', value: '|' },
  ]);
  t.equal(
    await printed('table', ['text', 'end'], rows),
    ['text  end', '----  ---', 'abc   |', '日本  |', 'e\u0301     |', '👩‍👩‍👧    |', ''].join('\n'),
  );
});
