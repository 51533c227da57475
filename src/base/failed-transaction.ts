import { commits, type Savepoints } from './savepoints.ts';
import type { TransactionControl } from './sql-kinds.ts';

/*
 * The rules for statements that follow a failed transaction. They keep a program that ignores an
 * error from committing the second half of its transaction without the first. The leader applies
 * them, and so do forwarding servers and the client, whose sessions outlive a leader.
 */

/** A transaction that has failed with `error`. */
export type FailedTransaction<Cause> =
  /** The transaction was rolled back, but the client has yet to end it. */
  | { readonly kind: 'aborted'; readonly savepoints: Savepoints; readonly error: Cause }
  /** It ended with a failed commit, and no statement has run since. */
  | { readonly kind: 'commitFailed'; readonly error: Cause };

export interface Transition<Cause> {
  /**
   * What to do with the statement:
   * - `run`: execute it.
   * - `acknowledge`: report success, because it asks for the rollback that has already happened.
   * - `reject`: fail it with the transaction's error.
   */
  readonly verdict: 'run' | 'acknowledge' | 'reject';
  /**
   * The next state, or undefined if the failure has no further effect. A statement that runs and
   * succeeds always ends the failure.
   */
  readonly next: FailedTransaction<Cause> | undefined;
}

/**
 * Decides what happens to the next statement after a transaction has failed.
 * @param control undefined for a statement that is not transaction control
 */
export function transitionAfterFailure<Cause>(
  state: FailedTransaction<Cause>,
  control: TransactionControl | undefined,
): Transition<Cause> {
  const action = control?.action;
  if (action === 'rollback') return { verdict: 'acknowledge', next: undefined };
  if (state.kind === 'commitFailed') {
    // Drivers retry a COMMIT that failed as busy. SQLite would report "no transaction is active",
    // which some of them treat as success.
    const isRetry = action === 'commit' || action === 'release' || action === 'rollback-to';
    return isRetry ? { verdict: 'reject', next: state } : { verdict: 'run', next: undefined };
  }
  // The transaction stays aborted until the BEGIN succeeds, since BEGIN IMMEDIATE can fail as busy.
  if (action === 'begin') return { verdict: 'run', next: state };
  // Some drivers send no ROLLBACK after a failed COMMIT, so the COMMIT has to end the transaction.
  if (commits(state.savepoints, control)) {
    return { verdict: 'reject', next: { kind: 'commitFailed', error: state.error } };
  }
  // A client that began with SAVEPOINT cleans up by sending ROLLBACK TO and RELEASE in one request,
  // so the RELEASE must be reached.
  if (control?.action === 'rollback-to' && state.savepoints.lastIndexOf(control.name) === 0) {
    return { verdict: 'acknowledge', next: { ...state, savepoints: [control.name] } };
  }
  return { verdict: 'reject', next: state };
}
