// Every page that leaves the page store for a client passes through this file, which hides what free
// pages still contain. Replication, checkpoints and the integrity check use the stored pages instead.

import { assert } from '../../base/assert.ts';
import { AttachedMap } from '../../base/attached-map.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { unlessLost } from '../backing/page-source.ts';
import type { PagedDatabase } from '../files/paged-database.ts';
import { Freelist, type ListedDatabase } from '../freelist.ts';
import { blankPage } from '../page-set.ts';
import { changedPages, hasChanged } from './changed-pages.ts';
import { Database } from './database.ts';
import type { Version } from './version.ts';

/** The pages of a version as clients see them. The version must be pinned while they are read. */
export class VisiblePages<Source extends PagedDatabase = Database> {
  readonly version: Version;
  readonly #database: Source;
  readonly #freelist: Freelist;

  constructor(database: Source, version: Version) {
    this.version = version;
    this.#database = database;
    // Like a corrupt freelist, a lost one must not keep anybody from saving the rest of the data.
    this.#freelist = unlessLost(() => freelistOf(database, version)) ?? Freelist.empty;
  }

  get pageCount(): number {
    return this.version.pageCount;
  }

  /** Like `PagedDatabase.page`. */
  page(number: number, mayWait = true): Uint8Array | undefined {
    if (this.#freelist.isLeaf(number)) return blankPage;
    const stored = this.#database.page(number, this.version, mayWait);
    if (stored === undefined || !this.#freelist.has(number)) return stored;
    const copy = new Uint8Array(stored);
    this.#freelist.blank(number, copy);
    return copy;
  }

  /** Like `Image.copyPage`, which does not displace cached pages. */
  copyPage(this: VisiblePages, number: number, target: Uint8Array, offset: number): void {
    const slot = this.#slotOf(number);
    const page = slot === 0 ? blankPage : this.#database.store.memory.readUncached(slot);
    copyBytes(page, target, offset);
    this.#freelist.blank(number, target, offset);
  }

  /** Returns copies of these pages, one after another. */
  async copyPages(this: VisiblePages, numbers: readonly number[]): Promise<Buffer> {
    const copies = Buffer.allocUnsafe(numbers.length * pageBytes);
    const slots = numbers.map((number) => this.#slotOf(number));
    await this.#database.store.memory.copyTo(copies, slots);
    for (const [at, number] of numbers.entries())
      this.#freelist.blank(number, copies, at * pageBytes);
    return copies;
  }

  /**
   * Yields each page that may look different in an earlier committed version once. That includes the
   * pages that have been freed without being written.
   * @param earlier a number yields more pages. The version need not be pinned
   */
  *changedSince(this: VisiblePages, earlier: VisiblePages | number): Generator<number> {
    const { store } = this.#database;
    const { version } = this;
    const since = typeof earlier === 'number' ? earlier : earlier.version.number;
    if (since === version.number) return;
    yield* changedPages(store, version, since);
    const isWritten = (number: number): boolean => hasChanged(store, version, since, number);
    const freed =
      typeof earlier === 'number'
        ? leavesOf(this.#freelist, isWritten)
        : this.#freelist.differencesFrom(earlier.#freelist);
    for (const number of freed) if (number <= version.pageCount && !isWritten(number)) yield number;
  }

  #slotOf(this: VisiblePages, number: number): number {
    assert(!this.#database.closed, 'pages are read before their database is closed');
    return this.#freelist.isLeaf(number) ? 0 : this.#database.slotOf(number, this.version);
  }
}

/** Freeing a leaf changes the trunk page that lists it. */
function* leavesOf(freelist: Freelist, isWritten: (page: number) => boolean): Generator<number> {
  for (const { leaves, number } of freelist.trunks()) if (isWritten(number)) yield* leaves;
}

/** The freelist of a committed version of each database. An idle database loses it to the collector. */
const known = new AttachedMap<Database, { version: number; freelist: WeakRef<Freelist> }>();

function freelistOf(database: PagedDatabase, version: Version): Freelist {
  // An SQL thread cannot tell which pages have changed.
  if (!(database instanceof Database) || version.dropped)
    return Freelist.of(pagesOf(database, version));
  const { committed } = database;
  if (version.number > committed.number) freelistOf(database, committed);
  const last = known.get(database);
  const basis = last && last.version <= version.number ? last.freelist.deref() : undefined;
  if (basis !== undefined && last?.version === version.number) return basis;
  const changed = changedPages(database.store, version, last?.version ?? 0);
  const freelist = (basis ?? Freelist.empty).after(changed, pagesOf(database, version));
  if (version.number === committed.number)
    known.set(database, { version: version.number, freelist: new WeakRef(freelist) });
  return freelist;
}

function pagesOf(database: PagedDatabase, version: Version): ListedDatabase {
  return { pageCount: version.pageCount, page: (number) => database.page(number, version) };
}
