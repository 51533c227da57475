import type { SharedUse } from '../../vfs/files/temporary-space.ts';

/** Limits for SQL statements, mostly for their memory. */
export interface EngineLimits {
  /** The longest SQL statement (SQLITE_LIMIT_SQL_LENGTH). A longer one fails with SQLITE_TOOBIG (18). */
  readonly statementBytes: number;
  /** The longest value or row (SQLITE_LIMIT_LENGTH). */
  readonly valueBytes: number;
  /** SQLite asks whether a statement has to stop after this many steps of its virtual machine: about every 20 µs. */
  readonly stepsPerCheck: number;
  /** The size of all temporary data together: temporary tables, large sorts, journals. See `TemporarySpace`. */
  readonly temporaryBytes: number;
  /** Shares `temporaryBytes` with the engines of other threads. Undefined: this engine has all of it. */
  readonly temporaryUse: SharedUse | undefined;
  /** An engine keeps this part of its temporary files in memory, and puts the rest on the disk if it can. */
  readonly temporaryFileBytes: number;
  /** What the engine's own memory grows by counts as temporary, too. For an engine that only runs long statements. */
  readonly countsMemory: boolean;
  /** Whether the engine's memory may grow by `moreBytes` to `sizeBytes`. Otherwise the statement fails with `memoryLimit`. */
  readonly mayGrow?: ((moreBytes: number, sizeBytes: number) => boolean) | undefined;
  /**
   * The page cache of a session's SQL connection. It is small, because there may be ten thousand idle connections, and a page
   * that is not in the cache costs less than a microsecond.
   */
  readonly cachePages: number;
  /** The page cache of a read connection. All sessions of a database share it, so it can be larger. */
  readonly readerCachePages: number;
  /** An unknown name in double quotes counts as a string, as in SQLite of Linux distributions. Otherwise it is an error. */
  readonly doubleQuotedStrings: boolean;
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
  doubleQuotedStrings: true,
};
