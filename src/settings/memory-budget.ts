const kib = 1024;
const mib = 1024 ** 2;

/**
 * The memory that a busy server needs regardless of its settings: Node.js, the program and two
 * heaps.
 */
const fixedBytes = 192 * mib;
/**
 * The minimum amount of memory in addition to `fixedBytes`. With less, a server cannot run large
 * statements.
 */
const minDividedBytes = 128 * mib;

/** The smallest valid `--memory-limit` when `--memory` is not set. */
export const minMemoryLimit = fixedBytes + minDividedBytes;

/**
 * The client limits whose defaults scale down with `--memory-limit`. `--max-value-size` is not among
 * them, because SQLite also applies it to reading values that are already stored.
 */
export type ClientLimits = Record<
  | 'connectionCache'
  | 'maxClientMemory'
  | 'maxConnections'
  | 'maxDatabases'
  | 'maxLiveMemory'
  | 'maxMessageSize'
  | 'maxReturningSize'
  | 'maxStatementSize'
  | 'maxSubscriptions'
  | 'sqlThreads',
  number
>;

/**
 * The division of a memory limit among the server's components. The shares deliberately add up to
 * more than the limit, because they are rarely all in full use at once. `MemoryGuard` steps in when
 * they are.
 */
export interface MemoryBudget {
  readonly limitBytes: number;
  /** The size of the page cache. */
  readonly cacheBytes: number;
  /**
   * How much of the applied log is kept in memory. The same amount may be queued for the disk, and
   * for each follower.
   */
  readonly logBytes: number;
  /** How much of the log may be queued for upload to the archive. */
  readonly archiveBytes: number;
  /**
   * How many bytes of unreachable buffers a thread may accumulate before it forces a garbage
   * collection.
   */
  readonly garbageBytes: number;
  /** The limit on SQLite's heap on the main thread. That heap never shrinks. */
  readonly engineBytes: number;
  /** See `SessionLimits.maxReplayBytes`. */
  readonly replayBytes: number;
  /**
   * Whether to keep the JavaScript heaps small, at the cost of more frequent garbage collection.
   */
  readonly hasSmallHeaps: boolean;
  readonly clients: Readonly<ClientLimits>;
}

/**
 * Returns the smallest memory limit that leaves room for the page cache requested by `--memory`.
 */
export function minMemoryLimitFor(memory: number | undefined): number {
  const beyondShare = Math.max(0, (memory ?? 0) - minDividedBytes / 4);
  return minMemoryLimit + Math.ceil(beyondShare / mib) * mib;
}

/**
 * Computes the budget for a memory limit. A limit below the minimum is treated as the minimum.
 * @param memory the value of `--memory`, if the operator set it
 */
export function divideMemory(limitBytes: number, memory: number | undefined): MemoryBudget {
  const dividedBytes = Math.max(minDividedBytes, limitBytes - fixedBytes);
  // Unless --memory is set, the page cache gets at least a quarter of the available memory. With a
  // large limit it gets closer to half, because the other components are capped at their usual
  // defaults and cannot use the extra memory.
  const cacheBytes = memory ?? Math.max(dividedBytes / 4, limitBytes / 2 - 512 * mib);
  // If the cache takes more than its usual quarter, the other components' shares shrink
  // accordingly. They are fractions of a total of which they normally have three quarters, so
  // multiplying the memory left beside the cache by 4/3 gives that total.
  const besideCache = ((dividedBytes - cacheBytes) * 4) / 3;
  const bytes = Math.max(minDividedBytes, Math.min(dividedBytes, besideCache));
  const share = (divisor: number): number => Math.floor(bytes / divisor / mib) * mib;
  const count = (divisor: number, bytesEach: number): number =>
    Math.floor(bytes / divisor / bytesEach);
  return {
    limitBytes,
    cacheBytes: memory ?? Math.floor(cacheBytes / mib) * mib,
    logBytes: Math.min(64 * mib, share(32)),
    archiveBytes: share(16),
    garbageBytes: share(20),
    engineBytes: share(3),
    replayBytes: share(10),
    hasSmallHeaps: bytes < 768 * mib,
    clients: {
      connectionCache: share(16),
      maxClientMemory: share(8),
      maxConnections: count(4, 80 * kib),
      maxDatabases: count(8, 20 * kib),
      maxLiveMemory: share(8),
      maxMessageSize: share(20),
      maxReturningSize: share(32),
      maxStatementSize: share(40),
      maxSubscriptions: count(8, 40 * kib),
      sqlThreads: Math.max(2, count(1, 80 * mib)),
    },
  };
}
