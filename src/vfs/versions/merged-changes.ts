import type { CapturedPage } from '../files/paged-database.ts';
import { claimedPageCount } from '../page-one.ts';

/**
 * The pages of committed transactions that follow each other, as if they were one transaction. A database that becomes shorter between them
 * would lose pages, so such a transaction does not fit.
 */
export class MergedChanges {
  readonly #pages = new Map<number, CapturedPage>();
  #pageCount: number;

  /** @param pageCount the size of the database before */
  constructor(pageCount: number) {
    this.#pageCount = pageCount;
  }

  /** The newest content of each page. */
  get pages(): readonly CapturedPage[] {
    return [...this.#pages.values()];
  }

  /** The size of the database after all transactions. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** Returns false if the transaction has to be applied by itself. */
  add(pages: readonly CapturedPage[]): boolean {
    let highest = this.#pageCount;
    let pageOne: Uint8Array | undefined;
    for (const { content, number } of pages) {
      if (number === 1) pageOne = content;
      if (number > highest) highest = number;
    }
    const pageCount = pageOne === undefined ? highest : claimedPageCount(pageOne);
    if (pageCount < highest) return false;
    this.#pageCount = pageCount;
    for (const page of pages) this.#pages.set(page.number, page);
    return true;
  }
}
