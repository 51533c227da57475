import { closeSync, openSync, readSync, rmSync } from 'node:fs';
import { type Page, pageBytes } from '../protocol/commands.ts';
import { writeAll } from './whole-write.ts';

/** Pages that are read at once. */
const pagesAtOnce = 256;

/** The pages of a transaction whose last part has not come yet. They lie in a file: memory does not limit their number. */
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

  /** All pages in their order, some at a time. */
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
