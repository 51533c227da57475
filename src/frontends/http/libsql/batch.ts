import { giveWay, STEP_WORK, UNKNOWN_WORK, type Work } from '../../../runtime/slices/time-slice.ts';
import { memoryOf } from '../../../sessions/bound-statement.ts';
import type { ClientSession } from '../../../sessions/client-session.ts';
import { TransactionLost } from '../../../sessions/outcomes.ts';
import { runSteps } from '../../../sessions/run-steps.ts';
import type { HeldMemory } from '../held-memory.ts';
import { type Condition, conditionFrom, type StepOutcome } from './condition.ts';
import { fieldsOf, listOf } from './input.ts';
import { type Statement, statementFrom } from './statement.ts';
import type { StoredTexts } from './stored-texts.ts';

/** The memory of one term of a condition. */
const TERM_BYTES = 100;

/** One statement of a batch, and when it runs. */
export interface Step {
  readonly condition: Condition;
  readonly statement: Statement;
}

/** Carries out the steps of a batch, and keeps what the client will hear of them. */
export interface StepRunner {
  /** Runs a statement. @throws the failure of the statement */
  run(step: number, statement: Statement): Promise<void>;
  failed(step: number, error: unknown): void;
  /** Forgets the results of this step and of those after it: they run again. False: the client has seen them. */
  rewind(step: number): boolean;
}

/** Reads a whole batch, so that no mistake in it shows after a step has committed. @throws HttpError */
export function* stepsFrom(input: unknown, stored: StoredTexts, memory: HeldMemory): Work<Step[]> {
  const steps: Step[] = [];
  for (const step of listOf(fieldsOf(input, 'a batch').steps, 'steps')) {
    const fields = fieldsOf(step, 'a step');
    const { condition, terms } = conditionFrom(fields.condition);
    const statement = yield* statementFrom(fields.stmt, stored);
    memory.take(memoryOf(statement) + terms * TERM_BYTES);
    steps.push({ condition, statement });
    yield terms * STEP_WORK;
  }
  return steps;
}

/** Runs the steps whose conditions hold. @throws TransactionLost when nothing of the batch is committed */
export async function runBatch(
  session: ClientSession,
  steps: readonly Step[],
  runner: StepRunner,
): Promise<void> {
  const { commits } = session;
  const outcomes: StepOutcome[] = [];
  const isDue = (i: number): boolean => {
    outcomes.length = i;
    outcomes[i] = 'skipped';
    return (steps[i] as Step).condition({ outcomes, inTransaction: session.inTransaction });
  };
  const fail = (i: number, error: unknown): void => {
    outcomes[i] = 'error';
    runner.failed(i, error);
  };
  const run = async (i: number): Promise<void> => {
    if (!isDue(i)) return;
    try {
      await runner.run(i, (steps[i] as Step).statement);
      outcomes[i] = 'ok';
    } catch (error) {
      if (error instanceof TransactionLost) throw error;
      fail(i, error);
    }
  };
  try {
    await runSteps(session, { count: steps.length, run, rewind: (step) => runner.rewind(step) });
  } catch (error) {
    if (!(error instanceof TransactionLost) || session.commits === commits) throw error;
    // The client has to hear which steps are committed.
    fail(outcomes.length - 1, error);
    for (let i = outcomes.length; i < steps.length; i++) {
      if (isDue(i)) fail(i, error);
      await giveWay(UNKNOWN_WORK);
    }
  }
}
