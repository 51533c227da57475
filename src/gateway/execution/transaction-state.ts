import { assertSession } from '../../base/assert.ts';
import type { DqliteError } from '../../base/errors.ts';
import type { FailedTransaction } from '../../base/failed-transaction.ts';
import { type Savepoints, savepointsAfter } from '../../base/savepoints.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';

/*
 *   main thread:   optimistic --> locked <-- reading
 *                      |            |           |
 *                      v            v           v
 *   SQL thread:     reading ----> locked <-- reading
 *
 * BEGIN CONCURRENT starts on the left, and BEGIN or SAVEPOINT on the right. A transaction ends as
 * `none`, or as a `FailedTransaction`.
 */

export type TransactionState =
  { readonly kind: 'none' } | OpenTransaction | FailedTransaction<DqliteError>;

export interface OpenTransaction {
  readonly kind: 'open';
  readonly place: 'main' | 'thread';
  /**
   * - `reading`: it has not written to the database, and has no lock.
   * - `optimistic`: it writes to private copies of pages, without the write lock.
   * - `locked`: it holds the write lock until it ends.
   */
  readonly phase: 'reading' | 'optimistic' | 'locked';
  /**
   * The most that its statements on the main thread may have changed, even in a temporary database.
   * `schema` is anything but rows.
   */
  readonly changes: 'none' | 'rows' | 'schema';
  readonly validation: Validation;
  readonly savepoints: Savepoints;
}

/**
 * How a transaction is validated when it takes the write lock, if others have written since its
 * snapshot.
 * - `replay`: its statements run again, and must return the same results.
 * - `replayOnThread`: the same, but one statement is too long for the main thread.
 * - `none`: it cannot be replayed. An optimistic transaction still compares the pages that it used.
 */
export type Validation = 'replay' | 'replayOnThread' | 'none';

export type TransactionEvent =
  | { readonly kind: 'began'; readonly phase: 'reading' | 'optimistic'; readonly name?: string }
  /** A savepoint statement has succeeded without ending the transaction. */
  | { readonly kind: 'savepoint'; readonly control: TransactionControl }
  | { readonly kind: 'changed'; readonly changes: 'rows' | 'schema' }
  /** It has done something that cannot be replayed on the main thread, or at all. */
  | { readonly kind: 'limited'; readonly validation: 'replayOnThread' | 'none' }
  | { readonly kind: 'locked' | 'moved' }
  | { readonly kind: 'ended' }
  | { readonly kind: 'aborted' | 'commitFailed'; readonly error: DqliteError };

export const noTransaction: TransactionState = { kind: 'none' };

/**
 * Returns the state after an event.
 * @throws SessionBug if the event is impossible in this state
 */
export function transition(state: TransactionState, event: TransactionEvent): TransactionState {
  if (event.kind === 'ended') return noTransaction;
  if (event.kind === 'began') {
    assertSession(state.kind !== 'open', 'no transaction is open');
    const { name, phase } = event;
    const savepoints = [name];
    return {
      kind: 'open',
      place: 'main',
      phase,
      changes: 'none',
      validation: 'replay',
      savepoints,
    };
  }
  if ('error' in event) {
    assertSession('savepoints' in state, 'the client has a transaction to end');
    const { error, kind } = event;
    return kind === 'aborted' ? { kind, savepoints: state.savepoints, error } : { kind, error };
  }
  assertSession(state.kind === 'open', 'a transaction is open');
  const { changes, phase, place, validation } = state;
  if (event.kind === 'savepoint')
    return { ...state, savepoints: savepointsAfter(state.savepoints, event.control) };
  if (event.kind === 'changed') {
    if (changes === event.changes || changes === 'schema') return state;
    // An ordinary transaction can be validated only as long as it has done nothing but read.
    const left = phase === 'optimistic' ? validation : 'none';
    return { ...state, changes: event.changes, validation: left };
  }
  if (event.kind === 'limited')
    return validation === 'none' ? state : { ...state, validation: event.validation };
  if (event.kind === 'locked') return { ...state, phase: 'locked', validation: 'none' };
  assertSession(place === 'main', 'the transaction is on the main thread');
  const onThread = phase === 'optimistic' ? 'reading' : phase;
  return { ...state, place: 'thread', phase: onThread, validation: 'none' };
}
