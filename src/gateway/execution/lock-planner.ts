import { assertSession } from '../../base/assert.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import { isWrite, mayWrite, type Statement } from '../../sql/engine.ts';
import type { OwnCall } from './attempt.ts';
import { ChosenRowids } from './concurrent/chosen-rowids.ts';
import type { ExecutionContext } from './context.ts';
import type { Control } from './transaction.ts';

/**
 * What a transaction has to do before a statement.
 * - `begin`: start in the optimistic phase.
 * - `upgrade`: take the write lock, and be validated.
 * - `reserve`: reserve the statement's rowids, or upgrade if that is not possible.
 * - `commit`: upgrade, and end whatever the outcome.
 * - `run`: nothing.
 */
export type Plan = 'begin' | 'upgrade' | 'reserve' | 'commit' | 'run';

/** Decides which transactions begin optimistically, and when a transaction without the lock needs it. */
export class LockPlanner {
  readonly #context: ExecutionContext;
  readonly #rowids: ChosenRowids;
  #plainBegin: Statement | undefined;

  constructor(context: ExecutionContext) {
    this.#context = context;
    this.#rowids = new ChosenRowids(context.connection);
  }

  /** The plain BEGIN that SQLite actually runs when a client starts a concurrent transaction. */
  get plainBegin(): Statement {
    this.#plainBegin ??= this.#context.connection.prepare(Buffer.from('BEGIN')).statement;
    assertSession(this.#plainBegin !== undefined, 'BEGIN is a statement');
    return this.#plainBegin;
  }

  planFor(call: OwnCall, control: Control): Plan {
    const { connection, transaction } = this.#context;
    const { statement } = call;
    const { open } = transaction;
    if (open === undefined)
      return control?.action === 'begin' && this.#startsConcurrent(statement) ? 'begin' : 'run';
    if (open.phase === 'optimistic') return this.#planOptimistic(call, control);
    if (open.validation === 'none') return 'run';
    // The other writes either work on any snapshot or fail on all.
    const writes = isWrite(statement) && !statement.controls && !statement.writesTemporaryOnly;
    const hasRead = connection.version !== undefined;
    return writes && hasRead && !connection.isQueryOnly ? 'upgrade' : 'run';
  }

  #planOptimistic({ cursor, statement }: OwnCall, control: Control): Plan {
    const { connection, limits, transaction } = this.#context;
    const { replay } = transaction;
    const changedPages = connection.concurrent?.changedPages;
    if (control?.action === 'rollback') return 'run';
    if (control?.action === 'commit') return changedPages === undefined ? 'run' : 'commit';
    const isRead = !mayWrite(statement);
    if (changedPages === undefined) {
      if (replay.isFull) {
        transaction.limitValidation('none');
        replay.dropChecks();
      }
      // A transaction that has only read never waits for the lock.
      if (isRead) return 'run';
    }
    if (replay.isFull || (changedPages ?? 0) > limits.maxConcurrentPages) return 'upgrade';
    if (isRead || statement.writesTemporaryOnly === true) return 'run';
    if (!statement.changesRows) return 'upgrade';
    // If SQLite chose the rowid without the write lock, concurrent transactions on the same snapshot
    // would all get the same one, and all but one of them would conflict.
    return this.#rowids.isChosenBy(statement, cursor.rest.types) ? 'reserve' : 'run';
  }

  #startsConcurrent({ sql }: Statement): boolean {
    const lexer = atFirstToken(sql);
    lexer.next();
    return lexer.is('CONCURRENT') || (!lexer.is('EXCLUSIVE') && this.#context.convertsBegin());
  }
}
