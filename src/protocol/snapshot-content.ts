import { WireError } from '../base/errors.ts';
import type { ByteStream } from './byte-stream.ts';
import { pageBytes } from './commands.ts';
import { count64, nameText } from './kinds.ts';
import { padded, Writer, wordBytes } from './words.ts';

/**
 * The uncompressed snapshot format, as written by C servers since 1.17:
 *
 *     u64 1                                  format
 *     u64 number of databases
 *     for each database
 *       text filename
 *       u64 size of the image, a whole number of pages
 *       u64 size of the write-ahead log: 0 (older servers: see replica/snapshot-reader.ts)
 *       the image
 */
export const snapshotFormat = 1;

/** A database in a snapshot. */
export interface SnapshotDatabase {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  readonly pageCount: number;
}

/** Encodes the snapshot header. */
export function headOf(databases: number): Buffer {
  const head = Buffer.alloc(16);
  head.writeBigUInt64LE(BigInt(snapshotFormat), 0);
  head.writeBigUInt64LE(BigInt(databases), 8);
  return head;
}

/**
 * Encodes the header that precedes a database's pages. `walBytes` is the size of the WAL that
 * follows the pages.
 */
export function headOfDatabase({ name, pageCount }: SnapshotDatabase, walBytes = 0): Buffer {
  const writer = new Writer();
  nameText.write(writer, name, 0);
  count64.write(writer, pageCount * pageBytes, 0);
  count64.write(writer, walBytes, 0);
  return writer.takeBytes();
}

/** Returns the size of a snapshot of these databases. */
export function snapshotBytes(databases: Iterable<SnapshotDatabase>): number {
  let sizeBytes = 16;
  for (const { name, pageCount } of databases) {
    sizeBytes += padded(name.length + 1) + 16 + pageCount * pageBytes;
  }
  return sizeBytes;
}

/**
 * Reads the snapshot header and returns the number of databases.
 * @throws WireError
 */
export async function readHead(stream: ByteStream): Promise<number> {
  const format = await stream.takeCount();
  if (format !== snapshotFormat) throw new WireError(`snapshot format ${format} is unknown`);
  return stream.takeCount();
}

/** The header that precedes a database's pages. */
export interface ImageHead {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  readonly imageBytes: number;
  readonly walBytes: number;
}

/** @throws WireError */
export async function readHeadOfDatabase(stream: ByteStream): Promise<ImageHead> {
  const name = await readName(stream);
  const imageBytes = await stream.takeCount();
  if (imageBytes % pageBytes !== 0) throw new WireError('a database image with part of a page');
  return { name, imageBytes, walBytes: await stream.takeCount() };
}

/**
 * The maximum length in bytes of a database name in a snapshot. It is deliberately well above the
 * 504-byte limit on the names that clients may use.
 */
const maxNameBytes = 4096;

async function readName(stream: ByteStream): Promise<string> {
  const words: Buffer[] = [];
  for (let size = 0; size < maxNameBytes; size += wordBytes) {
    const word = Buffer.from(await stream.take(wordBytes));
    words.push(word);
    if (word.includes(0)) {
      const bytes = Buffer.concat(words);
      return bytes.toString('latin1', 0, bytes.indexOf(0));
    }
  }
  throw new WireError('a database name in a snapshot is too long');
}
