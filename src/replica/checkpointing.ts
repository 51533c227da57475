import { backoffMs } from '../base/backoff.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { nextTurn, TurnQuota } from '../base/next-turn.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { SnapshotData } from '../raft/types.ts';
import type { CheckpointSource, PageFile } from '../vfs/backing/checkpoint-source.ts';
import { slotsPerGroup } from '../vfs/backing/slot-table.ts';
import type {
  HeldCheckpoint,
  NewLocations,
  PinnedState,
} from '../vfs/checkpoint/checkpoint-port.ts';
import { deletedDatabasePage, trunks } from '../vfs/page-one.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { Cut } from '../vfs/versions/cut.ts';
import type { Database } from '../vfs/versions/database.ts';
import { publishCheckpointed } from '../vfs/versions/publish-steps.ts';
import type { Version } from '../vfs/versions/version.ts';
import { type FreedPages, peekAt } from './freed-pages.ts';
import { restoreDatabases } from './snapshot-reader.ts';

export interface CheckpointingDependencies {
  readonly clock: Clock;
  readonly store: PageStore;
  /** Opens a checkpoint for reading individual pages. If undefined, all pages stay in memory. */
  readonly openPageFile?: ((path: string) => Promise<PageFile>) | undefined;
  /** Requests another attempt at a failed checkpoint, even if the log has not grown. */
  readonly retryCheckpoint?: () => void;
}

/** A database together with one of its versions. */
interface VersionOf {
  readonly database: Database;
  readonly version: Version;
}

/**
 * Thresholds of page cache usage, as fractions of its size. The checkpoint file is opened for
 * reading when usage exceeds `open`. It is closed again when usage falls below `close` and all
 * pages are in memory.
 */
const fullShare = { open: 0.5, close: 0.4 };
/**
 * After startup, pages are preloaded from the checkpoint in the background until this fraction of
 * the page cache is full.
 */
export const readAheadShare = 0.9;
/**
 * The polling interval for checking whether the log has been fully replayed after startup.
 * Preloading pages from the checkpoint waits until then, so that it does not compete with the
 * replay for disk bandwidth.
 */
export const readAheadAfterMs = 1000;
/**
 * Writers are blocked when too many changes have accumulated since the last checkpoint. This is the
 * longest that they wait for the next one.
 */
export const maxWaitMs = 30_000;
/** The delay before a failed checkpoint is retried, which doubles with each failure. */
const backoff = { firstMs: 500, maxMs: 8000 };
/**
 * After a checkpoint, the new on-disk locations of pages are recorded in chunks of this many per
 * event loop turn. One chunk takes a few tenths of a millisecond.
 */
export const pagesPerTurn = 2048;
/** The same for work that only glances at each database. */
export const databasesPerTurn = 2048;
/** The number of small databases restored from a checkpoint per turn. */
const smallRestoresPerTurn = 64;

/**
 * Allows pages to be evicted from memory and read back from the newest checkpoint. The buffer pool
 * has to know where each page is in that file, so after each checkpoint the storage layer reports
 * which pages have moved.
 */
export class Checkpointing {
  readonly #deps: CheckpointingDependencies;
  /** Ensures that page locations are processed for one checkpoint at a time. */
  readonly #queue = new SerialQueue();
  #following = 0;
  #restores = 0;
  readonly #freed: FreedPages;
  readonly #onCapacity: () => void;
  #timeout: Timer | undefined;
  #retry: Timer | undefined;
  #retries = 0;

  /** @param onCapacity called whenever writers may no longer have to wait for a checkpoint */
  constructor(deps: CheckpointingDependencies, freed: FreedPages, onCapacity: () => void) {
    this.#deps = deps;
    this.#freed = freed;
    this.#onCapacity = onCapacity;
    if (deps.openPageFile !== undefined) deps.store.checkpointedPages = 0;
  }

