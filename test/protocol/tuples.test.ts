import t from 'tap';
import { DqliteError, WireError } from '../../src/base/errors.ts';
import { seededRandom } from '../../src/base/random.ts';
import {
  decodeParameters,
  encodeParameters,
  noParameters,
  ParameterCursor,
  type ParameterSink,
  type Parameters,
  parameters,
} from '../../src/protocol/parameters.ts';
import { decodeResponse } from '../../src/protocol/responses.ts';
import {
  type PackedRows,
  RowShape,
  type RowSource,
  RowWriter,
  rowBatchBytes,
} from '../../src/protocol/row-writer.ts';
import { rowBatch } from '../../src/protocol/rows.ts';
import type { Value } from '../../src/protocol/values.ts';
import { Reader, Writer } from '../../src/protocol/words.ts';
import { testSeed } from '../support/settings.ts';

type Cell = null | bigint | number | string | Buffer;

/** Records bound values as strings such as "1 integer 5". */
class BoundValues implements ParameterSink {
  readonly notes: string[] = [];
  bindInteger(index: number, value: bigint): void {
    this.notes.push(`${index} integer ${value}`);
  }
  bindFloat(index: number, value: number): void {
    this.notes.push(`${index} float ${value}`);
  }
  bindText(index: number, value: Uint8Array): void {
    this.notes.push(`${index} text ${Buffer.from(value).toString('latin1')}`);
  }
  bindBlob(index: number, value: Uint8Array): void {
    this.notes.push(`${index} blob ${Buffer.from(value).toString('hex')}`);
  }
  bindNull(index: number): void {
    this.notes.push(`${index} null`);
  }
}

/** Acts like a compiled statement that returns the rows in `next`. */
class Rows implements RowSource {
  get shape(): RowShape {
    return RowShape.of(this);
  }
  readonly columnCount: number;
  readonly #columns: readonly (readonly [name: string, declared?: string])[];
  row: readonly Cell[] = [];
  next: (readonly Cell[])[] = [];

