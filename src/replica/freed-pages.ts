import { AttachedMap } from '../base/attached-map.ts';
import type { Clock } from '../base/clock.ts';
import { pageBytes } from '../protocol/commands.ts';
import { usedPageCount } from '../vfs/max-size.ts';
import { freePageCount } from '../vfs/page-one.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/**
 * The smallest number of unused pages that is worth reclaiming. At 4 KiB per page, this is 64 MiB.
 */
export const fewPages = 16_384;

/**
 * How long to wait before evicting free pages. A mass deletion is often followed by a VACUUM, which
 * makes the eviction unnecessary.
 */
export const waitMs = 10_000;

/**
 * Detects when most of a database's pages have become free and stay that way, as after a DROP TABLE
 * or DELETE without VACUUM.
 */
export class FreedPages {
  /**
   * True if the next checkpoint must report where it stores each page. The pages on SQLite's
   * freelist can only be evicted from memory once their locations on disk are known.
   */
  isDue = false;
  readonly #clock: Clock;
  readonly #onFreed: () => void;
  /**
   * For each database, the number of free pages that have already been evicted from memory (see
   * `note`). The number is lowered when SQLite reuses some of them.
   */
  readonly #known = new AttachedMap<Database, number>();
  /** Databases that have recently freed many pages. */
  readonly #recentlyFreed = new Set<Database>();

  /**
   * @param onFreed called when many pages have stayed free, to request the checkpoint that allows
   * them to be evicted
   */
  constructor(clock: Clock, onFreed: () => void) {
    this.#clock = clock;
    this.#onFreed = onFreed;
  }

  /**
   * Call this when these databases have changed. If any of them now has many free pages, it is
   * checked again after `waitMs`, and a checkpoint is requested if they are still free.
   */
  check(changed: Iterable<{ readonly database: Database }>): void {
    const isWaiting = this.#recentlyFreed.size > 0;
    for (const { database } of changed) {
      if (!database.closed && this.areMany(database)) this.#recentlyFreed.add(database);
    }
    if (this.#recentlyFreed.size > 0 && !isWaiting)
      this.#clock.after(waitMs, () => this.#recheck());
  }

  #recheck(): void {
    const freed = [...this.#recentlyFreed].filter((one) => !one.closed && this.areMany(one));
    this.#recentlyFreed.clear();
    if (freed.length === 0) return;
    this.isDue = true;
    this.#onFreed();
  }

  /**
   * Returns true if the database has enough newly freed pages to be worth evicting from memory.
   * They must number at least `fewPages`, and at least as many as the pages still in use. Pages
   * that were already free at the last call to `note` do not count.
   */
  areMany(database: Database, version: Version = database.committed): boolean {
    if (version.pageCount < fewPages) return false;
    const free = this.#count(database, version);
    const known = this.#known.get(database) ?? 0;
    if (free < known) this.#known.set(database, free);
    return free - known >= Math.max(fewPages, version.pageCount - free);
  }

  /** Records that the free pages have been evicted. */
  note(database: Database, version: Version): void {
    this.#known.set(database, this.#count(database, version));
  }

  #count(database: Database, version: Version): number {
    const pageOne = peekAt(database, 1, version);
    return pageOne === undefined ? 0 : freePageCount(pageOne);
  }
}

/** Returns the size of the committed data as `max-size` counts it. This may read a page from disk. */
export function usedBytesOf(database: Database): number {
  const { committed } = database;
  return usedPageCount(committed.pageCount, peekAt(database, 1, committed)) * pageBytes;
}

/**
 * Reads a page on a best-effort basis. Returns undefined if it was never written or cannot be read
 * from disk.
 */
export function peekAt(
  database: Database,
  number: number,
  version: Version,
): Uint8Array | undefined {
  const slot = database.slotOf(number, version);
  return slot === 0 ? undefined : database.store.memory.tryRead(slot);
}
