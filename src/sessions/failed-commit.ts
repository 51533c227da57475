import { DqliteError } from '../base/errors.ts';
import { OutcomeUnknown, TransactionLost } from './outcomes.ts';
import type { FailedCommit } from './session-state.ts';

/** Returns undefined for an error that no client is meant to see. */
export function failedCommitOf(error: unknown): FailedCommit | undefined {
  if (error instanceof DqliteError) return [error.wire, error.message];
  if (error instanceof TransactionLost) return ['lost', error.message];
  return error instanceof OutcomeUnknown ? ['unknown', error.message] : undefined;
}

export function errorOfFailedCommit([code, message]: FailedCommit): Error {
  if (code === 'lost') return new TransactionLost(message);
  return code === 'unknown' ? new OutcomeUnknown(message) : DqliteError.fromSqlite(code, message);
}

/** Checks a value that a client has brought back in a baton. */
export function isFailedCommit(value: unknown): value is FailedCommit {
  if (!Array.isArray(value) || typeof value[1] !== 'string') return false;
  return Number.isInteger(value[0]) || value[0] === 'lost' || value[0] === 'unknown';
}
