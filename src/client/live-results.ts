import { isDeepStrictEqual } from 'node:util';
import { applyPatch, type PatchPiece } from '../base/row-patch.ts';
import type { Value } from '../protocol/values.ts';
import { fromWire } from './conversions.ts';
import { asDeclared } from './declared-types.ts';
import { argumentOf, type JsonValue, parseExactly, wireValueOf } from './json-values.ts';
import type { BoundSql } from './parameters.ts';
import { named, type Row } from './rows.ts';
import { connected, linesOf, type Source } from './subscription.ts';
import type { Reading } from './values.ts';

/** The read timeout. A server sends heartbeats as long as it knows that its data is current. */
const silenceMs = 5000;

/** One result of a live query. */
export interface LiveTable<Cell = Value> {
  readonly columns: string[];
  /** The declared types of the columns. */
  readonly types: string[];
  readonly rows: Cell[][];
}

/**
 * A lazily parsed result. A full result is parsed only on demand, because a slow consumer skips
 * most of them.
 */
type LazyTable = () => LiveTable<JsonValue>;

/** Yields the results of a live query, with values converted as `query` would convert them. */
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
 * Yields the results of a live query, skipping consecutive duplicates. After the first result, the
 * server sends only the rows that changed, and this function rebuilds the full result from them.
 * @param source the cluster and database to read from. Abort `source.signal` when you stop reading
 */
export async function* resultTables(
  source: Source,
  statement: BoundSql,
): AsyncGenerator<LiveTable> {
  let given: LiveTable<JsonValue> | undefined;
  for await (const lazy of newestResults(source, statement, 'format=patch', tableAfter)) {
    const table = lazy();
    // After a reconnect, the server resends the full result, which the caller may already have.
    if (isDeepStrictEqual(table, given)) continue;
    given = table;
    // Create fresh values each time, so that the caller can mutate them without corrupting later
    // results.
    yield { ...table, rows: table.rows.map((row) => row.map(wireValueOf)) };
  }
}

/**
 * Yields the results of a live query as lines in the `json` format, skipping consecutive
 * duplicates.
 * @param source the cluster and database to read from. Abort `source.signal` when you stop reading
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

/**
 * Parses a patch, which describes how a live query's result differs from the previous one.
 * `parseExactly` wraps every integer as `{ integer }`, so the patch's row positions and counts are
 * converted back to plain numbers.
 */
function patchIn(line: string): PatchPiece<JsonValue[]>[] {
  type Marked = { rows: JsonValue[][] } | Record<'from' | 'count', { integer: string }>;
  return (parseExactly(line) as { patch: Marked[] }).patch.map((piece) =>
    'rows' in piece
      ? piece
      : { from: Number(piece.from.integer), count: Number(piece.count.integer) },
  );
}

/**
 * Yields the latest result. Lines are read in the background, so a slow consumer skips stale
 * results instead of working through a backlog.
 * @param resultAfter computes the new result from a line and the previous result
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
    for await (const line of linesOf(source, { request, silenceMs })) {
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
