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
 * @throws HttpError
 */
export function conditionFrom(input: unknown): { condition: Condition; terms: number } {
  const counted = { condition: always, terms: 0 };
  if (input !== undefined && input !== null) counted.condition = nestedFrom(input, counted);
  return counted;
}

function nestedFrom(input: unknown, counted: { terms: number }): Condition {
  if (++counted.terms > maxTerms) throw malformed(`a condition has more than ${maxTerms} parts`);
  const { cond, conds, step, type } = fieldsOf(input, 'a condition');
  const inner = (one: unknown): Condition => nestedFrom(one, counted);
  switch (type) {
    case 'ok':
    case 'error': {
      const index = typeof step === 'number' ? step : Number(shown(step));
      return ({ outcomes }) => outcomes[index] === type;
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
