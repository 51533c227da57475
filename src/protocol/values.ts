import { WireError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { blob, countedText, float64, int64, type Kind, text, uint64 } from './kinds.ts';
import type { Reader, Writer } from './words.ts';

/** A NULL occupies one word, whose content is ignored. */
const nullWord: Kind<bigint> = { ...uint64, name: 'one word, zero' };

interface ValueRow {
  /** The type code on the wire. */
  readonly code: number;
  readonly payload: Kind<bigint> | Kind<number> | Kind<string> | Kind<Uint8Array>;
  /** For the documentation: how a parameter of this type is bound. */
  readonly parameter: string;
  /** For the documentation: which values in rows have this type. */
  readonly row: string;
}

/** The value types, shared by request parameters and result rows. */
export const valueTable = {
  integer: {
    code: 1,
    payload: int64,
    parameter: 'integer',
    row: 'INTEGER, if neither 9 nor 11 applies',
  },
  float: { code: 2, payload: float64, parameter: 'float', row: 'REAL' },
  text: { code: 3, payload: text, parameter: 'text', row: 'TEXT, if 10 does not apply' },
  blob: { code: 4, payload: blob, parameter: 'blob', row: 'BLOB' },
  null: {
    code: 5,
    payload: nullWord,
    parameter: 'NULL',
    row: 'NULL',
  },
  unixTime: {
    code: 9,
    payload: int64,
    parameter: 'refused',
    row: 'INTEGER in a column declared DATE, DATETIME or TIMESTAMP',
  },
  iso8601: {
    code: 10,
    payload: text,
    parameter: 'text',
    row: 'TEXT in a column declared DATE, DATETIME or TIMESTAMP',
  },
  boolean: {
    code: 11,
    payload: int64,
    parameter: 'integer: 0 for 0, 1 for all other values',
    row: 'INTEGER in a column declared BOOLEAN, with its value unchanged',
  },
  textWithNul: {
    code: 12,
    payload: countedText,
    parameter: 'text, which may hold NUL characters',
    row: 'TEXT with a NUL character, only in `describedRows`; elsewhere such a value has type 4',
  },
} as const satisfies Record<string, ValueRow>;

/** The name of a value type. */
export type ValueType = keyof typeof valueTable;

type PayloadOf<N extends ValueType> =
  (typeof valueTable)[N]['payload'] extends Kind<infer T> ? T : never;

/**
 * A value in a message. `unixTime` is in seconds since the Unix epoch. A `boolean` in a row can be
 * any integer, because SQLite does not enforce column types.
 */
export type Value =
  | { readonly type: 'null' }
  | {
      [N in Exclude<ValueType, 'null'>]: {
        readonly type: N;
        readonly value: PayloadOf<N>;
        /** The bytes of received text that is not valid UTF-8, which `value` cannot preserve. */
        readonly rawText?: Uint8Array;
      };
    }[Exclude<ValueType, 'null'>];

const typeOfCode: readonly (ValueType | undefined)[] = byCode();

/** The type codes, for hot paths that write values without allocating `Value` objects. */
export const valueCode = {
  integer: valueTable.integer.code,
  float: valueTable.float.code,
  text: valueTable.text.code,
  blob: valueTable.blob.code,
  null: valueTable.null.code,
  unixTime: valueTable.unixTime.code,
  iso8601: valueTable.iso8601.code,
  boolean: valueTable.boolean.code,
  textWithNul: valueTable.textWithNul.code,
} as const;

/** Appends the payload of a value. The caller is responsible for writing its type code. */
export function writeValue(to: Writer, value: Value): void {
  const payload: Kind<unknown> = valueTable[value.type].payload as Kind<unknown>;
  payload.write(to, value.type === 'null' ? 0n : value.value, 0);
}

/**
 * Reads the payload of a value of type `code`.
 * @throws WireError if the code is unknown or the payload is truncated
 */
export function readValue(from: Reader, code: number): Value {
  const type = typeOfCode[code];
  if (type === undefined) throw new WireError(`unknown value type ${code}`);
  const { remaining } = from;
  const value = valueTable[type].payload.read(from, 0);
  if (typeof value === 'string' && from.keepsRawText && value.includes('\ufffd')) {
    from.untake(remaining - from.remaining);
    const bytes = type === 'textWithNul' ? blob.read(from, 0) : from.takeText();
    if (!Buffer.from(value).equals(bytes))
      return { type, value, rawText: Buffer.from(bytes) } as Value;
  }
  return type === 'null' ? { type } : ({ type, value } as Value);
}

/** Returns a random value of one of the `types`, for tests. */
export function sampleValue(random: Random, types: readonly ValueType[]): Value {
  const type = types[random.int(0, types.length - 1)] ?? 'null';
  const value = valueTable[type].payload.sample(random, 0);
  return type === 'null' ? { type } : ({ type, value } as Value);
}

/** Renders the value types as a Markdown table for docs/wire-protocol.md. */
export function describeValues(): string {
  const lines = Object.entries(valueTable).map(
    ([name, { code, payload, parameter, row }]) =>
      `| ${code} | ${name} | ${payload.name} | ${parameter} | ${row} |`,
  );
  return [
    '| code | type | payload | as a parameter | in rows |',
    '|---|---|---|---|---|',
    ...lines,
  ].join('\n');
}

function byCode(): (ValueType | undefined)[] {
  const types: (ValueType | undefined)[] = [];
  for (const [name, { code }] of Object.entries(valueTable)) types[code] = name as ValueType;
  return types;
}
