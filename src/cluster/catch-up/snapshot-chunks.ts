import { ByteStream } from '../../protocol/byte-stream.ts';
import { pageBytes } from '../../protocol/commands.ts';
import {
  headOfDatabase,
  readHeadOfDatabase,
  snapshotFormat,
} from '../../protocol/snapshot-content.ts';
import { pagesInChunk } from '../../protocol/snapshot-messages.ts';
import { wordBytes } from '../../protocol/words.ts';

/**
 * A chunk of a snapshot. Concatenating `before` and `pages` of every chunk reproduces the
 * snapshot's contents.
 */
export interface SnapshotChunk {
  /**
   * The non-page bytes that precede the pages: database headers, and the write-ahead logs that old
   * releases of C dqlite include in their snapshots.
   */
  readonly before: Buffer;
  /** The database name, decoded as Latin-1. Empty if the chunk has no pages. */
  readonly database: string;
  /** The page number of the first page. */
  readonly first: number;
  readonly pages: Buffer;
}

/** The maximum number of non-page bytes in one chunk. */
const maxBytesBefore = pagesInChunk * pageBytes;

/**
 * Splits a snapshot's contents (see protocol/snapshot-content.ts) into chunks, each with its own
 * buffers. Contents in an unknown format are treated as non-page bytes.
 */
export async function* chunksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<SnapshotChunk> {
  const stream = new ByteStream(chunks);
  try {
    let before: Buffer = Buffer.from(await stream.takeUpTo(2 * wordBytes));
    if (before.length < 2 * wordBytes || before.readBigUInt64LE(0) !== BigInt(snapshotFormat)) {
      for (; before.length > 0; before = Buffer.from(await stream.takeUpTo(maxBytesBefore))) {
        yield withoutPages(before);
      }
      return;
    }
    const databases = before.readUInt32LE(wordBytes);
    for (let i = 0; i < databases; i++) {
      const { imageBytes, name, walBytes } = await readHeadOfDatabase(stream);
      const pageCount = imageBytes / pageBytes;
      before = Buffer.concat([before, headOfDatabase({ name, pageCount }, walBytes)]);
      for (let first = 1; first <= pageCount; first += pagesInChunk) {
        const count = Math.min(pagesInChunk, pageCount - first + 1);
        const pages = Buffer.from(await stream.take(count * pageBytes));
        yield { before, database: name, first, pages };
        before = Buffer.alloc(0);
      }
      for (let left = walBytes; left > 0; ) {
        const taken = Buffer.from(await stream.take(Math.min(left, maxBytesBefore)));
        yield withoutPages(Buffer.concat([before, taken]));
        before = Buffer.alloc(0);
        left -= taken.length;
      }
    }
    if (before.length > 0) yield withoutPages(before);
  } finally {
    await stream.close();
  }
}

function withoutPages(before: Buffer): SnapshotChunk {
  return { before, database: '', first: 1, pages: Buffer.alloc(0) };
}
