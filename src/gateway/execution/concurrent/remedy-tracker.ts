import { atFirstToken } from '../../../base/sql-statements.ts';
import type { Statement } from '../../../sql/engine.ts';
import type { LockRemedy } from '../../writes/lock-waits.ts';
import type { OwnCall } from '../attempt.ts';
import { type ExecutionContext, sessionSurvives } from '../context.ts';
import type { Plan } from '../lock-planner.ts';
import type { Control } from '../transaction.ts';
import { ChosenRowids } from './chosen-rowids.ts';

/** Works out which settings would keep a session's open transaction from holding the write lock. */
export class RemedyTracker {
  readonly #context: ExecutionContext;
  #rowids: ChosenRowids | undefined;
  #remedy: LockRemedy = 'none';
  /** The parameter types of the running statement, if it is an INSERT that needs a closer look. */
  #insertTypes: Uint8Array | undefined;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  get remedy(): LockRemedy {
    // A transaction on an SQL thread holds the lock whatever the settings.
    const { open } = this.#context.transaction;
    return open?.place === 'main' && open.phase !== 'optimistic' ? this.#remedy : 'none';
  }

  beforeStatement({ cursor, statement }: OwnCall, control: Control, plan: Plan): void {
    const { ids, transaction } = this.#context;
    if (!transaction.isOpen) {
      const isOrdinary = control?.action === 'begin' && plan === 'run';
      this.#remedy = isOrdinary && !isExclusive(statement) ? 'transactions' : 'none';
    } else if (plan === 'reserve' && !ids.isEnabled) this.#remedy = 'ids';
    const mayNeedIds = this.#remedy === 'transactions' && statement.inserts === true;
    this.#insertTypes = mayNeedIds ? cursor.rest.types : undefined;
  }

  /**
   * Called when the statement has succeeded on the session's own connection. Looking up its table
   * any earlier could take the transaction's snapshot before the transaction has the lock.
   */
  afterStatement(statement: Statement): void {
    const types = this.#insertTypes;
    const { connection, writeAccess } = this.#context;
    if (types === undefined || this.remedy === 'none' || !writeAccess.blocksOthers) return;
    this.#rowids ??= new ChosenRowids(connection);
    try {
      if (this.#rowids.isChosenBy(statement, types)) this.#remedy = 'both';
    } catch (error) {
      // The statement has taken effect, and must not fail for the sake of advice.
      if (!sessionSurvives(this.#context, error)) throw error;
    }
  }
}

function isExclusive({ sql }: Statement): boolean {
  const lexer = atFirstToken(sql);
  lexer.next();
  return lexer.is('EXCLUSIVE');
}
