import { internalHint, meteredHint } from '../../base/sql-hints.ts';
import { unknownWork, yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import type { ClientSession } from './client-session.ts';
import { TransactionLost } from './outcomes.ts';
import { type Forecast, RunAhead } from './run-ahead.ts';
import type { SessionState } from './session-state.ts';

/** How many times the steps are retried after a leader change. */
const maxRestarts = 5;

/** After this many conflicts, a transaction takes the write lock. */
const conflictsBeforeLock = 2;

/**
 * The number of steps that run before the first yield to the event loop. Typical requests have no
 * more steps than this, so they never yield.
 */
const stepsAtOnce = 4;

/** A sequence of steps that can be rewound and replayed. */
export interface Steps {
  readonly count: number;
  /** Runs one step. */
  run(step: number): Promise<void>;
  /** Called before each step from which a replay may start. */
  mark?(): void;
  /**
   * Discards the results of this step and all later ones, so that they can be replayed. Returns
   * false if the client has already seen some of them.
   */
  rewind(step: number): boolean;
  /** If given, many steps share a request to the leader. Each step must run at most one statement. */
  readonly forecast?: Forecast;
}

/**
 * A point from which the steps can be replayed: the most recent step before which the session had
 * no open transaction.
 */
interface Start {
  readonly step: number;
  readonly commits: number;
  readonly state: SessionState;
}

/**
 * Runs the steps in order. If a transaction started by one of the steps is lost in a leader change
 * or conflicts with another transaction, none of it has been committed, so it is replayed with its
 * original settings and counters. After two conflicts, the replay takes the write lock.
 * @throws TransactionLost, or whatever `run` throws
 */
export async function runSteps(session: ClientSession, steps: Steps): Promise<void> {
  const ahead = steps.forecast && steps.count > 1 ? new RunAhead(steps.forecast) : undefined;
  session.ahead = ahead;
  try {
    await runWithReplays(session, steps, ahead);
  } finally {
    session.dropStepsAhead();
    session.ahead = undefined;
  }
}

async function runWithReplays(
  session: ClientSession,
  steps: Steps,
  ahead: RunAhead | undefined,
): Promise<void> {
  let start: Start | undefined;
  let restarts = 0;
  /** Counts the conflicts of the transaction that begins at `start`. */
  let conflicts = 0;
  /** The number of leading steps that a server has already executed once. */
  let executed = 0;
  /** Those of them that the usage meter has counted, which it does not do for a conflict. */
  let metered = 0;
  const goesBack = (): boolean => {
    if (start?.commits !== session.commits || !steps.rewind(start.step)) return false;
    session.resetTo(start.state, conflicts >= conflictsBeforeLock);
    return true;
  };
  for (let step = 0; step < steps.count; step++) {
    const pause = step < stepsAtOnce ? undefined : yieldIfSliceExpired(unknownWork);
    if (pause !== undefined) await pause;
    const state = session.portableState;
    if (state !== undefined) {
      if (step !== start?.step) conflicts = 0;
      start = { step, commits: session.commits, state };
      steps.mark?.();
    }
    // A step in a batch records its error instead of throwing it, so detect a conflict by checking
    // whether the session's conflict counter increases.
    const conflictsBefore = session.conflicts;
    let failure: { readonly error: unknown } | undefined;
    const hints = step < metered ? internalHint : meteredHint + internalHint;
    session.replayHints = step < executed ? hints : '';
    if (ahead !== undefined) {
      ahead.step = step;
      ahead.end = step < metered ? metered : step < executed ? executed : steps.count;
    }
    try {
      await steps.run(step);
    } catch (error) {
      failure = { error };
    }
    session.replayHints = '';
    const isLost = failure?.error instanceof TransactionLost;
    const hasConflicted = session.conflicts > conflictsBefore;
    if (!isLost) executed = Math.max(executed, step + 1);
    if (!isLost && !hasConflicted) metered = Math.max(metered, step + 1);
    const mayRunAgain = isLost
      ? ++restarts <= maxRestarts
      : hasConflicted && ++conflicts <= conflictsBeforeLock;
    if (mayRunAgain && start !== undefined && goesBack()) step = start.step - 1;
    else if (failure !== undefined) throw failure.error;
  }
}
