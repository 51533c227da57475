import type { PagedDatabase } from '../../vfs/files/paged-database.ts';
import type { StopCheck } from '../engine.ts';

/** How many allocations, and how many calls to `refusesAction`, lead to a check of the budget. */
export const allocationsPerCheck = 128;
const actionsPerCheck = 16;

/**
 * How long the main thread may compile a statement. The time between two checks only counts up to
 * `maxGapMs`, so that a wait for a CPU does not make a small statement look large.
 */
const briefMs = 20;
const maxGapMs = 5;
/**
 * The same for loading the schema. It is generous, because every statement has to run on an SQL
 * thread if the main thread cannot load the schema.
 */
const schemaMs = 1000;

/** The most comparisons of names for one join on the main thread: a natural join of six tables. */
const maxJoinComparisons = 60_000_000;
/**
 * The depth of an expression once nested queries have been substituted into it. SQLite recurses
 * through it without allocating, unseen by the `StackGuard`. The first limit protects the main
 * thread's JavaScript stack, and the second the stack in linear memory.
 */
export const maxDepth = { mainThread: 1200, anyThread: 2300 } as const;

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

/**
 * After a failed allocation, SQLite may still read a long literal once for each term that it has
 * built. On the main thread, this limits the allocations times the largest earlier block.
 */
const maxPendingWork = 100_000_000;

/** Why the budget refused an allocation. */
export type CompileRefusal = 'stopped' | 'exhausted' | 'tooDeep';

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
  #largestBytes = 0;
  #pendingWork = 0;
  /** The height of the tallest expression at each level of nested queries, and their sum. */
  readonly #heights = new Map<number, number>();
  #depth = 0;
  #checkedAt: number | undefined;
  readonly #now: (() => number) | undefined;
  /** Returns the database whose schema SQLite is loading, if it is. */
  readonly #loading: () => PagedDatabase | undefined;
  #loadingMs = 0;
  /** The cookie of each schema that took too long to load, so that the next attempt is short. */
  readonly #hugeSchemas = new WeakMap<PagedDatabase, number>();

  /** @param now see `EngineLimits.now` */
  constructor(now: (() => number) | undefined, loading: () => PagedDatabase | undefined) {
    this.#now = now;
    this.#loading = loading;
  }

  /**
   * Starts a budget for compiling one statement.
   * @param shouldStop the statement's progress handler. Undefined for the server's internal SQL,
   * which has no budget
   */
  begin(shouldStop: StopCheck | undefined, allocations: number, textBytes: number): void {
    this.#shouldStop = shouldStop;
    this.restart();
    this.#actions = 0;
    this.#loadingMs = 0;
    this.#largestBytes = 0;
    this.#checkedAt = undefined;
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
   * Called when SQLite compiles during a step, after a schema change or for a virtual table. The end
   * of such a compilation cannot always be detected, so no allocation limit applies. The budget only
   * moves the statement to an SQL thread if compiling takes long.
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
    this.#usedMs = 0;
    this.#pendingWork = 0;
    this.#forgetHeights();
  }

  #forgetHeights(): void {
    if (this.#depth > 0) this.#heights.clear();
    this.#depth = 0;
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

  /** Records a large allocation, which may hold a literal. */
  noteBlock(sizeBytes: number): void {
    this.#largestBytes = Math.max(this.#largestBytes, sizeBytes);
  }

  /** Called by the authorizer and `hookCompiler`. Returns true if the compilation must fail. */
  refusesAction(): boolean {
    const isDue = ++this.#actions % actionsPerCheck === 0 || this.#refusal !== undefined;
    return isDue && this.refuses(0);
  }

  /** Returns true if the compilation must fail rather than compare this many names in a join. */
  refusesSelect(comparisons: number): boolean {
    // SQLite expands all parts of a query before it resolves any, so these belong to another query.
    this.#forgetHeights();
    if (comparisons > maxJoinComparisons) return this.#movesToThread();
    return comparisons > 0 && this.refuses(0);
  }

  /**
   * Returns true if the compilation must fail because of an operator or function call. SQLite limits
   * the height of each expression, but may then substitute those of nested queries into each other.
   * @param scope identifies the level of nesting
   */
  refusesExpression(scope: number, height: number): boolean {
    if (this.#shouldStop === undefined) return false;
    const growth = height - (this.#heights.get(scope) ?? 1);
    if (growth <= 0) return false;
    this.#heights.set(scope, height);
    this.#depth += growth;
    if (this.#depth <= maxDepth.mainThread || this.#loading() !== undefined) return false;
    if (this.#depth <= maxDepth.anyThread) return this.#movesToThread();
    this.#refusal = 'tooDeep';
    return true;
  }

  /** Refuses the compilation, provided that an SQL thread can take it over. */
  #movesToThread(): boolean {
    if (this.#shouldStop === undefined || this.#loading() !== undefined) return false;
    if (this.#isBrief) this.#refusal = 'exhausted';
    else if (this.#shouldStop(true)) this.#refusal = 'stopped';
    return this.#refusal !== undefined;
  }

  /** Counts more allocations, checks the time, and returns true if the compilation must fail. */
  refuses(allocations: number): boolean {
    if (this.#shouldStop === undefined) return false;
    const loading = this.#loading();
    if (loading === undefined) {
      this.#allocations += allocations;
      this.#pendingWork += allocations * this.#largestBytes;
    }
    const isLate = this.#now !== undefined && this.#isLate(this.#now(), loading);
    if (this.#allocations <= briefAllocations && !isLate) return false;
    if (this.#allocations > this.#limit || (isLate && this.#isBrief)) this.#refusal = 'exhausted';
    else if (this.#shouldStop(true)) this.#refusal = 'stopped';
    return this.#refusal !== undefined;
  }

  #isLate(now: number, database: PagedDatabase | undefined): boolean {
    const ms = Math.min(now - (this.#checkedAt ?? now), maxGapMs);
    this.#checkedAt = now;
    if (database !== undefined) {
      this.#loadingMs += ms;
      if (this.#loadingMs > schemaMs) this.#hugeSchemas.set(database, database.schemaCookie);
      return this.#loadingMs > briefMs && this.#hugeSchemas.get(database) === database.schemaCookie;
    }
    this.#usedMs += ms;
    return this.#usedMs > briefMs || this.#pendingWork > maxPendingWork;
  }

  takeRefusal(): CompileRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }
}
