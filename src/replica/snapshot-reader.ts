import type { Clock } from '../base/clock.ts';
import { WireError } from '../base/errors.ts';
import { nextTurn } from '../base/next-turn.ts';
import { ByteStream } from '../protocol/byte-stream.ts';
import { type Page, pageBytes } from '../protocol/commands.ts';
import { readHead, readHeadOfDatabase } from '../protocol/snapshot-content.ts';

/** The number of pages applied per event loop turn, which takes well under a millisecond. */
export const pagesPerSlice = 64;

/** A database that receives the pages of a snapshot. See `Database.applyRemote`. */
export interface RestoredDatabase {
  applyRemote(pages: readonly Page[]): void;
}

/**
 * Loads the contents of a snapshot (see protocol/snapshot-content.ts for the format), and returns
 * the databases that it contains. `open` returns the database with a given name, creating it if
 * necessary. If this function rejects, some databases may be partly overwritten.
 *
 * In snapshots from C dqlite 1.16 and earlier, each database file is followed by an SQLite
 * write-ahead log (sqlite.org/fileformat2.html, section 4) with the pages that had not been
 * checkpointed. The transactions in that log are applied after the database file has been loaded.
 *
 * @throws WireError if the input is not a valid snapshot
 */
export async function restoreDatabases<Database extends RestoredDatabase>(
  chunks: AsyncIterable<Uint8Array>,
  open: (name: string) => Database,
  clock: Clock,
): Promise<Set<Database>> {
  const stream = new ByteStream(chunks);
  try {
    const count = await readHead(stream);
    const databases = new Set<Database>();
    for (let i = 0; i < count; i++) {
      const { imageBytes, name, walBytes } = await readHeadOfDatabase(stream);
      const database = open(name);
      await restoreImage(stream, imageBytes, database, clock);
      await restoreWal(stream, walBytes, database, clock);
      databases.add(database);
    }
    return databases;
  } finally {
    await stream.close();
  }
}

async function restoreImage(
  stream: ByteStream,
  sizeBytes: number,
  database: RestoredDatabase,
  clock: Clock,
): Promise<void> {
  const pageCount = sizeBytes / pageBytes;
  for (let first = 1; first <= pageCount; first += pagesPerSlice) {
    const count = Math.min(pagesPerSlice, pageCount - first + 1);
    const slice = await stream.take(count * pageBytes);
    const pages: Page[] = [];
    for (let i = 0; i < count; i++) {
      pages.push({
        number: first + i,
        content: slice.subarray(i * pageBytes, (i + 1) * pageBytes),
      });
    }
    if (first === 1) checkPageCount(slice, pageCount);
    database.applyRemote(pages);
    await nextTurn(clock);
  }
}

/**
 * Validates the page count in the header of page 1. A single page with a count of 0 denotes a
 * deleted database.
 */
function checkPageCount(firstPage: Buffer, pageCount: number): void {
  const declaredPages = firstPage.readUInt32BE(28);
  if (declaredPages === pageCount || (declaredPages === 0 && pageCount === 1)) return;
  throw new WireError(`a database image of ${pageCount} pages that says it has ${declaredPages}`);
}

const walHeaderBytes = 32;
const frameHeaderBytes = 24;

async function restoreWal(
  stream: ByteStream,
  sizeBytes: number,
  database: RestoredDatabase,
  clock: Clock,
): Promise<void> {
  if (sizeBytes === 0) return;
  const header = await stream.take(walHeaderBytes);
  if (header.readUInt32BE(8) !== pageBytes) throw new WireError('a WAL with another page size');
  const frames = (sizeBytes - walHeaderBytes) / (frameHeaderBytes + pageBytes);
  if (!Number.isInteger(frames)) throw new WireError('a WAL with part of a frame');
  // A page may appear more than once in a transaction, and the last copy wins.
  let transaction = new Map<number, Page>();
  for (let i = 0; i < frames; i++) {
    const frame = await stream.take(frameHeaderBytes + pageBytes);
    const number = frame.readUInt32BE(0);
    const pageCountAfter = frame.readUInt32BE(4);
    if (number === 0) throw new WireError('a WAL frame of page 0');
    transaction.set(number, { number, content: Buffer.from(frame.subarray(frameHeaderBytes)) });
    if (pageCountAfter !== 0) {
      database.applyRemote([...transaction.values()]);
      transaction = new Map();
    }
    if (i % pagesPerSlice === 0) await nextTurn(clock);
  }
}
