const KIB = 1024;
const MIB = 1024 ** 2;

/** The memory that a busy server needs with any settings: Node.js, the program, and two heaps. */
const fixedBytes = 192 * MIB;
/** With less than this to divide, a server cannot run large statements. */
const leastDividedBytes = 128 * MIB;

/** The smallest `--memory-limit`, if `--memory` is not set. */
export const leastMemoryLimit = fixedBytes + leastDividedBytes;

/** The limits on clients whose defaults shrink with `--memory-limit`. */
export type ClientLimits = Record<
  | 'maxClientMemory'
  | 'maxConnections'
  | 'maxDatabases'
  | 'maxLiveMemory'
  | 'maxMessageSize'
  | 'maxReturningSize'
  | 'maxStatementSize'
  | 'maxSubscriptions'
  | 'maxValueSize'
  | 'sqlThreads',
  number
>;

/**
 * How a server divides a limit on its memory. The shares add up to more than the limit, because
 * they are rarely full at the same time. `MemoryGuard` covers the moments when they are.
 */
export interface MemoryBudget {
  readonly limitBytes: number;
  /** The page cache. */
  readonly cacheBytes: number;
  /** The applied log that stays in memory. As much may wait for the disk, and for each follower. */
  readonly logBytes: number;
  /** Dead buffers that a thread may pile up before it collects its garbage. */
  readonly garbageBytes: number;
  /** The heap of SQLite on the main thread, which never shrinks. */
  readonly engineBytes: number;
  /** The JavaScript heaps have to stay small, at the price of more frequent collections. */
  readonly hasSmallHeaps: boolean;
  readonly clients: Readonly<ClientLimits>;
}

/** The smallest limit that leaves room for a page cache of the size that `--memory` asks for. */
export function smallestMemoryLimit(memory: number | undefined): number {
  const beyondShare = Math.max(0, (memory ?? 0) - leastDividedBytes / 4);
  return leastMemoryLimit + Math.ceil(beyondShare / MIB) * MIB;
}

/**
 * Divides a limit. One that is too small is divided like the smallest one.
 * @param memory the value of `--memory`, if the operator has set it
 */
export function divideMemory(limitBytes: number, memory: number | undefined): MemoryBudget {
  const dividedBytes = Math.max(leastDividedBytes, limitBytes - fixedBytes);
  // The other shares stop growing at their usual defaults, so a large limit goes to the cache.
  const cacheBytes = memory ?? Math.max(dividedBytes / 4, limitBytes / 2 - 512 * MIB);
  // A cache that is larger than its quarter leaves less for everything else.
  const besideCache = ((dividedBytes - cacheBytes) * 4) / 3;
  const bytes = Math.max(leastDividedBytes, Math.min(dividedBytes, besideCache));
  const share = (divisor: number): number => Math.floor(bytes / divisor / MIB) * MIB;
  const count = (divisor: number, bytesEach: number): number =>
    Math.floor(bytes / divisor / bytesEach);
  return {
    limitBytes,
    cacheBytes: memory ?? Math.floor(cacheBytes / MIB) * MIB,
    logBytes: Math.min(64 * MIB, share(32)),
    garbageBytes: share(20),
    engineBytes: share(3),
    hasSmallHeaps: bytes < 768 * MIB,
    clients: {
      maxClientMemory: share(8),
      maxConnections: count(4, 80 * KIB),
      maxDatabases: count(8, 20 * KIB),
      maxLiveMemory: share(8),
      maxMessageSize: share(20),
      maxReturningSize: share(32),
      maxStatementSize: share(40),
      maxSubscriptions: count(8, 40 * KIB),
      maxValueSize: share(20),
      sqlThreads: Math.max(2, count(1, 80 * MIB)),
    },
  };
}
