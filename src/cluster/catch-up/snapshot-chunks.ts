import { ByteStream } from '../../protocol/byte-stream.ts';
import { pageBytes } from '../../protocol/commands.ts';
import {
  headOfDatabase,
  readHeadOfDatabase,
  snapshotFormat,
} from '../../protocol/snapshot-content.ts';
import { pagesInChunk } from '../../protocol/snapshot-messages.ts';
import { wordBytes } from '../../protocol/words.ts';

/** A chunk of the content of a snapshot. All chunks together, each with its pages behind `before`, are the content. */
export interface SnapshotChunk {
  /** Bytes that are no pages: the beginnings of databases, and the write-ahead logs that old C servers add. */
  readonly before: Buffer;
  /** One character for each byte. Empty: there are no pages. */
  readonly database: string;
  /** The number of the first page. */
  readonly first: number;
  readonly pages: Buffer;
}

/** The most bytes that are no pages in one chunk. */
const longestBefore = pagesInChunk * pageBytes;

/**
 * Cuts the content of a snapshot (protocol/snapshot-content.ts) into chunks. Each has memory of its own. Content of another format
 * has no pages.
 */
export async function* chunksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<SnapshotChunk> {
  const stream = new ByteStream(chunks);
  try {
    let before: Buffer = Buffer.from(await stream.takeUpTo(2 * wordBytes));
    if (before.length < 2 * wordBytes || before.readBigUInt64LE(0) !== BigInt(snapshotFormat)) {
      for (; before.length > 0; before = Buffer.from(await stream.takeUpTo(longestBefore))) {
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
        const taken = Buffer.from(await stream.take(Math.min(left, longestBefore)));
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
