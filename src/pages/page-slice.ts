import { pageBytes } from '../protocol/commands.ts';

/** Pages that lie behind each other, in memory that all threads share. */
export interface PageRun {
  readonly memory: SharedArrayBuffer;
  readonly start: number;
  readonly count: number;
}

/** Some pages of one database. */
export interface PageSlice {
  /** One character for each byte. */
  readonly name: string;
  /** The size of the database. */
  readonly pageCount: number;
  /** The earlier state has no such database, or another one with the same name. Then the slices have all its pages. */
  readonly isNew: boolean;
  readonly numbers: readonly number[];
  /** The pages in the order of `numbers`: a copy that belongs to the reader, or where they are until their state is released. */
  readonly pages: Uint8Array | readonly PageRun[];
}

/** The pages of a slice in memory of their own. */
export function bytesOfSlice({ numbers, pages }: PageSlice): Buffer {
  if (pages instanceof Uint8Array) return Buffer.from(pages.buffer, pages.byteOffset, pages.length);
  const bytes = Buffer.allocUnsafeSlow(numbers.length * pageBytes);
  let at = 0;
  for (const { count, memory, start } of pages) {
    bytes.set(new Uint8Array(memory, start, count * pageBytes), at);
    at += count * pageBytes;
  }
  return bytes;
}
