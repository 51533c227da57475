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
 * The worst case of a function, which is a number of passes over all its arguments: one for each
 * byte of the arguments in `patterns`.
 */
interface FunctionCost {
  /**
   * See metered-function.wat. `unknown` also limits the memory that the function may use, and
   * `formats` is for a function that may overlook the limit on the length of its result.
   */
  readonly wrapper: 'known' | 'formats' | 'unknown';
  /** A bit for each argument, starting with the lowest. The bits repeat after 32 arguments. */
  readonly patterns: number;
  /** True if the largest argument does not count, as when `instr` searches a document for a word. */
  readonly exceptLargest?: boolean;
}

/**
 * A function that is not listed below is taken to be quadratic in its input, so omitting one is
 * safe. It only moves to an SQL thread sooner.
 */
const unknownCost: FunctionCost = { wrapper: 'unknown', patterns: ~0 };

const functionCosts: ReadonlyMap<string, FunctionCost> = new Map([
  ...costing(
    { wrapper: 'known', patterns: 0 },
    `abs char concat concat_ws first_value group_concat hex lag last_value lead length lower max min
    nth_value nullif octet_length quote randomblob round string_agg subtype substr substring typeof
    unicode unistr unistr_quote upper
    json_array json_error_position json_group_array json_group_object json_object json_quote json_valid
    jsonb_array jsonb_group_array jsonb_group_object jsonb_object`,
  ),
  ...costing({ wrapper: 'formats', patterns: 0 }, 'format printf'),
  ...costing(
    { wrapper: 'known', patterns: ~0, exceptLargest: true },
    `glob instr like ltrim replace rtrim trim unhex
    -> ->> json json_array_length json_extract json_remove json_type jsonb jsonb_extract jsonb_remove`,
  ),
  // Every second argument is a path or a patch. The values between the paths are only copied.
  ...costing(
    { wrapper: 'known', patterns: 0xaaaa_aaaa },
    `json_array_insert json_insert json_patch json_replace json_set
    jsonb_array_insert jsonb_insert jsonb_patch jsonb_replace jsonb_set`,
  ),
]);

/** These aggregates do no more for a row than one VM step can, so they need no wrapper. */
const plainAggregates: ReadonlySet<string> = new Set('avg count max min sum total'.split(' '));

function costing(cost: FunctionCost, names: string): [string, FunctionCost][] {
  return names.split(/\s+/).map((name) => [name, cost]);
}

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
    const metered = locations.filter((one) => !(one.isAggregate && plainAggregates.has(one.name)));
    const costAt = new Map<number, FunctionCost>();
    for (const { index, name } of metered) {
      // Functions that share an implementation must agree on its cost.
      const cost = functionCosts.get(name) ?? unknownCost;
      costAt.set(index, (costAt.get(index) ?? cost) === cost ? cost : unknownCost);
    }
    for (const [index, { isAuxiliary }] of new Map(metered.map((one) => [one.index, one]))) {
      const { exceptLargest = false, patterns, wrapper } = costAt.get(index) ?? unknownCost;
      const run = this.#table.get(index);
      const imports = { ...this.#exports, run, patterns, exceptLargest: Number(exceptLargest) };
      const wrappers = instantiate(isAuxiliary ? 'meteredAuxiliary' : 'meteredFunction', imports);
      this.#table.set(index, wrappers[wrapper]);
    }
  }
}
