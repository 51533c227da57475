import { DqliteError } from '../base/errors.ts';

// https://www.sqlite.org/rescode.html
const baseCode = { error: 1, constraint: 19, mismatch: 20 } as const;

/** SQLITE_CONSTRAINT. The statement may have left a part of its changes: ON CONFLICT FAIL. */
export function isFailedConstraint(error: unknown): error is DqliteError {
  return baseCodeOf(error) === baseCode.constraint;
}

/** The failure follows from the statement and the data alone, and not from locks, limits or interrupts: it comes again. */
export function isDeterministic(error: unknown): error is DqliteError {
  const code = baseCodeOf(error);
  return code === baseCode.error || code === baseCode.constraint || code === baseCode.mismatch;
}

function baseCodeOf(error: unknown): number | undefined {
  return error instanceof DqliteError && error.code === 'sqlite' ? error.wire & 0xff : undefined;
}