  constructor(...columns: (readonly [name: string, declared?: string])[]) {
    this.#columns = columns;
    this.columnCount = columns.length;
  }
  columnName(column: number): Uint8Array {
    return Buffer.from(this.#columns[column]?.[0] ?? '');
  }
  columnDeclaredType(column: number): string | undefined {
    return this.#columns[column]?.[1];
  }
  columnType(column: number): number {
    const value = this.row[column];
    if (value === null || value === undefined) return 5;
    if (typeof value === 'bigint') return 1;
    if (typeof value === 'number') return 2;
    return typeof value === 'string' ? 3 : 4;
  }
  packRows(_shape: RowShape, onRow: boolean): PackedRows {
    return { rowCount: 0, end: onRow || this.step() ? 'row' : 'done' };
  }
  step(): boolean {
    const row = this.next.shift();
    if (row !== undefined) this.row = row;
    return row !== undefined;
  }
  columnInteger(column: number): bigint {
    const value = this.row[column];
    return typeof value === 'bigint' ? value : 0n;
  }
  columnFloat(column: number): number {
    return Number(this.row[column]);
  }
  columnBytes(column: number): Uint8Array {
    const value = this.row[column];
    return value === null || value === undefined ? Buffer.alloc(0) : Buffer.from(value as string);
  }
}

function read(hex: string, schema = 0): Parameters {
  return parameters.read(new Reader(Buffer.from(hex, 'hex')), schema);
}

/**
 * Binds the parameters to a statement that takes `count` of them. Returns the bound values,
 * followed by any error.
 */
function bound(source: Parameters, count = source.types.length): string[] {
  const sink = new BoundValues();
  try {
    new ParameterCursor(source).bind(sink, count, true);
  } catch (error) {
    if (!(error instanceof DqliteError)) throw error;
    sink.notes.push(error.message);
  }
  return sink.notes;
}

/** Writes rows in the same way as a session, and returns the messages. */
function messages(source: Rows, rows: readonly (readonly Cell[])[]): Buffer[] {
  const to = new Writer();
  const writer = new RowWriter(to, source);
  const found: Buffer[] = [];
  source.next = [...rows];
  let end: 'part' | 'done' = 'part';
  while (end === 'part') {
    writer.begin();
    end = writer.rows(false);
    writer.end(end);
    found.push(to.takeBytes());
  }
  return found;
}

function valuesOf(source: Rows, ...row: Cell[]): readonly Value[] | undefined {
  const [message = Buffer.alloc(0)] = messages(source, [row]);
  const response = decodeResponse({ type: 7, schema: 0, body: message.subarray(8) });
  return response?.kind === 'rows' ? response.batch.rows[0] : undefined;
}

t.test('parameters are bound with their types', (t) => {
  const values: Value[] = [
    { type: 'integer', value: -5n },
    { type: 'float', value: 1.5 },
    { type: 'text', value: 'hé' },
    { type: 'blob', value: Buffer.from([1, 2, 3]) },
    { type: 'null' },
    { type: 'iso8601', value: '2020-01-01' },
    { type: 'boolean', value: 7n },
    { type: 'blob', value: Buffer.alloc(0) },
  ];
  const encoded = encodeParameters(values);
  t.strictSame(bound(encoded), [
    '1 integer -5',
    '2 float 1.5',
    `3 text ${Buffer.from('hé').toString('latin1')}`,
    '4 blob 010203',
    '5 null',
    '6 text 2020-01-01',
    '7 integer 1',
    '8 blob ',
  ]);
  t.same(decodeParameters(encoded), values);
  t.end();
});

t.test('each statement gets the next parameters, as many as it needs', (t) => {
  const values = [1n, 2n, 3n].map((value): Value => ({ type: 'integer', value }));
  const cursor = new ParameterCursor(encodeParameters(values));
  const sink = new BoundValues();
  cursor.bind(sink, 2, false);
  t.equal(cursor.remaining, 1);
  cursor.bind(sink, 0, false);
  cursor.bind(sink, 1, true);
  t.strictSame(sink.notes, ['1 integer 1', '2 integer 2', '1 integer 3']);
  t.equal(cursor.remaining, 0);
  t.end();
});

t.test('with too many or too few parameters, none is bound', (t) => {
  const two = encodeParameters([{ type: 'null' }, { type: 'null' }]);
  t.strictSame(bound(two, 3), ['wrong parameters: expected 3, got 2']);
  t.strictSame(bound(two, 1), ['wrong parameters: expected 1, got 2']);
  t.strictSame(bound(two, 0), ['wrong parameters: expected 0, got 2']);
  t.strictSame(bound(noParameters, 1), ['wrong parameters: expected 1, got 0']);
  t.end();
});

t.test('a text with a NUL character is refused, at any position of the character', (t) => {
  const refusal = 'a string contains a NUL character, at which the protocol would truncate it';
  const one = (...words: string[]) => bound(read(`0103000000000000${words.join('')}`)).at(-1);
  t.equal(one('6100000000000000'), '1 text a');
  t.equal(one('6162636465666700'), '1 text abcdefg');
  t.equal(one('6100620000000000'), refusal, 'inside a word');
  t.equal(one('6162636465666700', '6800000000000000'), refusal, 'at the end of a word');
  t.equal(one('6162636465666768', '0000000000000001'), refusal, 'before the last byte');
  const withInteger = read('0203010000000000616263646566670068000000000000000500000000000000');
  t.equal(bound(withInteger).at(-1), refusal, 'before another parameter');
  t.end();
});

t.test(
  'an unknown type or an incomplete value is an error of the request, not a WireError',
  (t) => {
    for (const code of ['00', '06', '09', '0c', 'ff']) {
      const source = read(`0201${code}0000000000${'0500000000000000'.repeat(2)}`);
      const type = Number.parseInt(code, 16);
      t.strictSame(
        bound(source),
        [
          '1 integer 5',
          `wrong parameters: expected 2, number 2 has no value of its type (${type})`,
        ],
        `type ${code}`,
      );
    }
    const cutOff = {
      integer: '0101000000000000',
      text: '0103000000000000' + '6162636465666768',
      blob: '0104000000000000' + '0900000000000000' + '6162636465666768',
      'endless blob': '0104000000000000' + 'ffffffffffffffff',
      'missing null': '0105000000000000',
    };
    for (const [what, hex] of Object.entries(cutOff)) {
      t.match(
        bound(read(hex)).at(-1),
        /^wrong parameters: expected 1, number 1 has no value/,
        what,
      );
    }
    t.end();
  },
);

t.test('an error of the statement while binding is not caught', (t) => {
  const sink = new BoundValues();
  sink.bindNull = () => {
    throw DqliteError.fromSqlite(18, 'string or blob too big');
  };
  const cursor = new ParameterCursor(encodeParameters([{ type: 'null' }]));
  t.throws(() => cursor.bind(sink, 1, true), DqliteError);
  t.end();
});

t.test('a statement that rejects one parameter still consumes all of its parameters', (t) => {
  const sink = new BoundValues();
  sink.bindNull = () => {
    throw DqliteError.fromSqlite(18, 'string or blob too big');
  };
  const own = [{ type: 'null' }, { type: 'text', value: 'second' }] as const;
  const cursor = new ParameterCursor(encodeParameters([...own, { type: 'integer', value: 3n }]));
  t.throws(() => cursor.bind(sink, 2, false), /too big/);
  t.strictSame(decodeParameters(cursor.bound), own);
  t.equal(cursor.remaining, 1);
  t.end();
});

t.test('the number of parameters has one byte in schema 0 and four bytes in schema 1', (t) => {
  t.equal(read('').types.length, 0);
  t.equal(read('0000000000000000').types.length, 0);
  t.equal(read('01053f2c3f2c3f2c').types.length, 1, 'the padding may have any content');
  t.strictSame([...read('0705050505050505').types], [5, 5, 5, 5, 5, 5, 5]);
  t.equal(read('0805050505050505' + '0500000000000000').types.length, 8);
  t.equal(read('0400000005050505', 1).types.length, 4);
  t.equal(read('0500000005050505' + '0500000000000000', 1).types.length, 5);

  t.throws(() => read('c805050505050505'), WireError);
  t.throws(() => read('0805050505050505'), WireError, 'eight types need a second word');
  t.throws(() => read('ffffffff05050505', 1), WireError);
  t.end();
});

t.test('parameters are encoded in the same way as by other clients', (t) => {
  const write = (values: Value[], schema: number): string => {
    const to = new Writer(64);
    parameters.write(to, encodeParameters(values), schema);
    return to.takeBytes().toString('hex');
  };
  t.equal(write([], 0), '');
  const two: Value[] = [{ type: 'integer', value: 1n }, { type: 'null' }];
  t.equal(write(two, 0), '0201050000000000' + '0100000000000000' + '0000000000000000');
  t.equal(write(two, 1), '0200000001050000' + '0100000000000000' + '0000000000000000');

  const many = encodeParameters(Array.from({ length: 256 }, (): Value => ({ type: 'null' })));
  const to = new Writer(64);
  t.throws(() => parameters.write(to, many, 0), 'schema 0 counts up to 255');
  parameters.write(to, many, 1);
  t.equal(parameters.read(new Reader(to.takeBytes()), 1).types.length, 256);
  t.end();
});

t.test('the type of a value in a row depends on its storage class and its declared type', (t) => {
  const declared = ['INTEGER', 'DATE', 'datetime', 'TimeStamp', 'BOOLEAN', 'TIMESTAMP(6)', 'BOOL'];
  const columns = declared.map((type) => [type, type] as const);
  const types = (cell: Cell): string[] =>
    (valuesOf(new Rows(...columns), ...declared.map(() => cell)) ?? []).map(({ type }) => type);
  const dates = (type: string, date: string, boolean: string): string[] => [
    ...[type, date, date, date, boolean, type, type],
  ];
  t.strictSame(types(5n), dates('integer', 'unixTime', 'boolean'));
  t.strictSame(types('x'), dates('text', 'iso8601', 'text'));
  t.strictSame(types(null), dates('null', 'null', 'null'));
  t.strictSame(types(1.5), dates('float', 'float', 'float'));
  t.strictSame(types(Buffer.from('b')), dates('blob', 'blob', 'blob'));
  const plain = RowShape.of(new Rows(...columns)).in('plain');
  t.strictSame(plain, RowShape.of(new Rows(...declared.map((type) => [type] as const))));
  t.strictSame(valuesOf(new Rows(['d', 'DATE'], ['b', 'BOOLEAN'], ['e']), null, null, -1n), [
    { type: 'null' },
    { type: 'null' },
    { type: 'integer', value: -1n },
  ]);
  t.end();
});

t.test('a row has four bits for each type, padded with zeros, and then the values', (t) => {
  const columns = Array.from({ length: 17 }, (_, i) => [`c${i}`] as const);
  const row = columns.map((_, i): Cell => (i === 1 ? Buffer.from('b') : 1n));
  const [message = Buffer.alloc(0)] = messages(new Rows(...columns), [row]);
  const rowAt = 8 + 8 + 17 * 8;
  t.equal(
    message.subarray(rowAt, rowAt + 16).toString('hex'),
    '4111111111111111' + '0100000000000000',
  );
  t.equal(
    message.subarray(rowAt + 24, rowAt + 40).toString('hex'),
    '0100000000000000' + '6200000000000000',
  );
  t.equal(message.readUInt32LE(0), message.length / 8 - 1);
  t.end();
});

t.test('a text with a NUL character is sent as a blob', (t) => {
  const text = 'abcdefgh\0ijk';
  const values = valuesOf(new Rows(['a'], ['b', 'DATE'], ['c']), text, text, 5n);
  t.same(values, [
    { type: 'blob', value: Buffer.from(text) },
    { type: 'blob', value: Buffer.from(text) },
    { type: 'integer', value: 5n },
  ]);
  t.end();
});

t.test(
  'a message ends when it has 4096 bytes: after 254 rows of one integer no other message follows',
  (t) => {
    const rowsOf = (n: number): bigint[][] => Array.from({ length: n }, (_, i) => [BigInt(i)]);
    const shape = (n: number, name = 'n'): string[] =>
      messages(new Rows([name]), rowsOf(n)).map((message) => {
        const { rows, done } = rowBatch.read(new Reader(message.subarray(8)), 0);
        return `${rows.length} rows, ${done ? 'done' : 'part'}, ${message.length} bytes`;
      });
    t.strictSame(shape(0), ['0 rows, done, 32 bytes']);
    t.strictSame(shape(254), ['254 rows, done, 4096 bytes']);
    t.strictSame(shape(255), ['255 rows, part, 4112 bytes', '0 rows, done, 32 bytes']);
    t.strictSame(shape(254, 'eight888'), ['254 rows, part, 4104 bytes', '0 rows, done, 40 bytes']);
    t.strictSame(shape(256), ['255 rows, part, 4112 bytes', '1 rows, done, 48 bytes']);
    t.end();
  },
);

t.test('long column names are repeated less often', (t) => {
  const countOf = (names: string[], rowCount: number): number => {
    const row = names.map(() => 1n);
    return messages(
      new Rows(...names.map((name) => [name] as const)),
      new Array(rowCount).fill(row),
    ).length;
  };
  t.equal(countOf(['x'.repeat(2 * rowBatchBytes)], 2), 1);
  const wide = Array.from({ length: 200 }, (_, i) => `column_${i}`);
  t.equal(countOf(wide, 2000), 69);
  t.end();
});

t.test('a message with rows can be discarded before it is sent', (t) => {
  const to = new Writer(64);
  const source = new Rows(['n']);
  const writer = new RowWriter(to, source);
  writer.begin();
  source.next = [[1n]];
  writer.rows(false);
  t.equal(writer.rowCount, 1);
  writer.discard();
  t.equal(to.length, 0);
  writer.begin();
  writer.end('done');
  t.equal(to.length, 32);
  t.end();
});

t.test('rows without columns, unknown types and missing markers are a WireError', (t) => {
  const body = (hex: string): Buffer => Buffer.from(hex, 'hex');
  const decode = (hex: string): unknown => rowBatch.read(new Reader(body(hex)), 0);
  t.throws(() => decode('0000000000000000' + '0100000000000000'), WireError);
  t.throws(
    () => decode(`01000000000000006e000000000000000600000000000000${'00'.repeat(8)}`),
    WireError,
  );
  t.throws(() => decode('0100000000000000' + '6e00000000000000'), WireError);
  t.throws(() => decode('ffffffffffffff00' + '6e00000000000000'), WireError);
  t.strictSame(decode(`0000000000000000${'ff'.repeat(8)}`), { columns: [], rows: [], done: true });
  t.end();
});

t.test('random rows can be decoded and encoded to the same bytes', (t) => {
  const random = seededRandom(testSeed + 3);
  let wrong = 0;
  for (let i = 0; i < 200; i++) {
    const to = new Writer(256);
    rowBatch.write(to, rowBatch.sample(random, 0), 0);
    const bytes = to.takeBytes();
    rowBatch.write(to, rowBatch.read(new Reader(bytes), 0), 0);
    if (!to.takeBytes().equals(bytes)) wrong++;
  }
  t.equal(wrong, 0);
  t.end();
});
