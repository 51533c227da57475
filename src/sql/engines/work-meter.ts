import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';
import { allocationsPerCheck } from './compile-budget.ts';
import type { FunctionLocation } from './function-locations.ts';
import type { EngineLimits } from './limits.ts';
import { instantiate } from './small-modules.ts';

/** The unit of work is one operation on one byte, in the worst case. */
const costs = {
  /**
   * The time is checked after this much work. A single function call that may need more does not
   * run on the main thread.
   */
  workPerCheck: 8_000_000,
  /** The cost of each byte that SQLite allocates or passes to a function. */
  workPerByte: 16,
  workPerAllocation: 512,
  /** Smaller allocations, which include pages, are counted without calling JavaScript. */
  largeBytes: 8192,
  largeGrowthBytes: 1500,
  /** The longest result that a function of unknown cost may return on the main thread. */
  unknownValueBytes: 4096,
} as const;

/** The number of VM steps between calls to the meter. */
const stepsPerTick = 25;

/**
 * The functions whose cost is known: at most one pass over the arguments for each byte outside the
 * largest one, as when `instr` searches a document for a word. Every other function is taken to be
 * quadratic in its input, so omitting one here is safe. It only moves to an SQL thread sooner.
 */
const knownFunctions: ReadonlySet<string> = new Set(
  `abs avg count max min nullif round sum total typeof
  first_value last_value nth_value
  concat glob group_concat instr length like lower ltrim octet_length replace rtrim string_agg
  substr substring trim unicode upper
  -> ->> json json_array json_array_length json_extract json_group_array json_group_object
  json_object json_remove json_type json_valid jsonb jsonb_array jsonb_extract jsonb_group_array
  jsonb_group_object jsonb_object jsonb_remove`.split(/\s+/),
);

/** The decisions that the meter asks for. `connection` is a `sqlite3 *`. */
export interface WorkChecks {
  /** Returns true to interrupt SQLite between two VM steps. */
  progress(connection: number): boolean;
  /** Returns true to interrupt SQLite at a function call. */
  stopsCall(connection: number, isLong: boolean): boolean;
  /** Called once per `allocationsPerCheck` allocations. Returns true to fail this one. */
  exceedsCompileBudget(): boolean;
  /** Called for a large allocation, or when a check is overdue. Returns true to fail it. */
  refusesAllocation(sizeBytes: number, isOverdue: boolean, inUnknownCall: boolean): boolean;
  /** Called when SQLite enlarges an array. */
  grows(sizeBytes: number): void;
}

/**
 * Decides when a statement's time is checked. Counting VM steps is not enough, because one step can
 * do any amount of work. The meter therefore also sits in SQLite's allocator and in front of every
 * SQL function, where it sees each call, whichever part of the statement or schema it comes from.
 */
export class WorkMeter {
  /** The progress handler, which SQLite must call every `stepsPerTick` steps. */
  readonly tick: WebAssembly.ExportValue;
  readonly stepsPerTick: number;
  /** Forgets the work since the last check. */
  readonly reset: () => void;
  readonly #table: WebAssembly.Table;
  readonly #exports: Record<string, WebAssembly.ExportValue>;
  readonly #minWorkPerStep: number;
  #largestBytes = -1;

  constructor(build: SqliteBuild, limits: EngineLimits, checks: WorkChecks) {
    const { api, memory, table } = build;
    const { malloc, realloc } = build.stackGuard.allocator;
    const message = memory.permanentCString('interrupted');
    const interruptCall = (context: number): void => {
      api.sqlite3_result_error(context, message, -1);
      api.sqlite3_result_error_code(context, resultCode.interrupt);
    };
    this.#exports = instantiate('workMeter', {
      ...costs,
      ...(limits.checksEveryAllocation && { workPerAllocation: 3 * costs.workPerCheck }),
      ...checks,
      allocationsPerCheck,
      maxValueBytes: limits.valueBytes,
      memory: memory.shared,
      malloc: table.get(malloc),
      realloc: table.get(realloc),
      connectionOf: api.sqlite3_context_db_handle,
      setLimit: api.sqlite3_limit,
      interruptCall,
      refusesAllocation: (sizeBytes: number, isOverdue: number, unknownCalls: number) =>
        checks.refusesAllocation(sizeBytes, isOverdue !== 0, unknownCalls > 0),
      stopsCall: (context: number, isLong: number) => {
        const stops = checks.stopsCall(api.sqlite3_context_db_handle(context), isLong !== 0);
        if (stops) interruptCall(context);
        return stops;
      },
    });
    table.set(malloc, this.#exports.malloc);
    table.set(realloc, this.#exports.realloc);
    this.tick = this.#exports.tick;
    this.reset = this.#exports.reset;
    this.stepsPerTick = Math.min(stepsPerTick, limits.stepsPerCheck);
    this.#table = table;
    this.#minWorkPerStep = costs.workPerCheck / limits.stepsPerCheck;
    this.expectValuesOf(0);
  }

  /** Charges every VM step as if it read a value of this size. */
  expectValuesOf(largestBytes: number): void {
    if (largestBytes === this.#largestBytes) return;
    this.#largestBytes = largestBytes;
    this.#exports.setWorkPerTick(this.stepsPerTick * Math.max(this.#minWorkPerStep, largestBytes));
  }

  /** Puts the meter in front of SQLite's functions. */
  wrap(locations: readonly FunctionLocation[]): void {
    const unknown = new Set(
      locations.filter(({ name }) => !knownFunctions.has(name)).map(({ index }) => index),
    );
    for (const [index, { isAuxiliary }] of new Map(locations.map((one) => [one.index, one]))) {
      const imports = { ...this.#exports, run: this.#table.get(index) };
      const wrappers = instantiate(isAuxiliary ? 'meteredAuxiliary' : 'meteredFunction', imports);
      this.#table.set(index, unknown.has(index) ? wrappers.unknown : wrappers.known);
    }
  }
}
