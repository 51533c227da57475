import { type Page, pageBytes } from '../../protocol/commands.ts';

/** A file whose writes `DirtyPages` defers. */
export interface PageSink {
  /** The pages' memory is reused once this returns. */
  write(pages: readonly Page[]): void;
}

/**
 * A write-back cache that the files of a restore share. Small commits keep changing the same index
 * pages, and without it, reading and writing those pages takes most of a replay's time.
 */
export class DirtyPages {
  readonly #capacity: number;
  readonly #pages = new Map<PageSink, Map<number, Page>>();
  #memory: ArrayBuffer | undefined;
  /** The slots that were handed out since the last flush, including those of discarded pages. */
  #usedSlots = 0;

  constructor(maxBytes: number) {
    this.#capacity = Math.max(1, Math.floor(maxBytes / pageBytes));
  }

  /** Returns a page if it is newer than the file's. The result is valid until the next `set`. */
  get(file: PageSink, number: number): Uint8Array | undefined {
    return this.#pages.get(file)?.get(number)?.content;
  }

  /** Stores a copy of a page. If the cache is full, it is flushed first. */
  set(file: PageSink, { content, number }: Page): void {
    (this.get(file, number) ?? this.#allocate(file, number)).set(content);
  }

  /** Forgets a page that the caller overwrites in the file. */
  discard(file: PageSink, number: number): void {
    this.#pages.get(file)?.delete(number);
  }

  discardAll(file: PageSink): void {
    this.#pages.delete(file);
  }

  /** Writes every page to its file, and empties the cache. */
  flush(): void {
    for (const [file, pages] of this.#pages) {
      file.write([...pages.values()].sort((a, b) => a.number - b.number));
    }
    this.#pages.clear();
    this.#usedSlots = 0;
  }

  #allocate(file: PageSink, number: number): Uint8Array {
    if (this.#usedSlots === this.#capacity) this.flush();
    this.#memory ??= new ArrayBuffer(this.#capacity * pageBytes);
    const content = new Uint8Array(this.#memory, this.#usedSlots++ * pageBytes, pageBytes);
    const pages = this.#pages.get(file) ?? new Map<number, Page>();
    this.#pages.set(file, pages.set(number, { number, content }));
    return content;
  }
}
