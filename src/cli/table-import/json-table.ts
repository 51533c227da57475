import { LosslessNumber } from 'lossless-json';
import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import { DeclaredColumn } from './declared-column.ts';
import { distinctNames, type ExistingTable, renameWarnings } from './existing-table.ts';
import { type JsonMember, type JsonRecord, NestedJson } from './json-members.ts';
import { jsonRecords } from './json-records.ts';
import { type ColumnType, decimalValue, type Expectation, fits, ValueKinds } from './numbers.ts';
import type { SourceText } from './source-text.ts';
import {
  badLine,
  type Chunk,
  type Extent,
  type FileTable,
  type Row,
  SampleMisleads,
  sampleRows,
  shown,
  type TableOptions,
  textValue,
} from './table.ts';
import { roundingWarnings, Tally } from './tally.ts';

/** SQLite's limit. Objects whose keys are data would otherwise fill the memory. */
const maxColumns = 2000;

/** A column without a declared type keeps numbers and texts as they are. */
const declaredTypes: Readonly<Record<ColumnType, string>> = {
  INTEGER: 'INTEGER',
  REAL: 'REAL',
  TEXT: 'TEXT',
  mixed: '',
  empty: '',
};

/** Where the values of a key go. */
interface Place {
  /** Is -1 for a generated column. */
  readonly column: number;
  readonly type: ColumnType;
  readonly declared: DeclaredColumn | undefined;
  readonly rounded: Tally;
}

/**
 * Reads JSON or JSON Lines as a table: each object is a row, and each key a column.
 * @param mayBeWrapped the user has not said that the file is JSON Lines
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
          if (target) declared.set(key, new DeclaredColumn(target, options.blobs));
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
  // The keys "id" and "ID" may mean the same column of an existing table.
  const names = existing ? keys.map((key) => existing.find(key)?.name ?? key) : distinctNames(keys);
  const loaded = [...new Set(names)].filter((name) => !existing?.find(name)?.isGenerated);
  const columns =
    existing && loaded.length === 0 ? existing.columns.map(({ name }) => name) : loaded;
  const types = [...kinds.values()].map(({ type }) => (existing ? 'mixed' : type));
  const places = new Map(
    keys.map((key, i) => [
      key,
      {
        column: columns.indexOf(names[i] ?? ''),
        type: types[i] ?? 'mixed',
        declared: declared.get(key),
        rounded: new Tally(),
      },
    ]),
  );
  return {
    columns: columns.map((name, i) => ({ name, type: declaredTypes[types[i] ?? 'mixed'] })),
    findings: ['JSON', ...[...declared.values()].flatMap((column) => column.findings)],
    report: () => [
      ...(existing?.generatedWarnings(names) ?? renameWarnings(keys, names)),
      ...[...declared.values()].flatMap((column) => column.warnings),
      ...[...places].flatMap(([key, { rounded }]) => roundingWarnings(key, rounded)),
    ],
    async *chunks() {
      for (const column of declared.values()) column.reset();
      for (const { rounded } of places.values()) rounded.reset();
      for await (const chunk of jsonRecords(source)) yield valuesOf(chunk, places, source.name);
    },
  };
}

/** Many services answer with one object around their rows. */
function refuseWrapper(file: string, record: JsonRecord): void {
  const [key] =
    record.find(([, member]) => member instanceof NestedJson && member.text.startsWith('[{')) ?? [];
  if (key === undefined) return;
  throw new UsageError(
    `${file} is one object, and its rows may be in ${shown(key)}: pipe it through \`jq '.${JSON.stringify(key)}'\`, or load it as one row with --format jsonl`,
  );
}

function valuesOf(
  { lineOf, rows }: Chunk<JsonRecord>,
  places: ReadonlyMap<string, Place>,
  file: string,
): Chunk<Row> {
  const valuesIn = (record: JsonRecord, row: number): Row => {
    const values: (Value | undefined)[] = [];
    for (const [key, member] of record) {
      const place = places.get(key);
      if (place?.column === -1) continue;
      // SQLite would round a number that it converts to text.
      const isDigits = member instanceof LosslessNumber && place?.declared?.kind === 'text';
      const expectation = place?.declared?.expectation ?? 'nothing';
      const value = isDigits ? textValue(member.value) : valueOfMember(member, expectation);
      if (value === undefined) {
        throw badLine(
          file,
          lineOf(row),
          `${shown(key)} has the value ${written(member)}, ${typeof member === 'string' ? 'which contains half a character' : 'a number that is too large'}`,
        );
      }
      if (place === undefined || !fits(place.type, value)) throw new SampleMisleads();
      if (values[place.column] !== undefined)
        throw badLine(
          file,
          lineOf(row),
          `the column ${shown(key)} is there twice, the second time with ${written(member)}`,
        );
      if ('isRounded' in value) place.rounded.add(written(member), lineOf(row));
      values[place.column] = place.declared?.fit(value, lineOf(row)) ?? value;
    }
    return values;
  };
  return { rows: rows.map(valuesIn), lineOf };
}

/** A member as the file has it, for a message. */
function written(member: JsonMember): string {
  const plain = typeof member === 'string' ? JSON.stringify(member) : String(member);
  const text = member instanceof NestedJson ? member.text : plain;
  return text.length > 40 ? `${text.slice(0, 40)}…` : text;
}

/** Objects and arrays become JSON texts, and integers beyond 64 bits their digits. Undefined: SQLite cannot hold the value. */
function valueOfMember(member: JsonMember, expectation: Expectation): Value | undefined {
  if (member === null) return { type: 'null' };
  if (typeof member === 'boolean') return { type: 'integer', value: member ? 1n : 0n };
  if (typeof member === 'string') {
    if (/\p{Surrogate}/u.test(member)) return undefined;
    return textValue(member);
  }
  if (member instanceof NestedJson) return { type: 'text', value: member.text };
  const number = decimalValue(member.value, expectation);
  if (number !== undefined) return number;
  if (!/[.e]/i.test(member.value)) return { type: 'text', value: member.value };
  // The output formats write infinity as 9e999.
  const isInfinity = /^-?9(\.0)?e\+?999$/.test(member.value);
  return isInfinity ? { type: 'float', value: Number(member.value) } : undefined;
}
