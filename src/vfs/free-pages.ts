// With `secure_delete`, SQLite fills each page that it frees with zeros. Replicating those zeros would
// make a DROP TABLE need as much disk and memory as the table itself, so only a transaction that frees
// few pages overwrites them (see `WriteTransaction`). Other freed pages keep their contents in the page
// store, where SQLite never reads them, and are blanked in every file that is made from the database.

import { pageBytes } from '../protocol/commands.ts';
import { freePageCount, freePages } from './page-one.ts';

/** A page of zeros. Never write to it. */
export const blankPage: Uint8Array = new Uint8Array(pageBytes);

/** A set of page numbers that stays small if it holds millions of adjacent ones. */
export class PageSet {
  size = 0;
  /** Each value has one bit for each of 32 pages. */
  readonly #words = new Map<number, number>();

  has(page: number): boolean {
    return ((this.#words.get(page >>> 5) ?? 0) & (1 << (page & 31))) !== 0;
  }

  add(page: number): void {
    if (!this.has(page)) this.#flip(page, 1);
  }

  delete(page: number): void {
    if (this.has(page)) this.#flip(page, -1);
  }

  *[Symbol.iterator](): Generator<number> {
    for (const [word, bits] of this.#words) {
      for (let bit = 0; bit < 32; bit++) if (bits & (1 << bit)) yield word * 32 + bit;
    }
  }

  #flip(page: number, added: number): void {
    this.#words.set(page >>> 5, (this.#words.get(page >>> 5) ?? 0) ^ (1 << (page & 31)));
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
  const leaves = new PageSet();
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
  return isSound ? leaves : new PageSet();
}
