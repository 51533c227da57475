import { DqliteError } from '../../base/errors.ts';
import { OutcomeUnknown, TransactionLost } from './outcomes.ts';
import type { FailedCommit } from './session-state.ts';

/**
 * Converts the error of a COMMIT to plain data. Returns undefined for internal errors that clients
 * are not meant to see.
 */
export function failedCommitOf(error: unknown): FailedCommit | undefined {
  if (error instanceof DqliteError) return [error.wire, error.message];
  if (error instanceof TransactionLost) return ['lost', error.message];
  return error instanceof OutcomeUnknown ? ['unknown', error.message] : undefined;
}

export function errorOfFailedCommit([code, message]: FailedCommit): Error {
  if (code === 'lost') return new TransactionLost(message);
  return code === 'unknown' ? new OutcomeUnknown(message) : DqliteError.received(code, message);
}

/**
 * Checks that `value` is a well-formed `FailedCommit`. The value is untrusted, because it comes
 * from a baton, the token that a libSQL client sends back to continue its session.
 */
export function isFailedCommit(value: unknown): value is FailedCommit {
  if (!Array.isArray(value) || typeof value[1] !== 'string') return false;
  return Number.isInteger(value[0]) || value[0] === 'lost' || value[0] === 'unknown';
}
