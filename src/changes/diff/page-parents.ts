import { Cursor } from './cursor.ts';
import { type DatabaseFile, PageBuffer } from './database-file.ts';
import type { Wait } from './pages.ts';

/** The number of changed pages to process between yield points. */
const pagesPerStep = 1024;

/**
 * Finds the subtrees that contain a changed page. SQLite pages do not record which table they
 * belong to, so this class maintains a map from each table page to its parent.
 *
 * For a table page in use, the recorded parent is either correct or 0 (unknown). For a free page or
 * an index page it may be stale, which at worst marks too many pages.
 *
 * A table's interior pages reference all its other pages except overflow pages. Leaves therefore
 * have to be read only when an overflow page with an unknown owner changes. That can happen because
 * SQLite overwrites a record of the same size in place, and does not write the leaf if the local
 * part of the record is unchanged.
 */
export class PageParents {
  /**
   * The parent of each page, indexed by page number. The cursor that traverses the new version of
   * the database updates this array. For the array to stay correct, that cursor must enter every
   * marked or new subtree and read every changed record.
   */
  parents = new Uint32Array(0);
  /** The root pages that were among the changed pages in the last call to `mark`. */
  readonly writtenRoots = new Set<number>();
  /**
   * One stamp per page. A page is marked if its stamp equals the current `#stamp`, so changing
   * `#stamp` clears all marks at once.
   */
  #stamps = new Uint16Array(0);
  #stamp = 0;
  #knowsAllChains = false;

  /** Builds the parent map by reading the interior pages of these trees. */
  static *of(file: DatabaseFile, roots: Iterable<number>): Generator<Wait, PageParents> {
    const known = new PageParents();
    known.#grow(file.pageCount);
    for (const root of roots) {
      // All leaves of a b-tree have the same depth, so only the first needs to be read.
      let leafDepth = Number.POSITIVE_INFINITY;
      for (const cursor = new Cursor(file, root, known.parents); !cursor.isAtEnd; ) {
        const { depth } = cursor;
        if (cursor.subtree === 0 || depth >= leafDepth) cursor.next();
        else if ((yield* cursor.enter()).isLeaf) leafDepth = depth;
      }
    }
    return known;
  }

  /** Returns true if the page, or any of its descendants in the old version, has changed. */
  isMarked(page: number): boolean {
    return this.#stamps[page] === this.#stamp;
  }

  /**
   * Marks the changed pages and their ancestors, and clears all other marks. The keys of `roots`
   * are the root pages of the old version. Returns the root pages that end up marked.
   */
  *mark(
    before: DatabaseFile,
    after: DatabaseFile,
    changed: Iterable<number>,
    roots: ReadonlyMap<number, unknown>,
  ): Generator<Wait, number[]> {
    this.#grow(after.pageCount);
    const pages: number[] = [];
    this.writtenRoots.clear();
    for (const page of changed) {
      if (roots.has(page)) this.writtenRoots.add(page);
      if (pages.push(page) % pagesPerStep === 0) yield;
    }
    const marked = yield* this.#climb(pages, roots);
    const orphans = this.#knowsAllChains ? [] : yield* this.#orphans(before, after, pages);
    if (orphans.length === 0) return marked;
    // Find the owners of the changed overflow pages. The leaf that owns such a page has usually
    // changed too, so search the marked subtrees before falling back to all tables.
    yield* this.#learnChains(before, marked, (page) => this.isMarked(page));
    const unknown = new Set(orphans.filter((page) => this.parents[page] === 0));
    yield* before.removeFreePages(unknown);
    if (unknown.size > 0) {
      yield* this.#learnChains(before, roots.keys(), () => true);
      this.#knowsAllChains = true;
    }
    return yield* this.#climb(pages, roots);
  }

  *#climb(
    pages: readonly number[],
    roots: ReadonlyMap<number, unknown>,
  ): Generator<Wait, number[]> {
    if (++this.#stamp > 0xffff) {
      this.#stamps.fill(0);
      this.#stamp = 1;
    }
    const marked: number[] = [];
    let count = 0;
    for (const changed of pages) {
      for (let page = changed; page !== 0 && !this.isMarked(page); page = this.parents[page] ?? 0) {
        this.#stamps[page] = this.#stamp;
        if (roots.has(page)) marked.push(page);
      }
      if (++count % pagesPerStep === 0) yield;
    }
    return marked;
  }

  /**
   * Returns the pages that have no known parent and may be overflow pages in both versions. They
   * matter because only an overflow page can change a row while the row's leaf page stays the same.
   *
   * A page may be an overflow page if its first four bytes are a valid page number, since that is
   * where an overflow page stores the number of the next one. A b-tree page passes this test only
   * in a database of 128 GiB or more.
   */
  *#orphans(
    before: DatabaseFile,
    after: DatabaseFile,
    pages: readonly number[],
  ): Generator<Wait, number[]> {
    const orphans: number[] = [];
    const buffer = PageBuffer.take();
    const shared = Math.min(before.pageCount, after.pageCount);
    for (const page of pages) {
      if (page === 1 || page > shared || this.parents[page] !== 0) continue;
      if (before.isPointerMap(page)) continue;
      yield after.read(page, buffer);
      if (buffer.view.getUint32(0) > after.pageCount) continue;
      yield before.read(page, buffer);
      if (buffer.view.getUint32(0) <= before.pageCount) orphans.push(page);
    }
    buffer.recycle();
    return orphans;
  }

  *#learnChains(
    file: DatabaseFile,
    roots: Iterable<number>,
    enters: (page: number) => boolean,
  ): Generator<Wait, void> {
    for (const root of roots) {
      for (const cursor = new Cursor(file, root, this.parents); !cursor.isAtEnd; ) {
        if (cursor.subtree !== 0 && enters(cursor.subtree)) {
          yield* cursor.enter();
          continue;
        }
        if (cursor.cell !== undefined && cursor.cell.overflow !== 0) yield* cursor.readRecord();
        cursor.next();
      }
    }
  }

  #grow(pageCount: number): void {
    if (pageCount < this.parents.length) return;
    const length = Math.ceil(1.25 * pageCount) + 16;
    const parents = new Uint32Array(length);
    parents.set(this.parents);
    this.parents = parents;
    this.#stamps = new Uint16Array(length);
  }
}
