import type { CapturedPage } from '../files/paged-database.ts';
import { claimedPageCount } from '../page-one.ts';

/**
 * Merges the pages of consecutive committed transactions as if they were one. A transaction that
 * shrinks the database cannot be merged, because it drops pages.
 */
export class MergedChanges {
  readonly #pages = new Map<number, CapturedPage>();
  #pageCount: number;

  /** @param pageCount the size of the database before the first transaction */
  constructor(pageCount: number) {
    this.#pageCount = pageCount;
  }

  /** The latest contents of each page. */
  get pages(): readonly CapturedPage[] {
    return [...this.#pages.values()];
  }

  /** Returns the latest contents of a page, or undefined if no transaction has changed it. */
  page(number: number): Uint8Array | undefined {
    return this.#pages.get(number)?.content;
  }

  /** The size of the database after all transactions. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** Merges a transaction. Returns false if it has to be applied on its own. */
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
