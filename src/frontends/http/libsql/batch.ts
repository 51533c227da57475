import {
  stepWork,
  unknownWork,
  type Work,
  yieldIfSliceExpired,
} from '../../../runtime/slices/time-slice.ts';
import { memoryOf } from '../../forwarding/bound-statement.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { TransactionLost } from '../../forwarding/outcomes.ts';
import { runSteps } from '../../forwarding/run-steps.ts';
import type { HeldMemory } from '../held-memory.ts';
import { type Condition, conditionFrom, type StepOutcome } from './condition.ts';
import { fieldsOf, listOf } from './input.ts';
import { type Statement, statementFrom } from './statement.ts';
import type { StoredTexts } from './stored-texts.ts';

/** The estimated memory used by one term of a condition. */
const termBytes = 100;

/** One statement of a batch, and the condition under which it runs. */
export interface Step {
  readonly condition: Condition;
  readonly statement: Statement;
}

/** Executes the steps of a batch, and collects their results for the client. */
export interface StepRunner {
  /**
   * Runs a statement.
   * @throws the statement's error
   */
  run(step: number, statement: Statement): Promise<void>;
  failed(step: number, error: unknown): void;
  /**
   * Discards the results of this step and all later ones, so that the steps can be run again.
   * Returns false if those results have already been sent to the client.
   */
  rewind(step: number): boolean;
  /** See `Forecast`. It is 0 if the runner may skip steps. */
  readonly roomBytes: number;
}

/**
 * Parses a whole batch up front, so that a malformed step cannot surface after an earlier one has
 * committed.
 * @throws HttpError
 */
export function* stepsFrom(input: unknown, stored: StoredTexts, memory: HeldMemory): Work<Step[]> {
  const steps: Step[] = [];
  for (const step of listOf(fieldsOf(input, 'a batch').steps, 'steps')) {
    const fields = fieldsOf(step, 'a step');
    const { condition, terms } = conditionFrom(fields.condition, steps.length);
    const statement = yield* statementFrom(fields.stmt, stored);
    memory.take(memoryOf(statement) + terms * termBytes);
    steps.push({ condition, statement });
    yield terms * stepWork;
  }
  return steps;
}

/**
 * Runs the steps whose conditions hold.
 * @throws TransactionLost only if no part of the batch was committed
 */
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
  let running = 0;
  const statementAt = (i: number): Statement | 'skipped' => {
    // The real outcomes replace these assumptions as the steps run.
    outcomes[running] = 'ok';
    if (!isDue(i)) return 'skipped';
    outcomes[i] = 'ok';
    return (steps[i] as Step).statement;
  };
  const run = async (i: number): Promise<void> => {
    running = i;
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
    await runSteps(session, {
      count: steps.length,
      run,
      rewind: (step) => runner.rewind(step),
      forecast: { statementAt, roomBytes: () => runner.roomBytes },
    });
  } catch (error) {
    if (!(error instanceof TransactionLost) || session.commits === commits) throw error;
    // Report the error as the result of each remaining step instead of failing the whole batch,
    // because the client must learn which of the earlier steps were committed.
    fail(running, error);
    for (let i = running + 1; i < steps.length; i++) {
      if (isDue(i)) fail(i, error);
      await yieldIfSliceExpired(unknownWork);
    }
  }
}
