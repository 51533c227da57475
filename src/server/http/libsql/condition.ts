import { fieldsOf, listOf, malformed } from './input.ts';

export type StepOutcome = 'ok' | 'error' | 'skipped';

/** How far a batch has come. */
export interface Progress {
  readonly outcomes: readonly StepOutcome[];
  readonly inTransaction: boolean;
}

/** Whether a step of a batch runs. */
export type Condition = (progress: Progress) => boolean;

const always: Condition = () => true;

/** The condition of a step, which may be missing. @throws HttpError */
export function conditionFrom(input: unknown): Condition {
  return input === undefined || input === null ? always : nestedFrom(input, 1);
}

/** Clients nest two or three. Many thousands would exhaust the stack. */
const MAX_DEPTH = 1000;

function nestedFrom(input: unknown, depth: number): Condition {
  if (depth > MAX_DEPTH) throw malformed(`conditions are nested more than ${MAX_DEPTH} deep`);
  const { cond, conds, step, type } = fieldsOf(input, 'a condition');
  const inner = (one: unknown): Condition => nestedFrom(one, depth + 1);
  switch (type) {
    case 'ok':
    case 'error':
      return ({ outcomes }) => outcomes[Number(step)] === type;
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
  throw malformed(`there is no condition of the type ${String(type)}`);
}
