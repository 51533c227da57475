import { DqliteError } from '../../base/errors.ts';
import type { SqlValue } from '../../sql/own-sql.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { UserCode } from './definitions.ts';

/*
 * The boundary with an operator's code. Whatever that code does becomes a value or a DqliteError
 * here, because any other exception would unwind through SQLite and break the engine. The messages
 * are those of `node:sqlite`.
 */

/** Returns an error that fails only the running statement. */
export function statementError(message: string): DqliteError {
  return DqliteError.fromSqlite(resultCode.error, message);
}

/**
 * Calls an operator's function.
 * @throws DqliteError if it throws or returns a promise
 */
export function invoke(code: UserCode, values: readonly unknown[]): unknown {
  try {
    const result = code(...values);
    if (!(result instanceof Promise)) return result;
    // An unhandled rejection would end the process.
    result.catch(() => {});
  } catch (thrown) {
    throw statementError(messageOf(thrown));
  }
  throw statementError('Asynchronous user-defined functions are not supported');
}

/** Returns the message of anything that code can throw. */
export function messageOf(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message : thrown);
  } catch {
    return 'an extension threw a value that has no text';
  }
}

/**
 * Converts the result of an operator's function. A blob may share its memory with the result.
 * @throws DqliteError if SQLite has no such value
 */
export function sqlValueOf(result: unknown): SqlValue {
  if (typeof result === 'number' || typeof result === 'string') return result;
  if (result === undefined || result === null) return null;
  if (typeof result === 'bigint') {
    if (BigInt.asIntN(64, result) === result) return result;
    throw statementError('BigInt value is too large for SQLite');
  }
  return invoke(bytesOf, [result]) as Uint8Array;
}

/** Runs under `invoke`, because even looking at a detached buffer throws. */
function bytesOf(result: unknown): Uint8Array {
  if (result instanceof ArrayBuffer) return new Uint8Array(result);
  if (ArrayBuffer.isView(result)) {
    return new Uint8Array(result.buffer, result.byteOffset, result.byteLength);
  }
  throw new TypeError('Returned JavaScript value cannot be converted to a SQLite value');
}
