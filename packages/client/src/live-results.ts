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

/**
 * The results of a live query as lines, each different from the one before. Lines are read while the caller works, so a slow caller gets the
 * newest result, and not those that have waited in the socket.
 * @param source abort its signal when you stop reading
 */
export async function* resultLines(
  source: Source,
  { sql, values }: BoundSql,
  format: 'json' | 'typed',
): AsyncGenerator<string> {
  const body = `{"sql":${JSON.stringify(sql)},"args":[${values.map(argumentOf).join()}]}`;
  const request = () => ({ path: `live?format=${format}&heartbeat=1500ms`, body });
  let newest: string | undefined;
  let given: string | undefined;
  let failure: { readonly error: unknown } | undefined;
  let wake = (): void => {};
  const read = async (): Promise<void> => {
    for await (const line of linesOf(source, { request, silenceMs: SILENCE_MS })) {
      if (line !== connected) newest = line;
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
      yield given;
    } else if (failure !== undefined) throw failure.error;
    else {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }
}

/** Reads a line of the format `typed`. */
export function tableIn(line: string): { columns: string[]; types: string[]; rows: Value[][] } {
  const json = parseExactly(line) as { columns: string[]; types: string[]; rows: JsonValue[][] };
  return { ...json, rows: json.rows.map((row) => row.map(wireValueOf)) };
}

/** The results of a live query, with the values that `query` would return. */
export async function* liveRows(
  source: Source,
  statement: BoundSql,
  reading: Reading,
): AsyncGenerator<Row[]> {
  for await (const line of resultLines(source, statement, 'typed')) {
    const { columns, rows, types } = tableIn(line);
    const declared = types.map((type) => (reading.declaredTypes ? type.toUpperCase() : ''));
    const read = (value: Value, i: number) =>
      fromWire(asDeclared(value, declared[i] ?? ''), reading);
    yield rows.map((row) => named(columns, row.map(read)));
  }
}
