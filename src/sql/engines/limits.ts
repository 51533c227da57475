import type { SharedUse } from '../../vfs/files/temporary-space.ts';

/** Limits on SQL statements, mostly on their memory use. */
export interface EngineLimits {
  /**
   * The maximum length of an SQL statement (SQLITE_LIMIT_SQL_LENGTH). A longer one fails with
   * SQLITE_TOOBIG (18).
   */
  readonly statementBytes: number;
  /** The maximum size of a value or row (SQLITE_LIMIT_LENGTH). */
  readonly valueBytes: number;
  /**
   * The most VM steps between two checks of a statement's time (see `WorkMeter`). The default
   * corresponds to about 20 µs.
   */
  readonly stepsPerCheck: number;
  /** Makes every allocation a point at which a statement can be stopped, as any of them may be. */
  readonly checksEveryAllocation?: boolean;
  /** A monotonic clock in milliseconds. Without it, `CompileBudget` only counts allocations. */
  readonly now?: (() => number) | undefined;
  /**
   * The total size of all temporary data, including temporary tables, large sorts and journals. See
   * `TemporarySpace`.
   */
  readonly temporaryBytes: number;
  /**
   * The usage counter through which the engines on all threads share the `temporaryBytes` limit. If
   * undefined, this engine has the whole allowance.
   */
  readonly temporaryUse: SharedUse | undefined;
  /**
   * How much temporary file data an engine keeps in memory. The rest spills to disk if possible.
   */
  readonly temporaryFileBytes: number;
  /**
   * If true, growth of the engine's own memory also counts as temporary data. Intended for engines
   * that only run long statements.
   */
  readonly countsMemory: boolean;
  /**
   * Returns whether the engine's memory may grow by `moreBytes` to `sizeBytes`. If not, the
   * engine asks again without the `spareBytes` that it does not need yet, and then fails the
   * statement with `memoryLimit`.
   */
  readonly mayGrow?:
    | ((moreBytes: number, sizeBytes: number, spareBytes: number) => boolean)
    | undefined;
  /**
   * The page cache size of a session's SQL connection. It is small because there may be ten
   * thousand idle connections, and a cache miss costs less than a microsecond.
   */
  readonly cachePages: number;
  /**
   * The page cache size of a shared connection. It can be larger, because all sessions of a database
   * share it.
   */
  readonly readerCachePages: number;
}

export const defaultEngineLimits: EngineLimits = {
  statementBytes: 1_000_000,
  valueBytes: 268_435_456,
  stepsPerCheck: 1000,
  temporaryBytes: 2_147_483_648,
  temporaryUse: undefined,
  temporaryFileBytes: 67_108_864,
  countsMemory: false,
  cachePages: 10,
  readerCachePages: 512,
};

/** An SQL thread runs the statements that need much memory. */
export const sqlThreadLimits = {
  countsMemory: true,
} as const satisfies Partial<EngineLimits>;
