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

/** SQLITE_CONSTRAINT. The statement may have left a part of its changes: ON CONFLICT FAIL. */
export function isFailedConstraint(error: unknown): error is DqliteError {
  return baseCodeOf(error) === baseCode.constraint;
}

/** SQLITE_CORRUPT, which a virtual table also reports when its shadow tables are inconsistent. */
export function isCorruption(error: unknown): boolean {
  return baseCodeOf(error) === baseCode.corrupt;
}

/** The failure follows from the statement and the data alone, and not from locks, memory or interrupts: it comes again. */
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

/** The statement was refused before it ran, so the failure says nothing about the database. */
export function isIndependentOfData({ code }: DqliteError): boolean {
  return independentOfData.has(code);
}

/**
 * For an error that has ended a transaction: whether SQLite would have rolled back without this
 * server, too, as it does for ON CONFLICT ROLLBACK. Limits and interrupts are the server's doing.
 */
export function isSqliteRollback(error: DqliteError): boolean {
  const code = baseCodeOf(error);
  return code !== undefined && code !== baseCode.interrupt && code !== baseCode.busy;
}

/** Whether a statement may have failed only because of `Connection.confined`. */
export function exceedsConfinement(error: unknown): boolean {
  if (!(error instanceof DqliteError)) return false;
  return (error.wire & 0xff) === baseCode.tooBig || error.message.endsWith('pattern too complex');
}

function baseCodeOf(error: unknown): number | undefined {
  return error instanceof DqliteError && error.code === 'sqlite' ? error.wire & 0xff : undefined;
}

/** SQLite's answer to a write on a connection that may only read. */
export function readOnlyDatabase(): DqliteError {
  return DqliteError.fromSqlite(baseCode.readOnly, 'attempt to write a readonly database');
}
