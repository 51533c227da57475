/**
 * What earlier failures mean for the next statement of a `ClientSession`. A phase that outranks
 * another wraps it, because the two end at different times.
 */
import type { DqliteError } from '../../base/errors.ts';
import type { FailedTransaction } from '../../base/failed-transaction.ts';
import type { TransactionLost } from './outcomes.ts';

/** These phases change from one statement to the next. */
export type TransactionPhase =
  | { readonly kind: 'sound' }
  /** The last statement failed with `error`, which made SQLite roll back the transaction. */
  | { readonly kind: 'rolledBack'; readonly error: DqliteError }
  /**
   * The transaction was lost with its session, or its COMMIT failed. The leader cannot handle the next
   * statement, which may go to a session that knows nothing of the failure.
   */
  | FailedTransaction<unknown>;

/** These phases outlast a request. */
type LastingPhase =
  | TransactionPhase
  /** The temporary tables are gone. All later statements fail, since they might depend on them. */
  | { readonly kind: 'lost'; readonly error: TransactionLost; readonly inner: TransactionPhase };

export type SessionPhase =
  | LastingPhase
  /**
   * There was an error that plain SQLite would never return, such as a lost leader. Clients are not
   * prepared for those, so the rest of the request fails with the same error instead of running.
   */
  | { readonly kind: 'halted'; readonly error: Error; readonly inner: LastingPhase };

export const sound: TransactionPhase = { kind: 'sound' };

export function transactionPhaseOf(phase: SessionPhase): TransactionPhase {
  return phase.kind === 'halted' || phase.kind === 'lost' ? transactionPhaseOf(phase.inner) : phase;
}

export function failedTransactionOf(phase: SessionPhase): FailedTransaction<unknown> | undefined {
  const transaction = transactionPhaseOf(phase);
  const { kind } = transaction;
  return kind === 'aborted' || kind === 'commitFailed' ? transaction : undefined;
}

export function hasLostTables(phase: SessionPhase): boolean {
  return resumed(phase).kind === 'lost';
}

/** Returns the error with which a request fails before it is sent, if there is one. */
export function obstacleOf(phase: SessionPhase): unknown {
  if (phase.kind === 'halted' || phase.kind === 'aborted') return phase.error;
  return phase.kind === 'lost' ? (obstacleOf(phase.inner) ?? phase.error) : undefined;
}

export function withTransaction(phase: SessionPhase, next: TransactionPhase): SessionPhase {
  const lasting = resumed(phase);
  return withLasting(phase, lasting.kind === 'lost' ? { ...lasting, inner: next } : next);
}

/** The first loss keeps its error. */
export function withLostTables(phase: SessionPhase, error: TransactionLost): SessionPhase {
  const inner = resumed(phase);
  return inner.kind === 'lost' ? phase : withLasting(phase, { kind: 'lost', error, inner });
}

/** Replaces everything but the halt of the current request. */
export function withLasting(phase: SessionPhase, next: LastingPhase): SessionPhase {
  return phase.kind === 'halted' ? { ...phase, inner: next } : next;
}

export function halted(phase: SessionPhase, error: Error): SessionPhase {
  return { kind: 'halted', error, inner: resumed(phase) };
}

export function resumed(phase: SessionPhase): LastingPhase {
  return phase.kind === 'halted' ? phase.inner : phase;
}
