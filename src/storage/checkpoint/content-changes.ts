import { WireError } from '../../base/errors.ts';
import { ByteStream } from '../../protocol/byte-stream.ts';
import { readHead, readHeadOfDatabase } from '../../protocol/snapshot-content.ts';
import { checkpointBlockBytes } from './format.ts';
import type { ChangedPage, DatabaseChange } from './generation-writer.ts';

/**
 * Parses a snapshot's contents (see protocol/snapshot-content.ts) into one change per database.
 * Each database's pages must be consumed before the next database is requested.
 *
 * @throws WireError if the bytes are not a snapshot, or were written by C dqlite 1.16 or earlier
 */
export async function* databasesInContent(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<DatabaseChange> {
  const stream = new ByteStream(chunks);
  try {
    for (let left = await readHead(stream); left > 0; left--) {
      const { imageBytes, name, walBytes } = await readHeadOfDatabase(stream);
      if (walBytes > 0) throw new WireError('a database with a write-ahead log');
      const pageCount = imageBytes / checkpointBlockBytes;
      yield { name, pageCount, isNew: true, changed: pagesIn(stream, pageCount) };
    }
  } finally {
    await stream.close();
  }
}

async function* pagesIn(stream: ByteStream, pageCount: number): AsyncGenerator<ChangedPage[]> {
  for (let number = 1; number <= pageCount; number++) {
    yield [{ number, content: await stream.take(checkpointBlockBytes) }];
  }
}
