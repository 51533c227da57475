import type { ForeignCodeKind } from '../../sql/thread/sql-threads.ts';
import type { OpenTransaction, TransactionState } from './transaction-state.ts';

/**
 * Where a statement runs. All but `main` are on an SQL thread.
 * - `transactionThread`: the thread to which its transaction has moved.
 * - `alone`: by itself, on a snapshot. An open transaction stays on the main thread.
 * - `optimistic`: by itself, without the write lock, which it takes in order to commit.
 * - `locked`: by itself, with the write lock.
 * - `move`: its transaction is replayed on a thread, on its snapshot, and stays there. Before any
 *   write gets here, an ordinary transaction has already taken the lock and been validated.
 * - `lockAndMove`: an optimistic transaction takes the lock, and moves on the newest version.
 */
export type Route =
  'main' | 'transactionThread' | 'alone' | 'optimistic' | 'locked' | 'move' | 'lockAndMove';

/**
 * What keeps a statement off the main thread, as an attempt there has shown or earlier ones predict.
 * `length` is too much time, too many page faults, or too large a text or value. If a statement
 * meets both, `length` counts.
 */
export type Obstacle = 'length' | 'foreignCode';

export interface StatementFacts {
  /**
   * - `query`: it returns rows to the client and writes nothing, like a SELECT or a pragma that
   *   only reports.
   * - `write`: it writes to any database, even a temporary one, with or without RETURNING.
   * - `end`: COMMIT or ROLLBACK.
   * - `other`: BEGIN, savepoints, settings, and reads in EXEC or a script, which return no rows.
   */
  readonly work: 'query' | 'write' | 'end' | 'other';
  readonly obstacle: Obstacle | undefined;
  /** True if it is to be compiled and described, but not run. */
  readonly isOnlyCompiled?: boolean;
  /** True if it may use the session's temporary tables. */
  readonly usesTemporary?: boolean;
  /** True if the pages that its transaction has changed are too many to copy, or are lost. */
  readonly lacksView?: boolean;
}

export interface SessionFacts {
  /** Only C extensions are `stateful`. */
  readonly foreignCode: ForeignCodeKind;
  /** True if the record of the transaction's statements has reached 16 MiB, or memory is short. */
  readonly isRecordFull: boolean;
  /** True if the previous transaction failed because its replay differed. */
  readonly movesEarly: boolean;
  /** True if the transaction has read the database. */
  readonly hasRead: boolean;
  /** True if SQLite is writing to any of the session's databases, even a temporary one. */
  readonly isWriting: boolean;
  /**
   * For an optimistic transaction, true if it has changed pages, or if it could take the lock without
   * waiting or conflicting.
   */
  readonly mayLock: boolean;
}

/** Decides where a statement runs. The first row that applies wins. */
export function place(
  statement: StatementFacts,
  transaction: TransactionState,
  session: SessionFacts,
): Route {
  const { obstacle, work } = statement;

  if (transaction.kind !== 'open') {
    if (obstacle === undefined) return 'main';
    if (work === 'query' || statement.isOnlyCompiled) return 'alone';
    // Take the lock: a write that only calls foreign code is probably short, and a C extension must
    // not run twice.
    if (obstacle === 'foreignCode' || session.foreignCode === 'stateful') return 'locked';
    return 'optimistic';
  }

  // A transaction never comes back.
  if (transaction.place === 'thread') return 'transactionThread';
  // It moves while its record is complete, and before its first write if the last replay differed.
  const mustMove =
    (session.isRecordFull && work !== 'end') || (session.movesEarly && work === 'write');
  if (obstacle === undefined && !mustMove) return 'main';
  if (mayRunAlone(statement, transaction, session)) return 'alone';
  if (transaction.phase !== 'optimistic') return 'move';
  // Threads have no optimistic phase. A transaction that only reads must never wait or conflict.
  return work === 'write' || session.mayLock ? 'lockAndMove' : 'move';
}

/** Returns true if another connection would do just what the transaction's own would. */
function mayRunAlone(
  { isOnlyCompiled, lacksView, usesTemporary, work }: StatementFacts,
  { changes, phase, validation }: OpenTransaction,
  session: SessionFacts,
): boolean {
  // A transaction that has read stays on the main thread until its first write has validated it.
  const awaitsValidation = phase === 'reading' && validation !== 'none' && session.hasRead;
  if (work !== 'query' && !(work === 'write' && isOnlyCompiled && awaitsValidation)) return false;
  if (changes === 'schema' || lacksView) return false;
  // SQLite cannot copy a temporary database during a write.
  if (usesTemporary && (changes !== 'none' || session.isWriting)) return false;
  // C extensions expect to see a writer's whole transaction on their connection.
  if (session.foreignCode === 'stateful' && (changes !== 'none' || phase === 'locked'))
    return false;
  // The query would have to be recorded, unless the transaction has nothing to replay.
  return !session.isRecordFull || (phase === 'optimistic' && changes === 'none');
}
