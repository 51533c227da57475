import type { PageStore } from '../page-store.ts';
import { changedPages } from './changed-pages.ts';
import type { Version } from './version.ts';

/** Bits for 32 pages each, by the number of the first page divided by 32. They can go to another thread. */
export type TouchedWords = Map<number, number>;

/** When others have changed more pages, it takes too long to look whether one of them was touched. */
const mostChangedPages = 10_000;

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

  /** A touched page that has changed between the version with the number `since` and the later `version`. 0: there is none. */
  firstChangedIn(
    store: Pick<PageStore, 'memory' | 'nodes'>,
    version: Version,
    since: number,
  ): number {
    let count = 0;
    for (const page of changedPages(store, version, since)) {
      if (this.has(page) || ++count > mostChangedPages) return page;
    }
    return 0;
  }

  #addBits(at: number, bits: number): void {
    this.words.set(at, (this.words.get(at) ?? 0) | bits);
  }
}
