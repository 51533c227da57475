import type { Deadline } from '../wire/deadline.ts';
import { BusyTimeout } from './busy-timeout.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { refuseLastingEffects } from './lasting-effects.ts';
import type { CallOptions } from './options.ts';
import { SessionState } from './session-state.ts';
import type { Loan, Sharing } from './sharing.ts';

/**
 * The connection sharing policy of a `Database` with a single connection. All calls form one
 * session, as they would on a SQLite connection, even across leader changes.
 */
export class OneSession implements Sharing {
  areInterchangeable = true;
  readonly busyTimeout = new BusyTimeout();
  readonly #state = new SessionState();

  get inTransaction(): boolean {
    return this.#state.inTransaction;
  }

  get isAborted(): boolean {
    return this.#state.isAborted;
  }

  accept(statements: readonly Effects[], { isolated }: CallOptions): void {
    if (isolated === true) refuseLastingEffects(statements);
    this.#expect(statements);
  }

  async borrow(connection: DatabaseConnection, deadline: Deadline | undefined): Promise<Loan> {
    const state = this.#state;
    await state.moveTo(connection, deadline);
    let isManaged = false;
    return {
      connection,
      run: async (statements, limit, send) => {
        if (isManaged) this.#expect(statements);
        await state.admit(statements, limit);
        try {
          const result = await send();
          state.ran(statements);
          this.busyTimeout.ran(statements);
          return result;
        } catch (error) {
          if (!isManaged) throw await state.failed(statements, error);
          // The statement ran inside `Database.transaction`, so no recovery is needed here.
          // `Transaction` checks whether it is still open after a failure, and is retried as a
          // whole.
          state.mayHaveRun(statements);
          throw error;
        }
      },
      setInTransaction: (isOpen) => {
        isManaged = isOpen;
        state.ran(effectsOfText(isOpen ? 'BEGIN' : 'END'));
      },
      own: (counts) => counts,
      end: () => {},
    };
  }

  #expect(statements: readonly Effects[]): void {
    if (statements.some((one) => one.control ?? one.setting ?? one.temporary)) {
      this.areInterchangeable = false;
    }
  }
}
