import { Failure } from '../base/errors.ts';

/** A reason why the result of an undo may be wrong. A strict undo refuses if there is any. */
export interface Caveat {
  /** A clause that can follow "because". */
  readonly cause: string;
  /** What to check after an undo that is applied anyway, as an imperative. */
  readonly check: string;
}

/** Thrown for a change that cannot be reversed exactly. */
export class Refusal extends Failure {
  /** The tables that cause the refusal. */
  readonly tables: readonly string[];

  constructor(reason: string, tables: readonly string[]) {
    super(reason);
    this.tables = tables;
  }
}

/** Thrown for an undo that can be applied, but is not known to be exact. */
export class StrictRefusal extends Refusal {
  constructor(caveats: readonly Caveat[], tables: readonly string[]) {
    super(caveats.map(({ cause }) => cause).join(', and because '), tables);
  }
}
