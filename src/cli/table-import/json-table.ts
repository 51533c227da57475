import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import { DeclaredColumn } from './declared-column.ts';
import { distinctNames, type ExistingTable, renameWarnings } from './existing-table.ts';
import { type JsonMember, type JsonRecord, JsonText } from './json-members.ts';
import { jsonRecords } from './json-records.ts';
import { type ColumnType, decimalValue, type Expectation, fits, ValueKinds } from './numbers.ts';
import type { SourceText } from './source-text.ts';
import {
  badLine,
  type Chunk,
  type Extent,
  type FileTable,
  MisleadingSample,
  type Row,
  sampleRows,
  shown,
  type TableOptions,
  textValue,
} from './table.ts';
import { roundingWarnings, Tally } from './tally.ts';

/**
 * The maximum number of columns, which is SQLite's limit. It also bounds memory use if a file has a
 * different set of keys in every object, for example because it uses ids as keys.
 */
const maxColumns = 2000;

/**
 * The declared type for each inferred type. A column without a declared type stores numbers and
 * strings unchanged.
 */
const declaredTypes: Readonly<Record<ColumnType, string>> = {
  INTEGER: 'INTEGER',
  REAL: 'REAL',
  TEXT: 'TEXT',
  mixed: '',
  empty: '',
};

/** The target column for the values of one key. */
interface TargetColumn {
  /** The column index, or -1 for a generated column. */
  readonly column: number;
  readonly type: ColumnType;
  readonly declared: DeclaredColumn | undefined;
  /** Whether this is a new column that is TEXT because a double would round one of its numbers. */
  readonly hasRounded: boolean;
  readonly rounded: Tally;
}

/**
 * Reads JSON or JSON Lines as a table, in which each object is a row and each key is a column.
 * @param mayBeWrapped whether a lone top-level object might merely wrap the array of rows. It is
 * true unless the user said that the file is JSON Lines
 */
export async function jsonTable(
  source: SourceText,
  mayBeWrapped: boolean,
  options: TableOptions,
  existing: ExistingTable | undefined,
  extent: Extent,
): Promise<FileTable> {
  const kinds = new Map<string, ValueKinds>();
  const declared = new Map<string, DeclaredColumn>();
  let count = 0;
  let isSample = false;
  let first: JsonRecord | undefined;
  for await (const { lineOf, rows } of jsonRecords(source)) {
    first ??= rows[0];
    for (const [row, record] of rows.entries()) {
      for (const [key, member] of record) {
        if (!kinds.has(key)) {
          const target = existing?.find(key);
          if (target) declared.set(key, new DeclaredColumn(target, options));
          else if (existing) {
            const value = `, for the value ${written(member)}`;
            throw existing.lacks(`${source.name}, line ${lineOf(row)}`, key, value);
          }
          if (kinds.size === maxColumns)
            throw badLine(source.name, lineOf(row), `more than ${maxColumns} different keys`);
          kinds.set(key, new ValueKinds());
        }
        kinds.get(key)?.add(valueOfMember(member, 'nothing') ?? { type: 'null' });
        if (typeof member === 'string') declared.get(key)?.learn(member);
      }
    }
    count += rows.length;
    isSample = extent === 'sample' && count >= sampleRows && kinds.size > 0;
    if (isSample) break;
  }
  if (first !== undefined && count === 1 && mayBeWrapped) refuseWrapper(source.name, first);
  if (kinds.size === 0 && existing === undefined)
    throw new UsageError(`${source.name} has no rows with keys`);
  for (const column of declared.values()) column.decide(source.name, 'json', isSample);
  const keys = [...kinds.keys()];
  // The keys "id" and "ID" may refer to the same column of an existing table.
  const names = existing ? keys.map((key) => existing.find(key)?.name ?? key) : distinctNames(keys);
  const loaded = [...new Set(names)].filter((name) => !existing?.find(name)?.isGenerated);
  const columns =
    existing && loaded.length === 0 ? existing.columns.map(({ name }) => name) : loaded;
  const types = [...kinds.values()].map(({ type }) => (existing ? 'mixed' : type));
  const targets = new Map(
    keys.map((key, i) => [
      key,
      {
        column: columns.indexOf(names[i] ?? ''),
        type: types[i] ?? 'mixed',
        declared: declared.get(key),
        hasRounded: !existing && kinds.get(key)?.hasRounded === true,
        rounded: new Tally(),
      },
    ]),
  );
  return {
    columns: columns.map((name, i) => ({ name, type: declaredTypes[types[i] ?? 'mixed'] })),
    findings: ['JSON', ...[...declared.values()].flatMap((column) => column.findings)],
    firstConvertedIn: (line) => [...declared.values()].flatMap((one) => one.firstConvertedIn(line)),
    report: () => [
      ...(existing?.generatedWarnings(names) ?? renameWarnings(keys, names)),
      ...[...declared.values()].flatMap((column) => column.warnings),
      ...[...targets].flatMap(([key, { rounded }]) => roundingWarnings(key, rounded)),
    ],
    async *chunks() {
      for (const column of declared.values()) column.reset();
      for (const { rounded } of targets.values()) rounded.reset();
      for await (const chunk of jsonRecords(source)) yield valuesOf(chunk, targets, source.name);
    },
  };
}

