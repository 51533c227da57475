import type { ServerId } from '../base/ids.ts';
import type { CapabilityReport } from '../protocol/capabilities.ts';
import { ReplayedLog } from './backing/replayed-log.ts';
import { BufferPool, type BufferPoolDependencies } from './pool/buffer-pool.ts';
import { Freeing } from './versions/freeing.ts';
import { PageNodes } from './versions/page-map.ts';

/** Limits on what clients may write. Entries from other leaders are applied regardless. */
export interface PageStoreLimits {
  /**
   * The maximum number of pages that one transaction may change. Exceeding it fails with
   * SQLITE_FULL (13).
   */
  readonly transactionPages: number;
  /**
   * A transaction that changes more pages than this is split into several log entries (parts),
   * provided that all cluster members support that.
   */
  readonly entryPages: number;
  /**
   * The maximum number of pages in one database. A larger database may still be modified, but
   * cannot grow.
   */
  readonly databasePages: number;
  /**
   * The maximum number of pages across all databases. At this limit, databases can still be
   * modified but cannot grow. Old versions of changed pages have a separate allowance of the same
   * size, so that a single transaction can rewrite everything.
   */
  readonly allPages: number;
  /**
   * The size of the page cache, if it is smaller than `allPages`. This limit never causes a write
   * to be rejected.
   */
  readonly cachedPages?: number;
  /**
   * If startup had to replay more than this many bytes of log, writers wait for a checkpoint to
   * complete, so that the next restart has less to replay. See `ReplayedLog`.
   */
  readonly repeatedLogBytes: number;
}

/**
 * The maximum number of pages in a transaction that has to be logged as a single entry. At 4 KiB
 * per page, this is 480 MiB. An entry is sent as one message, and C dqlite servers accept messages
 * of up to 500 MiB.
 */
export const maxEntryPages = 122_880;

/**
 * How many pages a transaction that starts now may add and change before it hits the server's
 * limits.
 */
export interface PageCapacity {
  /** The number of pages by which the data may still grow. */
  readonly growth: number;
  /**
   * The number of pages that may still be changed, given that old versions of changed pages take up
   * memory too.
   */
  readonly changes: number;
  /** True if all cluster members support transactions that span several log entries. */
  readonly takesParts: boolean;
  /** The database's `max-size` setting, in pages. See max-size.ts. */
  readonly maxPages?: number;
}

const defaultLimits: PageStoreLimits = {
  transactionPages: Number.POSITIVE_INFINITY,
  /**
   * 128 pages are 512 KiB. Log entries are kept this small because a small write to another
   * database has to wait until the entry ahead of it has been persisted.
   */
  entryPages: 128,
  databasePages: Number.POSITIVE_INFINITY,
  allPages: Number.POSITIVE_INFINITY,
  repeatedLogBytes: Number.POSITIVE_INFINITY,
};

/**
 * Returns the name of the error that prevents a database from growing from `before` to `after`
 * pages, if any.
 */
export function refusalOfGrowth(
  limits: PageStoreLimits,
  capacity: PageCapacity,
  before: number,
  after: number,
): 'databaseFull' | 'memoryFull' | undefined {
  if (after <= before) return undefined;
  if (after > limits.databasePages) return 'databaseFull';
  return after - before > capacity.growth ? 'memoryFull' : undefined;
}

/**
 * Returns the name of the error that prevents a transaction from changing one more page, if any.
 */
export function refusalOfChange(
  limits: PageStoreLimits,
  { changes, takesParts }: PageCapacity,
  changed: number,
): 'transactionTooLarge' | 'tooLargeForMembers' | 'memoryFull' | undefined {
  if (changed >= limits.transactionPages) return 'transactionTooLarge';
  const beyond = Math.max(0, changed - maxEntryPages);
  if (changed >= maxEntryPages && !takesParts) return 'tooLargeForMembers';
  // Pages beyond `maxEntryPages` are counted twice, because the Raft log also keeps all entries
  // of a large transaction in memory until the transaction ends.
  return changed + beyond >= changes ? 'memoryFull' : undefined;
}

/**
 * The state shared by all databases on this server: page memory, limits, and whether writes are
 * allowed.
 */
export class PageStore {
  readonly limits: PageStoreLimits;
  readonly memory: BufferPool;
  readonly nodes = new PageNodes();
  readonly freeing = new Freeing();
  /** The cuts that have not been released. */
  readonly cuts = new Set<{ preserve(database: { readonly serial: number }): void }>();
  /** See `Database.serial`. */
  lastSerial = 0;
  /** The total number of pages in all databases, excluding old versions. */
  dataPages = 0;
  /**
   * True if this server is the leader. While false, every write fails with 10250 ("not leader").
   */
  leading = false;
  /**
   * True if this server is the leader but rejects writes, because its own disk is full or too many
   * disks in the cluster are. See `Database.startVersion`.
   */
  refusesWrites = false;
  /** Returns whether the log has room for a transaction of this many pages. */
  logHasRoomFor: (pages: number) => boolean = () => true;
  /** True if all cluster members support transactions that span several log entries. */
  takesParts = false;
  /** Returns whether all cluster members accept pages as deltas. */
  takesDeltas: () => boolean = () => false;
  /** The capabilities of this server, and of each member that has responded to it. */
  readonly memberCapabilities = new Map<ServerId, CapabilityReport>();

  constructor(limits: Partial<PageStoreLimits> = {}, deps?: BufferPoolDependencies) {
    this.limits = { ...defaultLimits, ...limits };
    this.repeatedLog = new ReplayedLog(this.limits.repeatedLogBytes);
    this.memory = new BufferPool(deps);
    this.memory.maxFrames = this.limits.cachedPages ?? this.limits.allPages;
  }

  /** How many pages the databases may still grow by, and how many may still be changed. */
  get capacity(): PageCapacity {
    const { allPages } = this.limits;
    const { livePages, dirtyPages } = this.memory;
    return {
      growth: allPages - this.dataPages + livePages - dirtyPages,
      changes: 2 * allPages - dirtyPages,
      takesParts: this.takesParts,
    };
  }

  /** Like `capacity`, but for a transaction whose pages spill to disk as they arrive. */
  get capacityOnDisk(): PageCapacity {
    if (this.memory.deps.createSpillFile === undefined) return this.capacity;
    const unlimited = Number.POSITIVE_INFINITY;
    return { ...this.capacity, growth: unlimited, changes: unlimited };
  }

  /** The cumulative number of pages changed by committed transactions. */
  changedPages = 0;
  /** The value of `changedPages` as of the last checkpoint. Infinite if pages are never evicted. */
  checkpointedPages = Number.POSITIVE_INFINITY;

  /** Tracks how much of the log was replayed at startup. */
  readonly repeatedLog: ReplayedLog;

  /**
   * True if so many pages have changed since the last checkpoint that writers should wait for the
   * next one.
   */
  get awaitsCheckpoint(): boolean {
    if (this.repeatedLog.isTooLong) return true;
    const allPages = this.limits.cachedPages ?? this.limits.allPages;
    const isCrowded = this.memory.dirtyPages > allPages / 2;
    return isCrowded && this.changedPages - this.checkpointedPages > allPages / 4;
  }

  /**
   * The page store that holds a copy of a temporary database while it is being transferred between
   * SQL connections. On the main thread, that is this store itself.
   */
  get forCopies(): PageStore {
    return this;
  }

  /** The number of pages in use by all versions of all databases and by open transactions. */
  get livePages(): number {
    return this.memory.livePages;
  }
}
