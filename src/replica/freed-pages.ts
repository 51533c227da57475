import type { Clock } from '../base/clock.ts';
import { freePageCount } from '../vfs/page-one.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/** Less is not worth the work: 64 MiB. */
export const fewPages = 16_384;

/** Somebody who deletes much often does a VACUUM next. Then nothing of this is needed. */
const waitMs = 10_000;

/** Notices when most pages of a database have become free and stay so: after DROP TABLE or DELETE, without VACUUM. */
export class FreedPages {
  /** The next checkpoint has to say where the pages are, so that free ones can leave the memory. */
  isDue = false;
  readonly #clock: Clock;
  readonly #onFreed: () => void;
  /** How many pages were free when `note` was called, or fewer if SQLite has used some since. */
  readonly #known = new WeakMap<Database, number>();
  /** Databases that have freed many pages lately. */
  readonly #lately = new Set<Database>();

  /** @param onFreed called when a checkpoint is needed */
  constructor(clock: Clock, onFreed: () => void) {
    this.#clock = clock;
    this.#onFreed = onFreed;
  }

  /** Call it when these databases have changed. */
  look(changed: Iterable<{ readonly database: Database }>): void {
    const isWaiting = this.#lately.size > 0;
    for (const { database } of changed) {
      if (!database.closed && this.areMany(database)) this.#lately.add(database);
    }
    if (this.#lately.size > 0 && !isWaiting) this.#clock.after(waitMs, () => this.#lookAgain());
  }

  #lookAgain(): void {
    const freed = [...this.#lately].filter((one) => !one.closed && this.areMany(one));
    this.#lately.clear();
    if (freed.length === 0) return;
    this.isDue = true;
    this.#onFreed();
  }

  /** Since the last `note` as many pages have become free as are still in use, or more. */
  areMany(database: Database, version: Version = database.committed): boolean {
    if (version.pageCount < fewPages) return false;
    const free = this.#count(database, version);
    const known = this.#known.get(database) ?? 0;
    if (free < known) this.#known.set(database, free);
    return free - known >= Math.max(fewPages, version.pageCount - free);
  }

  /** The free pages have left the memory. */
  note(database: Database, version: Version): void {
    this.#known.set(database, this.#count(database, version));
  }

  #count(database: Database, version: Version): number {
    const pageOne = peekAt(database, 1, version);
    return pageOne === undefined ? 0 : freePageCount(pageOne);
  }
}

/** A page for somebody who can do without it. Undefined: it was never written, or the disk has lost it. */
export function peekAt(
  database: Database,
  number: number,
  version: Version,
): Uint8Array | undefined {
  const slot = database.slotOf(number, version);
  return slot === 0 ? undefined : database.store.memory.tryRead(slot);
}
