import { RepeatedLog } from './backing/repeated-log.ts';
import { BufferPool, type BufferPoolDependencies } from './pool/buffer-pool.ts';
import { Freeing } from './versions/freeing.ts';
import { PageNodes } from './versions/page-map.ts';

/** Limits on what clients may write. Entries of other leaders are applied in any case. */
export interface PageStoreLimits {
  /** Most pages that one transaction may change; more is SQLITE_FULL (13). */
  readonly transactionPages: number;
  /** A transaction that changes more pages goes into the log in parts, if all members of the cluster know parts. */
  readonly entryPages: number;
  /** Most pages of one database. A database that has more may change, but not grow. */
  readonly databasePages: number;
  /**
   * Most pages of all databases together. When there are more, databases may change, but not grow. The old versions
   * of changed pages may take as much again: so one transaction can change everything.
   */
  readonly allPages: number;
  /** The size of the page cache, if it is smaller than `allPages`. It never causes a refusal. */
  readonly cachedPages?: number;
  /** Writers wait for a checkpoint while a start has applied more of the log: see `RepeatedLog`. */
  readonly repeatedLogBytes: number;
}

/**
 * A transaction may not change more pages if it has to go into the log as one entry: 480 MiB. An entry travels as one message, and C
 * servers take messages of up to 500 MiB.
 */
export const largestEntryPages = 122_880;

/** What a transaction may do that begins now. */
export interface PageCapacity {
  /** How many pages the memory for data still takes. */
  readonly growth: number;
  /** How many pages it still takes when old versions of changed pages are counted. */
  readonly changes: number;
  /** All members of the cluster know transactions in parts. */
  readonly takesParts: boolean;
}

const defaultLimits: PageStoreLimits = {
  transactionPages: Number.POSITIVE_INFINITY,
  /** 512 KiB. Small writes to other databases wait until such entries are on the disks. */
  entryPages: 128,
  databasePages: Number.POSITIVE_INFINITY,
  allPages: Number.POSITIVE_INFINITY,
  repeatedLogBytes: Number.POSITIVE_INFINITY,
};

/** Why a database of `before` pages may not become `after` pages long. These are names of errors. */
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

/** Why a transaction may not change another page. These are names of errors. */
export function refusalOfChange(
  limits: PageStoreLimits,
  { changes, takesParts }: PageCapacity,
  changed: number,
): 'transactionTooLarge' | 'tooLargeForMembers' | 'memoryFull' | undefined {
  if (changed >= limits.transactionPages) return 'transactionTooLarge';
  const beyond = Math.max(0, changed - largestEntryPages);
  if (changed >= largestEntryPages && !takesParts) return 'tooLargeForMembers';
  // The log keeps all parts in memory until the transaction has ended.
  return changed + beyond >= changes ? 'memoryFull' : undefined;
}

/** What the databases of this server share: memory for pages, limits, and the permission to write. */
export class PageStore {
  readonly limits: PageStoreLimits;
  readonly memory: BufferPool;
  readonly nodes = new PageNodes();
  readonly freeing = new Freeing();
  /** Pages of all databases together, without old versions. */
  dataPages = 0;
  /** This server leads: while false, every attempt to write is refused with 10250 ("not leader"). */
  leading = false;
  /** This server leads, but too many disks are full: see `Database.startVersion`. */
  refusesWrites = false;
  /** Whether the log can store a transaction of so many pages. */
  logHasRoomFor: (pages: number) => boolean = () => true;
  /** All members of the cluster know transactions in parts. */
  takesParts = false;

  constructor(limits: Partial<PageStoreLimits> = {}, deps?: BufferPoolDependencies) {
    this.limits = { ...defaultLimits, ...limits };
    this.repeatedLog = new RepeatedLog(this.limits.repeatedLogBytes);
    this.memory = new BufferPool(deps);
    this.memory.mostFrames = this.limits.cachedPages ?? this.limits.allPages;
  }

  /** How many pages the databases may grow, and how many they may change. */
  get capacity(): PageCapacity {
    const { allPages } = this.limits;
    const { livePages, dirtyPages } = this.memory;
    return {
      growth: allPages - this.dataPages + livePages - dirtyPages,
      changes: 2 * allPages - dirtyPages,
      takesParts: this.takesParts,
    };
  }

  /** The same for a transaction whose pages go to the disk while they arrive. */
  get capacityOnDisk(): PageCapacity {
    if (this.memory.deps.createSpillFile === undefined) return this.capacity;
    const unlimited = Number.POSITIVE_INFINITY;
    return { ...this.capacity, growth: unlimited, changes: unlimited };
  }

  /** Pages of all committed transactions so far. */
  changedPages = 0;
  /** How many of `changedPages` the last checkpoint has. Infinite: pages never leave the memory. */
  checkpointedPages = Number.POSITIVE_INFINITY;

  /** The part of the log that the start of this server has applied again. */
  readonly repeatedLog: RepeatedLog;

  /** So many pages have changed since the last checkpoint that writers should wait for the next one. */
  get awaitsCheckpoint(): boolean {
    if (this.repeatedLog.isTooLong) return true;
    const allPages = this.limits.cachedPages ?? this.limits.allPages;
    const isCrowded = this.memory.dirtyPages > allPages / 2;
    return isCrowded && this.changedPages - this.checkpointedPages > allPages / 4;
  }

  /** See `WriteStore`. */
  get forCopies(): PageStore {
    return this;
  }

  /** Pages in use by all versions of all databases and by open transactions. */
  get livePages(): number {
    return this.memory.livePages;
  }

  /** Memory taken for pages, free ones included. */
  get reservedBytes(): number {
    return this.memory.reservedBytes;
  }
}