/** Rejects a single object that merely wraps the array of rows, as is common in API responses. */
function refuseWrapper(file: string, record: JsonRecord): void {
  const [key] =
    record.find(([, member]) => member instanceof JsonText && member.text.startsWith('[{')) ?? [];
  if (key === undefined) return;
  throw new UsageError(
    `${file} is one object, and its rows may be in ${shown(key)}: pipe it through \`jq '.${JSON.stringify(key)}'\`, or load it as one row with --format jsonl`,
  );
}

function valuesOf(
  { lineOf, rows }: Chunk<JsonRecord>,
  targets: ReadonlyMap<string, TargetColumn>,
  file: string,
): Chunk<Row> {
  const valuesIn = (record: JsonRecord, row: number): Row => {
    const values: (Value | undefined)[] = [];
    for (const [key, member] of record) {
      const target = targets.get(key);
      if (target?.column === -1) continue;
      // When a JSON number goes into a text column, pass its original digits as a string. If SQLite
      // converted the number to text, it might round it.
      const kind = target?.declared?.kind;
      let value = valueOfMember(member, target?.declared?.expectation ?? 'nothing');
      const isRounded = value !== undefined && 'isRounded' in value;
      const isText = kind === 'text' || target?.hasRounded || (isRounded && kind === 'any');
      if (isText && member instanceof JsonText) value = textValue(member.text);
      if (value === undefined) {
        throw badLine(
          file,
          lineOf(row),
          `${shown(key)} has the value ${written(member)}, ${typeof member === 'string' ? 'which contains half a character' : 'a number that is too large'}`,
        );
      }
      if (target === undefined) throw new MisleadingSample();
      const isMisfit = !fits(target.type, value) || (isRounded && kind === undefined);
      if (isMisfit && !target.hasRounded) throw new MisleadingSample();
      if (values[target.column] !== undefined)
        throw badLine(
          file,
          lineOf(row),
          `the column ${shown(key)} appears twice, the second time with ${written(member)}`,
        );
      if ('isRounded' in value) target.rounded.add(written(member), lineOf(row));
      values[target.column] = target.declared?.fit(value, lineOf(row)) ?? value;
    }
    return values;
  };
  return { rows: rows.map(valuesIn), lineOf };
}

/** Formats a member as it appears in the file, for a message. */
function written(member: JsonMember): string {
  const plain = typeof member === 'string' ? JSON.stringify(member.slice(0, 41)) : String(member);
  const text = member instanceof JsonText ? member.text : plain;
  return text.length > 40 ? `${text.slice(0, 40)}…` : text;
}

/**
 * Converts a member to an SQLite value. Objects and arrays become JSON strings, and integers beyond
 * 64 bits become strings of digits. Returns undefined if SQLite cannot store the value.
 */
function valueOfMember(member: JsonMember, expectation: Expectation): Value | undefined {
  if (member === null) return { type: 'null' };
  if (typeof member === 'boolean') return { type: 'integer', value: member ? 1n : 0n };
  if (typeof member === 'string') {
    if (/\p{Surrogate}/u.test(member)) return undefined;
    return textValue(member);
  }
  if (member.kind === 'nested') return { type: 'text', value: member.text };
  const number = decimalValue(member.text, expectation);
  if (number !== undefined) return number;
  if (!/[.e]/i.test(member.text)) return { type: 'text', value: member.text };
  // Our output formats write infinity as 9e999.
  const isInfinity = /^-?9(\.0)?e\+?999$/.test(member.text);
  return isInfinity ? { type: 'float', value: Number(member.text) } : undefined;
}
