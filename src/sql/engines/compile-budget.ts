import type { StopCheck } from '../engine.ts';
import { allocationsPerCheck } from './stack-guard.ts';

/** The most that the main thread spends on a text that an SQL thread could compile. */
export const briefAllocations = 100_000;
/** No statement gets more, apart from what its own length accounts for. */
export const maxAllocations = 2_000_000;
const allocationsPerByte = 4;

/** Why the budget has refused memory. */
export type CompileRefusal = 'stopped' | 'exhausted';

/**
 * Bounds the compilation of a statement. Views and table expressions can double it at each level,
 * and SQLite calls no progress handler while it expands them. It does allocate, so the budget
 * counts allocations, and ends the compilation by refusing one.
 */
export class CompileBudget {
  /** Undefined while no statement of a client is being compiled. */
  #shouldStop: StopCheck | undefined;
  #allocations = 0;
  #limit = 0;
  #outlastsProgress = false;
  #refusal: CompileRefusal | undefined;

  /** @param shouldStop undefined for the server's own SQL, which has no budget */
  begin(shouldStop: StopCheck | undefined, allocations: number, textBytes: number): void {
    this.#shouldStop = shouldStop;
    this.#allocations = 0;
    this.#limit = allocations + allocationsPerByte * textBytes;
    this.#outlastsProgress = false;
    this.#refusal = undefined;
  }

  /**
   * A change of the schema begins to run. SQLite checks generated columns and views by compiling
   * queries of its own, at any point of the statement and without calling the authorizer.
   */
  beginSchemaChange(shouldStop: StopCheck | undefined): void {
    this.begin(shouldStop, maxAllocations, 0);
    this.#outlastsProgress = true;
  }

  /**
   * A running statement is being compiled again, because the schema has changed. Its end is not
   * visible, so there is no limit: the statement only gets the chance to move to an SQL thread.
   */
  beginAgain(shouldStop: StopCheck | undefined): void {
    if (this.#shouldStop === undefined) this.begin(shouldStop, Number.POSITIVE_INFINITY, 0);
  }

  /** SQLite is loading the schema, whose size does not count against the statement. */
  restart(): void {
    this.#allocations = 0;
  }

  /** The statement is running, so what was being compiled for it is finished. */
  progressed(): void {
    if (this.#outlastsProgress) this.restart();
    else this.end();
  }

  end(): void {
    this.#shouldStop = undefined;
  }

  /** The allocator calls this regularly. */
  refuses(): boolean {
    if (this.#shouldStop === undefined) return false;
    this.#allocations += allocationsPerCheck;
    if (this.#allocations <= briefAllocations) return false;
    if (this.#allocations > this.#limit) this.#refusal = 'exhausted';
    else if (this.#shouldStop(true)) this.#refusal = 'stopped';
    return this.#refusal !== undefined;
  }

  takeRefusal(): CompileRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }
}
