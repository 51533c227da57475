import type { PageStore } from '../page-store.ts';
import { changedPages, hasChanged } from './changed-pages.ts';
import type { Version } from './version.ts';

/**
 * A sparse bitmap of pages, as 32-bit words keyed by page number divided by 32. It can be sent to
 * another thread.
 */
export type TouchedWords = Map<number, number>;

/**
 * The maximum number of pages changed by other sessions that are checked for a conflict with this
 * transaction. Checking more would take too long, so a conflict is assumed instead.
 */
const maxChangedPages = 10_000;

/**
 * If the bitmap of touched pages has at most this many 32-bit words, conflicts are found by
 * checking whether each touched page has changed. For so few pages, that is faster than listing all
 * changed pages, which reads whole nodes of the page map.
 */
const maxWordsToLookUp = 32;

/** Page numbers start at 1, so 0 is free to record that a statement has read the current time. */
export const clockPage = 0;

/** The set of pages that a statement or transaction has read or written. */
export class TouchedPages {
  readonly words: TouchedWords;
  /** True if the touched pages are unknown, in which case every page counts as touched. */
  #isUnknown = false;

  constructor(words: TouchedWords = new Map()) {
    this.words = words;
  }

  add(page: number): void {
    this.#addBits(page >>> 5, 1 << (page & 31));
  }

  /**
   * Adds the touched pages that another thread has recorded. Pass undefined if that thread could
   * not report them, in which case every page counts as touched from now on.
   */
  addAll(words: TouchedWords | undefined): void {
    if (words === undefined) this.#isUnknown = true;
    else for (const [at, bits] of words) this.#addBits(at, bits);
  }

  has(page: number): boolean {
    return this.#isUnknown || ((this.words.get(page >>> 5) ?? 0) & (1 << (page & 31))) !== 0;
  }

  /**
   * Returns the lowest touched page that changed between version `since` and the later `version`,
   * or 0 if there is none.
   */
  firstChangedIn(
    store: Pick<PageStore, 'memory' | 'nodes'>,
    version: Version,
    since: number,
  ): number {
    if (!this.#isUnknown && this.words.size <= maxWordsToLookUp) {
      return this.#lowest((page) => page !== clockPage && hasChanged(store, version, since, page));
    }
    let count = 0;
    for (const page of changedPages(store, version, since)) {
      if (this.has(page) || ++count > maxChangedPages) return page;
    }
    return 0;
  }

  /** Returns the lowest touched page that matches, or 0 if there is none. */
  #lowest(matches: (page: number) => boolean): number {
    let lowest = 0;
    for (const [at, word] of this.words) {
      // Each iteration clears the lowest set bit.
      for (let bits = word; bits !== 0; bits &= bits - 1) {
        const page = at * 32 + 31 - Math.clz32(bits & -bits);
        if ((lowest === 0 || page < lowest) && matches(page)) lowest = page;
      }
    }
    return lowest;
  }

  #addBits(at: number, bits: number): void {
    this.words.set(at, (this.words.get(at) ?? 0) | bits);
  }
}
