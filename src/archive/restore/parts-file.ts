import { closeSync, openSync, readSync, rmSync } from 'node:fs';
import { type Page, pageBytes } from '../../protocol/commands.ts';
import { writeAll } from '../../runtime/process/write-all.ts';

/** The number of pages per read. */
const pagesAtOnce = 256;

/**
 * Buffers the pages of an incomplete multi-part transaction in a file, so that their number is not
 * limited by memory.
 */
export class PartsFile {
  readonly #path: string;
  readonly #file: number;
  readonly #numbers: number[] = [];

  constructor(path: string) {
    this.#path = path;
    this.#file = openSync(path, 'wx+', 0o600);
  }

  add(pages: readonly Page[]): void {
    writeAll(
      this.#file,
      pages.map(({ content }) => content),
      this.#numbers.length * pageBytes,
    );
    for (const { number } of pages) this.#numbers.push(number);
  }

  /** Yields all pages in order, in batches. */
  *pages(): Generator<readonly Page[]> {
    for (let from = 0; from < this.#numbers.length; from += pagesAtOnce) {
      const numbers = this.#numbers.slice(from, from + pagesAtOnce);
      const bytes = Buffer.alloc(numbers.length * pageBytes);
      readSync(this.#file, bytes, 0, bytes.length, from * pageBytes);
      yield numbers.map((number, at) => ({
        number,
        content: bytes.subarray(at * pageBytes, (at + 1) * pageBytes),
      }));
    }
  }

  /** Removes the file. */
  remove(): void {
    closeSync(this.#file);
    rmSync(this.#path);
  }
}
