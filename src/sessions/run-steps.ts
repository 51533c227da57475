import { giveWay, UNKNOWN_WORK } from '../runtime/slices/time-slice.ts';
import type { ClientSession } from './client-session.ts';
import { TransactionLost } from './outcomes.ts';
import type { SessionState } from './session-state.ts';

/** How often the steps are run again. */
const MAX_RESTARTS = 5;

/** The first steps do not give way, so usual requests never do. */
const STEPS_AT_ONCE = 4;

/** The steps that `runSteps` runs. */
export interface Steps {
  readonly count: number;
  /** Runs one step. */
  run(step: number): Promise<void>;
  /** Called before a step from which the steps may run again. */
  mark?(): void;
  /** Forgets the results of this step and of those after it: they run again. False: the client has seen some of them. */
  rewind(step: number): boolean;
}

/**
 * Runs steps in order. When the leader is lost within a transaction, the steps of the transaction run again on the next leader,
 * with the settings and counts that they had, if the transaction began with one of these steps: nothing of it was committed.
 * @throws TransactionLost, and what `run` throws
 */
export async function runSteps(session: ClientSession, steps: Steps): Promise<void> {
  /** The last step before which the session had no transaction. */
  let start:
    | { readonly step: number; readonly commits: number; readonly state: SessionState }
    | undefined;
  let restarts = 0;
  for (let step = 0; step < steps.count; step++) {
    const pause = step < STEPS_AT_ONCE ? undefined : giveWay(UNKNOWN_WORK);
    if (pause !== undefined) await pause;
    const state = session.portableState;
    if (state !== undefined) {
      start = { step, commits: session.commits, state };
      steps.mark?.();
    }
    try {
      await steps.run(step);
    } catch (error) {
      const mayRestart = start?.commits === session.commits && restarts < MAX_RESTARTS;
      if (!(error instanceof TransactionLost) || start === undefined || !mayRestart) throw error;
      if (!steps.rewind(start.step)) throw error;
      restarts++;
      session.startAgain(start.state);
      step = start.step - 1;
    }
  }
}
