import { isDeepStrictEqual } from 'node:util';
import { applyPatch, type PatchPiece, patchFormatQuery } from '../../../src/base/row-patch.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { fromWire } from './conversions.ts';
import { asDeclared } from './declared-types.ts';
import { argumentOf, type JsonValue, parseExactly, wireValueOf } from './json-values.ts';
import type { BoundSql } from './parameters.ts';
import { named, type Row } from './rows.ts';
import { connected, linesOf, type Source } from './subscription.ts';
import type { Reading } from './values.ts';

/** A server sends heartbeats while it knows that it has the newest data. */
const SILENCE_MS = 5000;

/** A result of a live query. */
export interface LiveTable<Cell = Value> {
  readonly columns: string[];
  /** The declared types of the columns. */
  readonly types: string[];
  readonly rows: Cell[][];
}

/** Returns a result. A full line is parsed only on demand, because a slow caller skips most of them. */
type LazyTable = () => LiveTable<JsonValue>;

/** The results of a live query, with the values that `query` would return. */
export async function* liveRows(
  source: Source,
  statement: BoundSql,
  reading: Reading,
): AsyncGenerator<Row[]> {
  for await (const { columns, rows, types } of resultTables(source, statement)) {
    const declared = types.map((type) => (reading.declaredTypes ? type.toUpperCase() : ''));
    const read = (value: Value, i: number) =>
      fromWire(asDeclared(value, declared[i] ?? ''), reading);
    yield rows.map((row) => named(columns, row.map(read)));
  }
}

/**
 * The results of a live query, each different from the one before. The server sends only the rows that have changed.
 * @param source abort its signal when you stop reading
 */
export async function* resultTables(
  source: Source,
  statement: BoundSql,
): AsyncGenerator<LiveTable> {
  let given: LiveTable<JsonValue> | undefined;
  for await (const lazy of newestResults(source, statement, patchFormatQuery, tableAfter)) {
    const table = lazy();
    // A new connection begins with the full result, which the caller may have already.
    if (isDeepStrictEqual(table, given)) continue;
    given = table;
    // The values are made anew each time, so the caller may change them without damaging later results.
    yield { ...table, rows: table.rows.map((row) => row.map(wireValueOf)) };
  }
}

/**
 * The results of a live query as lines of the format `json`, each different from the one before.
 * @param source abort its signal when you stop reading
 */
export function resultLines(source: Source, statement: BoundSql): AsyncGenerator<string> {
  return newestResults<string>(source, statement, 'format=json', (line) => line);
}

function tableAfter(line: string, previous: LazyTable | undefined): LazyTable {
  let table: LiveTable<JsonValue> | undefined;
  if (previous !== undefined && line.startsWith('{"patch"')) {
    const before = previous();
    table = { ...before, rows: applyPatch(before.rows, patchIn(line)) };
  }
  return () => (table ??= parseExactly(line) as LiveTable<JsonValue>);
}

/** `parseExactly` marks every integer, including the positions in a patch. */
function patchIn(line: string): PatchPiece<JsonValue[]>[] {
  type Marked = { rows: JsonValue[][] } | Record<'from' | 'count', { integer: string }>;
  return (parseExactly(line) as { patch: Marked[] }).patch.map((piece) =>
    'rows' in piece
      ? piece
      : { from: Number(piece.from.integer), count: Number(piece.count.integer) },
  );
}

/**
 * Lines are read while the caller works, so a slow caller gets the newest result, and not those that have waited in the socket.
 * @param resultAfter returns the result that a line stands for
 */
async function* newestResults<Result>(
  source: Source,
  { sql, values }: BoundSql,
  formatQuery: string,
  resultAfter: (line: string, previous: Result | undefined) => Result,
): AsyncGenerator<Result> {
  const body = `{"sql":${JSON.stringify(sql)},"args":[${values.map(argumentOf).join()}]}`;
  const request = () => ({ path: `live?${formatQuery}&heartbeat=1500ms`, body });
  let newest: Result | undefined;
  let given: Result | undefined;
  let failure: { readonly error: unknown } | undefined;
  let wake = (): void => {};
  const read = async (): Promise<void> => {
    for await (const line of linesOf(source, { request, silenceMs: SILENCE_MS })) {
      if (line !== connected) newest = resultAfter(line, newest);
      wake();
    }
  };
  read().catch((error: unknown) => {
    failure = { error };
    wake();
  });
  for (;;) {
    if (newest !== undefined && newest !== given && !source.signal.aborted) {
      given = newest;
      yield newest;
    } else if (failure !== undefined) throw failure.error;
    else {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }
}
