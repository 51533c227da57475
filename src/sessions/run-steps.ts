import { giveWay, UNKNOWN_WORK } from '../runtime/slices/time-slice.ts';
import type { ClientSession } from './client-session.ts';
import { TransactionLost } from './outcomes.ts';
import type { SessionState } from './session-state.ts';

/** How often the steps are run again with another leader. */
const MAX_RESTARTS = 5;

/** A transaction that has lost so often takes the write lock. */
const CONFLICTS_BEFORE_LOCK = 2;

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

/** The last step before which the session had no transaction. */
interface Start {
  readonly step: number;
  readonly commits: number;
  readonly state: SessionState;
}

/**
 * Runs steps in order. A transaction that began with one of them runs again, with the settings and counts that it had, when the leader is
 * lost within it or when it loses against another transaction: nothing of it was committed. After two conflicts it takes the write lock.
 * @throws TransactionLost, and what `run` throws
 */
export async function runSteps(session: ClientSession, steps: Steps): Promise<void> {
  let start: Start | undefined;
  let restarts = 0;
  /** Of the transaction that begins at `start`. */
  let conflicts = 0;
  const goesBack = (): boolean => {
    if (start?.commits !== session.commits || !steps.rewind(start.step)) return false;
    session.startAgain(start.state, conflicts >= CONFLICTS_BEFORE_LOCK);
    return true;
  };
  for (let step = 0; step < steps.count; step++) {
    const pause = step < STEPS_AT_ONCE ? undefined : giveWay(UNKNOWN_WORK);
    if (pause !== undefined) await pause;
    const state = session.portableState;
    if (state !== undefined) {
      if (step !== start?.step) conflicts = 0;
      start = { step, commits: session.commits, state };
      steps.mark?.();
    }
    // A batch keeps the error of a step, and does not throw it.
    const conflictsBefore = session.conflicts;
    let failure: { readonly error: unknown } | undefined;
    try {
      await steps.run(step);
    } catch (error) {
      failure = { error };
    }
    const mayRunAgain =
      failure?.error instanceof TransactionLost
        ? ++restarts <= MAX_RESTARTS
        : session.conflicts > conflictsBefore && ++conflicts <= CONFLICTS_BEFORE_LOCK;
    if (mayRunAgain && start !== undefined && goesBack()) step = start.step - 1;
    else if (failure !== undefined) throw failure.error;
  }
}
