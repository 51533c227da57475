import type { Index } from '../../base/ids.ts';

/**
 * How fresh the data must be when a client reads from a follower. A read must satisfy both
 * `maxStalenessMs` and `atLeast`.
 */
export interface Freshness {
  /**
   * The read must see every write that was acknowledged more than this long ago. With 0, it must
   * see every write acknowledged before the read started.
   */
  readonly maxStalenessMs: number;
  /** The read must reflect all log entries up to this index. */
  readonly atLeast: Index;
}

/** The default for clients that do not specify a freshness. */
export const newest: Freshness = { maxStalenessMs: 0, atLeast: 0 as Index };
