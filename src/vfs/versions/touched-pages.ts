import type { PageStore } from '../page-store.ts';
import { changedPages, hasChanged } from './changed-pages.ts';
import type { Version } from './version.ts';

/** Bits for 32 pages each, by the number of the first page divided by 32. They can go to another thread. */
export type TouchedWords = Map<number, number>;

/** When others have changed more pages, it takes too long to look whether one of them was touched. */
const mostChangedPages = 10_000;

/** Up to so many words, each touched page is looked up. That is faster than a walk through the changes, which reads whole nodes. */
const mostWordsToLookUp = 32;

/** The numbers of the pages that a statement or a transaction has read or written. */
export class TouchedPages {
  readonly words: TouchedWords;
  /** Nobody knows which pages were touched, so all count. */
  #isUnknown = false;

  constructor(words: TouchedWords = new Map()) {
    this.words = words;
  }

  add(page: number): void {
    this.#addBits(page >>> 5, 1 << (page & 31));
  }

  /** Adds what another thread has noted. Undefined: the thread could not tell. */
  addAll(words: TouchedWords | undefined): void {
    if (words === undefined) this.#isUnknown = true;
    else for (const [at, bits] of words) this.#addBits(at, bits);
  }

  has(page: number): boolean {
    return this.#isUnknown || ((this.words.get(page >>> 5) ?? 0) & (1 << (page & 31))) !== 0;
  }

  /** The lowest touched page that has changed between the version with the number `since` and the later `version`. 0: there is none. */
  firstChangedIn(
    store: Pick<PageStore, 'memory' | 'nodes'>,
    version: Version,
    since: number,
  ): number {
    const areFew = !this.#isUnknown && this.words.size <= mostWordsToLookUp;
    const changed = areFew
      ? this.#inOrder().filter((page) => hasChanged(store, version, since, page))
      : changedPages(store, version, since);
    let count = 0;
    for (const page of changed) {
      if (this.has(page) || ++count > mostChangedPages) return page;
    }
    return 0;
  }

  #inOrder(): number[] {
    const pages: number[] = [];
    for (const [at, word] of this.words) {
      // Each step takes the lowest bit that is set.
      for (let bits = word; bits !== 0; bits &= bits - 1) {
        pages.push(at * 32 + 31 - Math.clz32(bits & -bits));
      }
    }
    return pages.sort((a, b) => a - b);
  }

  #addBits(at: number, bits: number): void {
    this.words.set(at, (this.words.get(at) ?? 0) | bits);
  }
}
