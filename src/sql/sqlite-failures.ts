import { DqliteError, type ErrorName } from '../base/errors.ts';

// https://www.sqlite.org/rescode.html
const baseCode = {
  error: 1,
  busy: 5,
  readOnly: 8,
  interrupt: 9,
  corrupt: 11,
  tooBig: 18,
  constraint: 19,
  mismatch: 20,
};

/**
 * Returns true for SQLITE_CONSTRAINT. With ON CONFLICT FAIL, the statement may have left partial
 * changes.
 */
export function isFailedConstraint(error: unknown): error is DqliteError {
  return baseCodeOf(error) === baseCode.constraint;
}

/** Returns true for "database is locked". */
export function isBusy(error: unknown): boolean {
  return baseCodeOf(error) === baseCode.busy;
}

/** SQLITE_CONSTRAINT_FOREIGNKEY */
export const failedForeignKey = 787;

export function isForeignKeyError(error: unknown): boolean {
  return isFailedConstraint(error) && error.wire === failedForeignKey;
}

/**
 * Returns true for SQLITE_CORRUPT, which a virtual table also reports when its shadow tables are
 * inconsistent.
 */
export function isCorruption(error: unknown): boolean {
  return baseCodeOf(error) === baseCode.corrupt;
}

/**
 * Returns true if the error depends only on the statement and the data, not on locks, memory or
 * interrupts, and would therefore recur on replay.
 */
export function isDeterministic(error: unknown): boolean {
  if (error instanceof DqliteError && error.code === 'valueTooLarge') return true;
  const code = baseCodeOf(error);
  return code === baseCode.error || code === baseCode.constraint || code === baseCode.mismatch;
}

const independentOfData: ReadonlySet<ErrorName | 'sqlite'> = new Set([
  'busy',
  'emptyStatement',
  'mayOnlyRead',
  'notLeader',
  'statementTail',
  'statementTooLong',
  'textWithNul',
  'threadsBusy',
  'wrongParameters',
]);

/**
 * Returns true if the statement was rejected before it ran, so that the error reveals nothing about
 * the database.
 */
export function isIndependentOfData({ code }: DqliteError): boolean {
  return independentOfData.has(code);
}

/**
 * Given an error that ended a transaction, returns whether plain SQLite would have rolled back too,
 * as it does for ON CONFLICT ROLLBACK. Limits and interrupts are caused by the server, and do not
 * count.
 */
export function isSqliteRollback(error: DqliteError): boolean {
  const code = baseCodeOf(error);
  return code !== undefined && code !== baseCode.interrupt && code !== baseCode.busy;
}

/**
 * Returns true if the error may be due only to the lower limit on the size of values that
 * applies on the main thread (see `Connection.confined`).
 */
export function exceedsConfinement(error: unknown): boolean {
  if (!(error instanceof DqliteError)) return false;
  return (error.wire & 0xff) === baseCode.tooBig;
}

const moves = {
  foreignCode: 'the statement uses an extension, which runs only on SQL threads',
  write: 'a function writes, so call it in a transaction',
} as const;

/** Returns the error with which the main thread stops a statement that reaches foreign code. */
export function needsThreadError(): DqliteError {
  return DqliteError.of('interrupted', moves.foreignCode);
}

export function needsThread(error: unknown): boolean {
  return isInterruptFor(error, moves.foreignCode);
}

/** Returns undefined if `work` is stopped because it reaches foreign code. */
export function unlessForeign<Result>(work: () => Result): Result | undefined {
  try {
    return work();
  } catch (error) {
    if (needsThread(error)) return undefined;
    throw error;
  }
}

/** Returns the error with which an SQL thread stops a read that turns out to be a write. */
export function needsLockError(): DqliteError {
  return DqliteError.of('interrupted', moves.write);
}

export function needsLock(error: unknown): boolean {
  return isInterruptFor(error, moves.write);
}

function isInterruptFor(error: unknown, reason: string): boolean {
  return (
    error instanceof DqliteError && error.code === 'interrupted' && error.message.endsWith(reason)
  );
}

function baseCodeOf(error: unknown): number | undefined {
  return error instanceof DqliteError && error.code === 'sqlite' ? error.wire & 0xff : undefined;
}

/** Returns SQLite's error for a write on a read-only connection. */
export function readOnlyDatabase(): DqliteError {
  return DqliteError.fromSqlite(baseCode.readOnly, 'attempt to write a readonly database');
}
