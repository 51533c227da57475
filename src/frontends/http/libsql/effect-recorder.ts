import { DqliteError } from '../../../base/errors.ts';
import type { BatchEffects, StepEffect } from '../../../protocol/batch-effects.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { followsCommit } from '../../forwarding/wire-session.ts';

/** Records what became of each step of a batch, for a client that sets `want_effects`. */
export class EffectRecorder {
  readonly #session: ClientSession;
  readonly #steps: (StepEffect | null)[];

  constructor(session: ClientSession, count: number) {
    this.#session = session;
    this.#steps = new Array(count).fill(null);
  }

  /** Runs a step, and records its effect whether or not it succeeds. */
  async observe<T>(step: number, run: () => Promise<T>): Promise<T> {
    const session = this.#session;
    const { commits, state } = session;
    try {
      const result = await run();
      this.#steps[step] = {
        committed: session.commits > commits,
        is_autocommit: !session.inTransaction,
        total_row_count: Number(session.state.totalChanges - state.totalChanges),
      };
      return result;
    } catch (error) {
      // ON CONFLICT FAIL keeps the rows before the one that failed. Only the leader knows whether
      // it did, because SQLite's counts can include rows that were undone afterwards.
      const committed = followsCommit(error);
      const { changes, totalChanges } = session.state;
      const kept = committed && totalChanges > state.totalChanges ? Number(changes) : 0;
      this.#steps[step] = {
        committed,
        is_autocommit: !session.inTransaction,
        kept_row_count: kept,
        error_offset: error instanceof DqliteError ? error.position : undefined,
      };
      throw error;
    }
  }

  /** Forgets this step and all later ones. */
  rewind(step: number): void {
    this.#steps.fill(null, step);
  }

  get effects(): BatchEffects {
    const { irreplaceable, settings } = this.#session.state;
    return { steps: this.#steps, settings, has_temporary: irreplaceable === 1 };
  }
}
