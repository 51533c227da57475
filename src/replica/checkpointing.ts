import type { Clock } from '../base/clock.ts';
import { nextTurn } from '../base/next-turn.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { HeldCheckpoint, NewPlaces, PinnedState } from '../pages/checkpoint-port.ts';
import type { SnapshotData } from '../raft/types.ts';
import type { CheckpointSource, PageFile } from '../vfs/backing/checkpoint-source.ts';
import { deletedDatabasePage, freePages } from '../vfs/page-one.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { Database } from '../vfs/versions/database.ts';
import { publishCheckpointed } from '../vfs/versions/publish-steps.ts';
import type { Version } from '../vfs/versions/version.ts';
import { type FreedPages, peekAt } from './freed-pages.ts';
import { restoreDatabases } from './snapshot-reader.ts';

/** The dependencies of `Checkpointing`. */
export interface CheckpointingDependencies {
  readonly clock: Clock;
  readonly store: PageStore;
  /** Opens a checkpoint for reading single pages. Undefined: all pages are in memory. */
  readonly openPageFile?: ((path: string) => Promise<PageFile>) | undefined;
}

/** A version of a database. */
export interface VersionOf {
  readonly database: Database;
  readonly version: Version;
}

/** The checkpoint is opened when so much of the memory has pages, and closed when it has fewer and all are resident. */
const fullShare = { open: 0.5, close: 0.4 };
/** After a start pages come into memory until it is so full. */
const readAheadShare = 0.9;
/** How often somebody looks whether the start is over: until then the log needs the disk. */
const readAheadAfterMs = 1000;
/** Writers wait for a checkpoint no longer than this. It may fail. */
const longestWaitMs = 30_000;
/** Pages whose place changes between two turns of the event loop: a few tenths of a millisecond. */
const pagesPerTurn = 2048;

/**
 * Lets pages stay in the newest checkpoint instead of the memory. The memory must know for each page where it is there. So the
 * store tells it after each checkpoint which pages have a new place.
 */
export class Checkpointing {
  readonly #deps: CheckpointingDependencies;
  /** The checkpoints are followed one after another. */
  readonly #queue = new SerialQueue();
  #following = 0;
  #restores = 0;
  readonly #freed: FreedPages;
  readonly #onCapacity: () => void;
  #isWaiting = false;

  /** @param onCapacity called when writers need not wait for a checkpoint any more */
  constructor(deps: CheckpointingDependencies, freed: FreedPages, onCapacity: () => void) {
    this.#deps = deps;
    this.#freed = freed;
    this.#onCapacity = onCapacity;
    if (deps.openPageFile !== undefined) deps.store.checkpointedPages = 0;
  }

  /** Call it when pages have changed: if writers wait for a checkpoint, they will not wait for ever. */
  watch(): void {
    const { clock, store } = this.#deps;
    if (this.#isWaiting || !store.awaitsCheckpoint) return;
    this.#isWaiting = true;
    clock.after(longestWaitMs, () => {
      this.#isWaiting = false;
      if (!store.awaitsCheckpoint) return;
      store.repeatedLog.stored(store.repeatedLog.bytes);
      this.#letWritersGoOn(store.changedPages);
    });
  }

  /** @param changedPages see `PageStore.checkpointedPages` */
  #letWritersGoOn(changedPages: number): void {
    const { openPageFile, store } = this.#deps;
    if (openPageFile === undefined) return;
    store.checkpointedPages = changedPages;
    this.#onCapacity();
  }

  #places(): PinnedState['wantsPlaces'] {
    const { openPageFile, store } = this.#deps;
    if (openPageFile === undefined) return undefined;
    this.#closeUnneeded();
    const { checkpoint, livePages, mostFrames } = store.memory;
    if (checkpoint !== undefined || this.#following > 0) return 'changed';
    const isFull = livePages > mostFrames * fullShare.open;
    return isFull || this.#freed.isDue ? 'all' : undefined;
  }

  /** Call it when a snapshot begins, and the result when it has ended. If it could not be written, writers go on, too. */
  snapshotBegins(): () => void {
    const { repeatedLog } = this.#deps.store;
    const { bytes } = repeatedLog;
    return () => {
      const hadToWait = repeatedLog.isTooLong;
      repeatedLog.stored(bytes);
      if (hadToWait) this.#onCapacity();
    };
  }

