import { pageBytes } from '../protocol/commands.ts';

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
