import type { StopCheck } from '../engine.ts';
import { allocationsPerCheck } from './stack-guard.ts';

/**
 * The maximum number of allocations for compiling a statement on the main thread. It applies only
 * if an SQL thread is available to compile the statement instead.
 */
export const briefAllocations = 100_000;
/**
 * The hard limit on the allocations for compiling any statement. An allowance proportional to the
 * statement's length is added to it.
 */
export const maxAllocations = 2_000_000;
const allocationsPerByte = 4;

/** Why the budget refused an allocation. */
export type CompileRefusal = 'stopped' | 'exhausted';

/**
 * Bounds the work of compiling a statement. Views and common table expressions can double a
 * statement's size at each level of nesting, and SQLite does not call the progress handler while it
 * expands them. It does allocate memory, however, so the budget counts allocations and aborts the
 * compilation by making one fail.
 */
export class CompileBudget {
  /**
   * The progress handler of the statement being compiled. Undefined unless that is a client's
   * statement.
   */
  #shouldStop: StopCheck | undefined;
  #allocations = 0;
  #limit = 0;
  #outlastsProgress = false;
  #refusal: CompileRefusal | undefined;

  /**
   * Starts a budget for compiling one statement.
   * @param shouldStop the statement's progress handler. Undefined for the server's internal SQL,
   * which has no budget
   */
  begin(shouldStop: StopCheck | undefined, allocations: number, textBytes: number): void {
    this.#shouldStop = shouldStop;
    this.#allocations = 0;
    this.#limit = allocations + allocationsPerByte * textBytes;
    this.#outlastsProgress = false;
    this.#refusal = undefined;
  }

  /**
   * Starts a compilation budget that lasts for the whole run of a schema change. It is needed
   * because SQLite validates generated columns and views by compiling internal queries. It may do
   * so at any point in the statement, and does not call the authorizer, so the server cannot tell
   * when such a compilation starts.
   */
  beginSchemaChange(shouldStop: StopCheck | undefined): void {
    this.begin(shouldStop, maxAllocations, 0);
    this.#outlastsProgress = true;
  }

  /**
   * Called when a schema change makes SQLite recompile a running statement. There is no way to
   * detect the end of that compilation, so no allocation limit applies. The budget then serves only
   * to move the statement to an SQL thread if compiling takes long.
   */
  beginAgain(shouldStop: StopCheck | undefined): void {
    if (this.#shouldStop === undefined) this.begin(shouldStop, Number.POSITIVE_INFINITY, 0);
  }

  /**
   * Resets the allocation count while SQLite loads the schema, so that a large schema is not
   * charged to the statement.
   */
  restart(): void {
    this.#allocations = 0;
  }

  /**
   * Called when the statement makes progress, which shows that any compilation for it has finished.
   */
  progressed(): void {
    if (this.#outlastsProgress) this.restart();
    else this.end();
  }

  end(): void {
    this.#shouldStop = undefined;
  }

  /** Called periodically by the allocator. Returns true if the allocation must fail. */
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