  /** For a snapshot of these versions, which it keeps pinned. */
  forSnapshot(versions: readonly VersionOf[]): Pick<PinnedState, 'placed' | 'wantsPlaces'> {
    const restores = this.#restores;
    const { openPageFile, store } = this.#deps;
    const { changedPages } = store;
    const places = this.#places();
    // Then no writer waits.
    if (places === undefined && openPageFile !== undefined) store.checkpointedPages = changedPages;
    return {
      wantsPlaces: places,
      placed: (changes) => {
        // A snapshot of the leader has replaced everything, and the checkpoint is in another file.
        if (restores !== this.#restores) return changes.release();
        void this.#followLater(versions, changes).finally(() => this.#letWritersGoOn(changedPages));
      },
    };
  }

  #followLater(versions: readonly VersionOf[], changes: NewPlaces): Promise<void> {
    for (const { database, version } of versions) database.pin(version);
    this.#following++;
    return this.#queue.run(async () => {
      // The next checkpoint has other places. The file cannot be opened only when it was removed.
      await this.#follow(versions, changes).catch(() => changes.release());
      this.#following--;
      for (const { database, version } of versions) database.unpin(version);
      // The checkpoint keeps its disk space as long as it is open here.
      this.#closeUnneeded();
    });
  }

  /**
   * Puts a snapshot into databases, and returns them. `open` returns the database with a name, and creates it if necessary. If the
   * pages are in a checkpoint, they stay there until somebody needs them, and come into memory in the background.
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
      this.#letWritersGoOn(store.changedPages);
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
    for (const content of held.databases) {
      const database = open(content.name);
      databases.add(database);
      // Pages that were never written are not in the file.
      database.applyRemote([{ number: 1, content: deletedDatabasePage() }]);
      const steps = publishCheckpointed(database, content, checkpoint);
      while (steps.next().done !== true) await nextTurn(this.#deps.clock);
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
    } while (!store.repeatedLog.isOver && memory.checkpoint === checkpoint);
    const hasCapacity = (): boolean => memory.residentPages < memory.mostFrames * readAheadShare;
    await checkpoint.readAhead(hasCapacity, () => nextTurn(clock));
    for (const database of databases) {
      if (database.closed || memory.checkpoint !== checkpoint) return;
      const version = database.committed;
      database.pin(version);
      await this.#evictFree({ database, version });
      database.unpin(version);
    }
    this.#closeUnneeded();
  }

  /** Closes the checkpoint if all pages are in memory, and will be for a while. */
  #closeUnneeded(): void {
    const { memory } = this.#deps.store;
    const { checkpoint, livePages, mostFrames } = memory;
    if (checkpoint === undefined || this.#following > 0 || memory.isReadElsewhere()) return;
    if (livePages < mostFrames * fullShare.close && !checkpoint.hasNonResident)
      memory.closeCheckpoint();
  }

  async #follow(versions: readonly VersionOf[], changes: NewPlaces): Promise<void> {
    const { clock, openPageFile, store } = this.#deps;
    const { memory } = store;
    const before = memory.checkpoint;
    if (before === undefined && openPageFile === undefined) return changes.release();
    const file = before === undefined ? await openPageFile?.(changes.path) : undefined;
    const checkpoint = file === undefined ? before : memory.openCheckpoint(file, changes.release);
    if (checkpoint === undefined) return;
    await checkpoint.listInSteps(() => nextTurn(clock));
    if (memory.checkpoint !== checkpoint) return changes.release();
    for (const { name, pages } of changes.databases) {
      const of = versions.find(({ database }) => database.name === name);
      for (let at = 0; at < pages.length && of !== undefined; at += 3) {
        if (at % (3 * pagesPerTurn) === 0) await nextTurn(clock);
        // A snapshot of the leader has replaced everything.
        if (memory.checkpoint !== checkpoint) return changes.release();
        const slot = of.database.slotOf(pages[at] ?? 0, of.version);
        if (slot !== 0) checkpoint.add(slot, pages[at + 1] ?? 0, pages[at + 2] ?? 0);
      }
    }
    if (before !== undefined) checkpoint.follow(changes.replaced, changes.release);
    await this.#evictSurplus();
    this.#freed.isDue = false;
    for (const version of versions) await this.#evictFree(version);
  }

  /** SQLite does not read free pages. When most pages of a database are free, they leave the memory. The version must be pinned. */
  async #evictFree({ database, version }: VersionOf): Promise<void> {
    const { clock, store } = this.#deps;
    if (!this.#freed.areMany(database, version)) return;
    this.#freed.note(database, version);
    for (const pages of freePages((page) => peekAt(database, page, version))) {
      for (const page of pages) store.memory.eviction.evictOne(database.slotOf(page, version));
      await nextTurn(clock);
    }
  }

  /** Large transactions may have brought more pages than the memory should have. Now they can leave it. */
  async #evictSurplus(): Promise<void> {
    const { clock, store } = this.#deps;
    const { memory } = store;
    // Each page gets its second chance. Pages that are not in the checkpoint yet stay.
    for (let steps = memory.residentPages / 32; steps > 0 && memory.evictSurplus(); steps--) {
      await nextTurn(clock);
    }
  }
}
