import type { RecordedCall, RepeatableHost } from '../../sql/engines/host.ts';
import type { SqlValue } from '../../sql/own-sql.ts';

/** The memory for the calls of one statement. Further calls are not recorded. */
const maxRecordedBytes = 16 * 1024;
/** Roughly the heap memory of a `RecordedCall`, and of each value in it apart from its content. */
const overheadBytes = { call: 64, value: 16 } as const;

/**
 * Calls a non-deterministic function. If the statement may be replayed, the result is recorded in
 * its seed, so that the replay gets the value that the client has seen, as it does for `random()`.
 */
export function callRepeatably(
  host: RepeatableHost,
  name: string,
  values: readonly SqlValue[],
  call: () => SqlValue,
): SqlValue {
  const { seed } = host;
  if (seed === undefined) return call();
  seed.calls ??= [];
  const { calls } = seed;
  const position = host.nextCall();
  const known = calls[position];
  if (known !== undefined && isSameCall(known, name, values)) return known.result;
  if (seed.forbidsNewCalls === true) throw new Error(`${name}() may not be called again`);
  if (known !== undefined) return call();
  const usedBytes = values.reduce<number>(plusSize, calls.at(-1)?.usedBytes ?? 0);
  if (position > calls.length || usedBytes > maxRecordedBytes) return call();
  // The function may modify its arguments, and reuse the buffer of its result.
  const given = values.map(copyOf);
  const result = call();
  const total = plusSize(usedBytes + overheadBytes.call, result);
  if (total <= maxRecordedBytes) {
    calls.push({ name, values: given, result: copyOf(result), usedBytes: total });
  }
  return result;
}

function isSameCall(known: RecordedCall, name: string, values: readonly SqlValue[]): boolean {
  const isSame = (value: SqlValue, i: number): boolean => {
    const other = known.values[i];
    const areBlobs = value instanceof Uint8Array && other instanceof Uint8Array;
    return areBlobs ? Buffer.compare(value, other) === 0 : value === other;
  };
  return known.name === name && known.values.length === values.length && values.every(isSame);
}

function plusSize(bytes: number, value: SqlValue): number {
  const hasLength = typeof value === 'string' || value instanceof Uint8Array;
  return bytes + overheadBytes.value + (hasLength ? value.length : 0);
}

function copyOf(value: SqlValue): SqlValue {
  return value instanceof Uint8Array ? value.slice() : value;
}
