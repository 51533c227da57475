import type { StopCheck } from '../engine.ts';

/** How many allocations, and how many calls to the authorizer, lead to a check of the budget. */
export const allocationsPerCheck = 128;
const actionsPerCheck = 32;

/**
 * How long the main thread may compile a statement. The time between two checks only counts up to
 * `longestGapMs`, so that a wait for a CPU does not make a small statement look large.
 */
const briefMs = 20;
const longestGapMs = 5;
/**
 * The same for a few definitions in the schema. It is generous, because every statement has to run
 * on an SQL thread if the main thread cannot load the schema.
 */
const definitionsMs = 100;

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
 * compilation by making one fail. On the main thread it also limits the time, because name
 * resolution and query planning can take long with few allocations.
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
  #isBrief = false;
  #actions = 0;
  #usedMs = 0;
  #checkedAt: number | undefined;
  readonly #now: (() => number) | undefined;
  readonly #isLoadingSchema: () => boolean;

  /** @param now see `EngineLimits.now` */
  constructor(now: (() => number) | undefined, isLoadingSchema: () => boolean) {
    this.#now = now;
    this.#isLoadingSchema = isLoadingSchema;
  }

  /**
   * Starts a budget for compiling one statement.
   * @param shouldStop the statement's progress handler. Undefined for the server's internal SQL,
   * which has no budget
   */
  begin(shouldStop: StopCheck | undefined, allocations: number, textBytes: number): void {
    this.#shouldStop = shouldStop;
    this.restart();
    this.#isBrief = allocations === briefAllocations;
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
   * Resets the budget while SQLite loads the schema, so that a large schema is not
   * charged to the statement.
   */
  restart(): void {
    this.#allocations = 0;
    this.#actions = 0;
    this.#usedMs = 0;
    this.#checkedAt = undefined;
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

  /** Called by the authorizer. Returns true if the compilation must fail. */
  refusesAction(): boolean {
    return ++this.#actions % actionsPerCheck === 0 && this.refuses(0);
  }

  /** Counts more allocations, checks the time, and returns true if the compilation must fail. */
  refuses(allocations: number): boolean {
    if (this.#shouldStop === undefined) return false;
    const now = this.#now?.() ?? 0;
    this.#usedMs += Math.min(now - (this.#checkedAt ?? now), longestGapMs);
    this.#checkedAt = now;
    this.#allocations += allocations;
    const isLate =
      this.#usedMs > briefMs && (this.#usedMs > definitionsMs || !this.#isLoadingSchema());
    if (this.#allocations <= briefAllocations && !isLate) return false;
    if (this.#allocations > this.#limit || (isLate && this.#isBrief)) this.#refusal = 'exhausted';
    else if (this.#shouldStop(true)) this.#refusal = 'stopped';
    return this.#refusal !== undefined;
  }

  takeRefusal(): CompileRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }
}
