import { Cursor } from './cursor.ts';
import { type DatabaseFile, PageBuffer } from './database-file.ts';
import type { Wait } from './pages.ts';

/** Changed pages that are handled between two moments at which the caller may give way. */
const pagesPerStep = 1024;

/**
 * Finds the pages under which something has changed. A page of SQLite does not say whose it is, so this class keeps the parent of each page of a table.
 *
 * The parent of a page in use is right, or 0 for unknown. That of a free page or of an index's page may be anything, which only marks too much. The
 * interior pages of a table name all its other pages but those of overflow chains. So leaves are read only when an overflow page of an unknown
 * row changes: SQLite overwrites a record of the same size in place, and does not write a leaf whose part of the record stays.
 */
export class PageParents {
  /** A cursor that reads a new version keeps this current. It must enter all that is marked or new, and read each record that has changed. */
  parents = new Uint32Array(0);
  /** The roots among the changed pages of the last call of `mark`. */
  readonly writtenRoots = new Set<number>();
  /** A page is marked if it has the present stamp. */
  #stamps = new Uint16Array(0);
  #stamp = 0;
  #knowsAllChains = false;

  /** Reads the interior pages of these trees. */
  static *of(file: DatabaseFile, roots: Iterable<number>): Generator<Wait, PageParents> {
    const known = new PageParents();
    known.#grow(file.pageCount);
    for (const root of roots) {
      // All leaves of a tree are equally deep.
      let leafDepth = Number.POSITIVE_INFINITY;
      for (const cursor = new Cursor(file, root, known.parents); !cursor.isAtEnd; ) {
        const { depth } = cursor;
        if (cursor.subtree === 0 || depth >= leafDepth) cursor.next();
        else if ((yield* cursor.enter()).isLeaf) leafDepth = depth;
      }
    }
    return known;
  }

  /** Whether the page has changed, or a page below it in the old version. */
  isMarked(page: number): boolean {
    return this.#stamps[page] === this.#stamp;
  }

  /** Marks the changed pages and all above them, and no others. Returns the marked ones of `roots`, which are those of the old version. */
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
    // Most often the row's leaf has changed, too.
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
   * The pages without a parent that may be overflow pages in both versions. Only such a page can change a row under an unchanged leaf. An overflow page
   * begins with the number of a page, where a page of a b-tree has a number that only a database of 128 GiB reaches.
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
    buffer.giveBack();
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
