import { shown } from '../body/values.ts';
import { malformed } from '../http-error.ts';
import { fieldsOf, listOf } from './input.ts';

export type StepOutcome = 'ok' | 'error' | 'skipped';

/** The state of a running batch, against which conditions are evaluated. */
export interface Progress {
  readonly outcomes: readonly StepOutcome[];
  readonly inTransaction: boolean;
}

/** Decides whether a step of a batch runs. */
export type Condition = (progress: Progress) => boolean;

const always: Condition = () => true;

/**
 * The maximum number of terms in one condition. Real clients use two or three. `jsonLimits` bounds
 * the nesting depth.
 */
const maxTerms = 10_000;

/**
 * Parses a step's optional condition, and counts its terms.
 * @param ownStep the index of the step, which may refer only to earlier ones
 * @throws HttpError
 */
export function conditionFrom(
  input: unknown,
  ownStep: number,
): { condition: Condition; terms: number } {
  const counted = { condition: always, terms: 0 };
  if (input !== undefined && input !== null)
    counted.condition = nestedFrom(input, ownStep, counted);
  return counted;
}

function nestedFrom(input: unknown, ownStep: number, counted: { terms: number }): Condition {
  if (++counted.terms > maxTerms) throw malformed(`a condition has more than ${maxTerms} parts`);
  const { cond, conds, step, type } = fieldsOf(input, 'a condition');
  const inner = (one: unknown): Condition => nestedFrom(one, ownStep, counted);
  switch (type) {
    case 'ok':
    case 'error': {
      const index = typeof step === 'number' ? step : Number(shown(step));
      if (!Number.isInteger(index) || index < 0 || index >= ownStep)
        throw malformed(
          `step ${ownStep} depends on step ${shown(step)}, which does not precede it`,
        );
      // A skipped step counts as `error`, as on libSQL's and Turso's servers.
      return ({ outcomes }) => (outcomes[index] === 'ok') === (type === 'ok');
    }
    case 'not': {
      const holds = inner(cond);
      return (progress) => !holds(progress);
    }
    case 'and': {
      const all = listOf(conds, 'conds').map(inner);
      return (progress) => all.every((holds) => holds(progress));
    }
    case 'or': {
      const all = listOf(conds, 'conds').map(inner);
      return (progress) => all.some((holds) => holds(progress));
    }
    case 'is_autocommit':
      return ({ inTransaction }) => !inTransaction;
  }
  throw malformed(`unknown condition type ${shown(type)}`);
}
