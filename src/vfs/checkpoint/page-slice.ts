import { copyBytes } from '../../base/copy-bytes.ts';
import { pageBytes } from '../../protocol/commands.ts';

/** A run of contiguous pages in shared memory. */
export interface PageRun {
  readonly memory: SharedArrayBuffer;
  readonly start: number;
  readonly count: number;
}

/** A subset of one database's pages. */
export interface PageSlice {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  /** The size of the whole database, in pages. */
  readonly pageCount: number;
  /**
   * Whether the database has been created or recreated since the earlier state that it is being
   * compared with (see `changesSince`). If so, its slices together contain all of its pages.
   */
  readonly isNew: boolean;
  readonly numbers: readonly number[];
  /**
   * The page contents, in the order of `numbers`: either a copy owned by the reader, or references
   * that stay valid until the state is released.
   */
  readonly pages: Uint8Array | readonly PageRun[];
  /** The checksum that each page got when it was committed, or 0 where it is unknown. */
  readonly checksums?: readonly number[];
  /** In a database's first slice, the unchanged databases before it that have no slice of their own. */
  readonly unchanged?: readonly string[];
}

/** Returns a slice's pages as a buffer owned by the caller. */
export function bytesOfSlice({ numbers, pages }: PageSlice): Buffer {
  if (pages instanceof Uint8Array) return Buffer.from(pages.buffer, pages.byteOffset, pages.length);
  const bytes = Buffer.allocUnsafeSlow(numbers.length * pageBytes);
  let at = 0;
  for (const { count, memory, start } of pages) {
    copyBytes(new Uint8Array(memory, start, count * pageBytes), bytes, at);
    at += count * pageBytes;
  }
  return bytes;
}
