// With `secure_delete`, SQLite fills each page that it frees with zeros. Replicating those zeros would
// make a DROP TABLE need as much disk and memory as the table itself, so a transaction overwrites only
// its first few freed pages (see `WriteTransaction`). The others keep their contents in the page store,
// where SQLite never reads them, and are blanked in every file that is made from the database.

import { pageBytes } from '../protocol/commands.ts';
import { freePageCount, freePages } from './page-one.ts';

/** A page of zeros. Never write to it. */
export const blankPage: Uint8Array = new Uint8Array(pageBytes);

/** A set of page numbers that takes one bit for each page of the database. */
export class PageSet {
  size = 0;
  readonly #bits: Uint8Array;

  /** @param pageCount the highest number that the set can hold */
  constructor(pageCount: number) {
    this.#bits = new Uint8Array((pageCount >>> 3) + 1);
  }

  has(page: number): boolean {
    return ((this.#bits[page >>> 3] ?? 0) & (1 << (page & 7))) !== 0;
  }

  add(page: number): void {
    if (!this.has(page)) this.#flip(page, 1);
  }

  delete(page: number): void {
    if (this.has(page)) this.#flip(page, -1);
  }

  copy(): PageSet {
    const copy = new PageSet(this.#bits.length * 8 - 1);
    copy.#bits.set(this.#bits);
    copy.size = this.size;
    return copy;
  }

  *[Symbol.iterator](): Generator<number> {
    const end = this.#bits.length * 8;
    for (let page = 1; this.size > 0 && page < end; page++) if (this.has(page)) yield page;
  }

  #flip(page: number, added: number): void {
    this.#bits[page >>> 3] = (this.#bits[page >>> 3] ?? 0) ^ (1 << (page & 7));
    this.size += added;
  }
}

/**
 * Returns the pages that may hold deleted values and that SQLite never reads. Returns none if the
 * freelist is corrupt, because it may then list pages that are in use.
 * @param copyPage copies a page of the database to `target`
 */
export function unusedPages(
  pageCount: number,
  copyPage: (number: number, target: Uint8Array) => void,
): PageSet {
  const leaves = new PageSet(pageCount);
  const listing: number[] = [];
  let expected = 0;
  const read = (number: number): Uint8Array | undefined => {
    if (number > pageCount) return undefined;
    const page = new Uint8Array(pageBytes);
    copyPage(number, page);
    if (number === 1) expected = freePageCount(page);
    listing.push(number);
    return page;
  };
  for (const pages of freePages(read)) {
    for (const page of pages) if (page > 0 && page <= pageCount) leaves.add(page);
  }
  // The header counts the trunk pages too, but not page 1.
  const isSound =
    leaves.size + listing.length - 1 === expected && !listing.some((page) => leaves.has(page));
  return isSound ? leaves : new PageSet(0);
}