  /**
   * Starts a timeout if writers are waiting for a checkpoint, so that they cannot wait forever.
   * Call this after pages have changed.
   */
  watch(): void {
    const { clock, store } = this.#deps;
    if (this.#timeout !== undefined || !store.awaitsCheckpoint) return;
    this.#timeout = clock.after(maxWaitMs, () => {
      this.#timeout = undefined;
      if (!store.awaitsCheckpoint) return;
      store.repeatedLog.stored(store.repeatedLog.bytes);
      this.#unblockWriters(store.changedPages);
    });
  }

  /**
   * Lets writers that are waiting for a checkpoint continue.
   * @param changedPages the value of the running counter `PageStore.changedPages` that now counts
   * as checkpointed
   */
  #unblockWriters(changedPages: number): void {
    const { openPageFile, store } = this.#deps;
    if (openPageFile === undefined) return;
    store.checkpointedPages = changedPages;
    this.#onCapacity();
  }

  #locations(): PinnedState['wantsLocations'] {
    const { openPageFile, store } = this.#deps;
    if (openPageFile === undefined) return undefined;
    this.#closeUnneeded();
    const { checkpoint, livePages, maxFrames, sources } = store.memory;
    if (checkpoint !== undefined || this.#following > 0) return 'changed';
    const isFull = livePages > maxFrames * fullShare.open;
    // A log segment or spill file keeps its disk space until its pages have another location.
    const readsOtherFiles = sources.pageCount > 0;
    return isFull || readsOtherFiles || this.#freed.isDue ? 'all' : undefined;
  }

  /**
   * Call this when a snapshot starts, and call the returned function when it ends. That function
   * always wakes the waiting writers, even if the snapshot could not be written. They may have been
   * blocked by the log that a restart would replay, or by pages that the snapshot or a reader had
   * pinned, whose release nothing else reports.
   */
  snapshotBegins(): () => void {
    const { repeatedLog } = this.#deps.store;
    const { bytes } = repeatedLog;
    return () => {
      repeatedLog.stored(bytes);
      this.#onCapacity();
    };
  }

  /**
   * Returns the hooks through which the storage layer reports where it wrote each page when it
   * checkpoints `cut`. The caller holds the cut while the checkpoint is written.
   */
  forSnapshot(cut: Cut): Pick<PinnedState, 'placed' | 'release' | 'wantsLocations'> {
    this.#retry?.cancel();
    let isPlaced = false;
    const restores = this.#restores;
    const { openPageFile, store } = this.#deps;
    const { changedPages } = store;
    const locations = this.#locations();
    // Pages can only be evicted once their locations in the checkpoint are known. If no locations
    // are being requested, this checkpoint will free no memory, so there is no reason for writers
    // to wait for it.
    if (locations === undefined && openPageFile !== undefined)
      store.checkpointedPages = changedPages;
    return {
      wantsLocations: locations,
      release: () => {
        if (locations !== undefined && !isPlaced) this.#onFailure();
      },
      placed: (changes) => {
        isPlaced = true;
        this.#retries = 0;
        // A snapshot from the leader has since replaced all databases, so these page locations
        // refer to an obsolete file.
        if (restores !== this.#restores) return changes.release();
        void this.#followLater(cut, changes).finally(() => this.#unblockWriters(changedPages));
      },
    };
  }

  /**
   * Releases the writers that were waiting for a checkpoint that has failed. They continue until
   * `memoryFull` stops them. The log then stops growing and triggers no further checkpoint, so a
   * timer has to.
   */
  #onFailure(): void {
    const { clock, retryCheckpoint, store } = this.#deps;
    this.#unblockWriters(store.changedPages);
    const { dirtyPages, maxFrames } = store.memory;
    if (retryCheckpoint === undefined || dirtyPages <= maxFrames * fullShare.open) return;
    this.#retry = clock.after(backoffMs(backoff, this.#retries++), retryCheckpoint);
  }

  #followLater(cut: Cut, changes: NewLocations): Promise<void> {
    cut.retain();
    this.#following++;
    const restores = this.#restores;
    return this.#queue.run(async () => {
      // Ignore a failure to open the checkpoint file. It can only mean that the file has been
      // removed, in which case the next checkpoint supplies new page locations.
      await this.#follow(cut, changes, restores).catch(() => changes.release());
      this.#following--;
      cut.release();
      // Close the checkpoint file unless pages must still be read from it. If the file is deleted,
      // its disk space is not freed for as long as it is open.
      this.#closeUnneeded();
    });
  }

  /**
   * Restores a snapshot and returns its databases. `open` returns the database with a given name,
   * creating it if necessary. `held`, if given, is a checkpoint with the same pages as the
   * snapshot. In that case the pages are not read now, but are loaded from the checkpoint on demand
   * or in the background.
   */
  async restore(
    data: SnapshotData,
    held: HeldCheckpoint | undefined,
    open: (name: string) => Database,
  ): Promise<Set<Database>> {
    const { clock, openPageFile, store } = this.#deps;
    const { memory } = store;
    this.#restores++;
    if (openPageFile === undefined || held === undefined) {
      held?.release();
      const databases = await restoreDatabases(data.chunks(), open, clock);
      memory.closeCheckpoint();
      this.#unblockWriters(store.changedPages);
      return databases;
    }
    let file: PageFile;
    try {
      file = await openPageFile(held.path);
    } catch (error) {
      held.release();
      throw error;
    }
    memory.closeCheckpoint();
    const checkpoint = memory.openCheckpoint(file, () => held.release());
    const databases = await this.#publish(held, checkpoint, open);
    void this.#readAhead(checkpoint, databases);
    return databases;
  }

  async #publish(
    held: HeldCheckpoint,
    checkpoint: CheckpointSource,
    open: (name: string) => Database,
  ): Promise<Set<Database>> {
    const databases = new Set<Database>();
    const quota = new TurnQuota(this.#deps.clock, smallRestoresPerTurn);
    const deletedPage = deletedDatabasePage();
    for (const content of held.databases) {
      const database = open(content.name);
      databases.add(database);
      // Delete the database's current contents first, by overwriting page 1 with the deletion
      // marker. The checkpoint omits pages that SQLite never wrote, so any old contents of those
      // pages would otherwise survive the restore.
      database.applyRemote([{ number: 1, content: deletedPage }]);
      const steps = publishCheckpointed(database, content, checkpoint);
      const work = content.pageCount < slotsPerGroup ? 1 : smallRestoresPerTurn;
      while (steps.next().done !== true) await quota.spend(work);
      database.commitOldest();
    }
    return databases;
  }

  async #readAhead(checkpoint: CheckpointSource, databases: ReadonlySet<Database>): Promise<void> {
    const { clock, store } = this.#deps;
    const { memory } = store;
    do {
      await new Promise<void>((resolve) => {
        clock.after(readAheadAfterMs, resolve);
      });
      if (checkpoint.isClosed) return;
    } while (!store.repeatedLog.isOver);
    const hasCapacity = (): boolean => memory.residentPages < memory.maxFrames * readAheadShare;
    await checkpoint.readAhead(hasCapacity, () => nextTurn(clock));
    let visited = 0;
    for (const database of databases) {
      if (++visited % databasesPerTurn === 0) await nextTurn(clock);
      if (database.closed || memory.checkpoint !== checkpoint) return;
      const version = database.committed;
      database.pin(version);
      await this.#evictFree({ database, version });
      database.unpin(version);
    }
    this.#closeUnneeded();
  }

  /** Closes the checkpoint if all pages are in memory and likely to stay there for a while. */
  #closeUnneeded(): void {
    const { memory } = this.#deps.store;
    const { checkpoint, livePages, maxFrames } = memory;
    if (checkpoint === undefined || this.#following > 0 || memory.isReadElsewhere()) return;
    if (livePages < maxFrames * fullShare.close && !checkpoint.hasNonResident)
      memory.closeCheckpoint();
  }

  /** @param restores the number of restores that had begun when `changes` were reported */
  async #follow(cut: Cut, changes: NewLocations, restores: number): Promise<void> {
    const { clock, openPageFile, store } = this.#deps;
    const { memory } = store;
    const before = memory.checkpoint;
    const file = before === undefined ? await openPageFile?.(changes.path) : undefined;
    // A restore began while these locations were queued or their file was being opened. They must
    // not displace its checkpoint, or be mixed into it.
    if (restores !== this.#restores) {
      await file?.close();
      return changes.release();
    }
    const checkpoint = file === undefined ? before : memory.openCheckpoint(file, changes.release);
    if (checkpoint === undefined) return changes.release();
    await checkpoint.listInSteps(() => nextTurn(clock));
    if (memory.checkpoint !== checkpoint) return changes.release();
    const byName = new Map<string, Database>();
    for (const database of cut.databases) {
      byName.set(database.name, database);
      if (byName.size % databasesPerTurn === 0) await nextTurn(clock);
    }
    if (memory.checkpoint !== checkpoint) return changes.release();
    let placed = 0;
    for (const { name, pages } of changes.databases) {
      const database = byName.get(name);
      for (let at = 0; at < pages.length && database !== undefined; at += 3) {
        if (placed++ % pagesPerTurn === 0) await nextTurn(clock);
        // A snapshot from the leader has replaced all databases in the meantime.
        if (memory.checkpoint !== checkpoint) return changes.release();
        const slot = database.slotOf(pages[at] ?? 0, cut.versionOf(database));
        if (slot !== 0) checkpoint.add(slot, pages[at + 1] ?? 0, pages[at + 2] ?? 0);
      }
    }
    if (before !== undefined) checkpoint.follow(changes.replaced, changes.release);
    await this.#evictSurplus();
    this.#freed.isDue = false;
    for (const [at, database] of cut.databases.entries()) {
      await this.#evictFree({ database, version: cut.versionOf(database) });
      if ((at + 1) % databasesPerTurn === 0) await nextTurn(clock);
    }
  }

  /**
   * Evicts a database's freelist pages from memory if they make up most of the database, since
   * SQLite never reads them. The version must be pinned.
   */
  async #evictFree({ database, version }: VersionOf): Promise<void> {
    const { clock, store } = this.#deps;
    if (!this.#freed.areMany(database, version)) return;
    this.#freed.note(database, version);
    for (const { leaves } of trunks((page) => peekAt(database, page, version))) {
      for (const page of leaves) store.memory.eviction.evictOne(database.slotOf(page, version));
      await nextTurn(clock);
    }
  }

  /**
   * Shrinks the page cache back to its limit if large transactions have pushed it over. Their pages
   * can be evicted now that they are in the checkpoint.
   */
  async #evictSurplus(): Promise<void> {
    const { clock, store } = this.#deps;
    const { memory } = store;
    // Eviction is done in small steps, one per event loop turn. The limit on their number is high
    // enough for the second-chance (clock) algorithm to visit every page. It is needed because
    // pages that are not in the checkpoint yet cannot be evicted, so the cache may never get back
    // under its limit.
    for (let steps = memory.residentPages / 32; steps > 0 && memory.evictSurplus(); steps--) {
      await nextTurn(clock);
    }
  }
}
