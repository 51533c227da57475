import { WireError } from '../base/errors.ts';
import type { ByteStream } from './byte-stream.ts';
import { pageBytes } from './commands.ts';
import { count64, nameText } from './kinds.ts';
import { padded, Writer, wordBytes } from './words.ts';

/**
 * The content of a snapshot, uncompressed, as C servers from 1.17 on write it:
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
  /** One character for each byte. */
  readonly name: string;
  readonly pageCount: number;
}

/** The beginning of a snapshot. */
export function headOf(databases: number): Buffer {
  const head = Buffer.alloc(16);
  head.writeBigUInt64LE(BigInt(snapshotFormat), 0);
  head.writeBigUInt64LE(BigInt(databases), 8);
  return head;
}

/** What comes before the pages of a database in a snapshot. `walBytes` follow them. */
export function headOfDatabase({ name, pageCount }: SnapshotDatabase, walBytes = 0): Buffer {
  const writer = new Writer();
  nameText.write(writer, name, 0);
  count64.write(writer, pageCount * pageBytes, 0);
  count64.write(writer, walBytes, 0);
  return writer.takeBytes();
}

/** The length of a snapshot with these databases. */
export function snapshotBytes(databases: Iterable<SnapshotDatabase>): number {
  let sizeBytes = 16;
  for (const { name, pageCount } of databases) {
    sizeBytes += padded(name.length + 1) + 16 + pageCount * pageBytes;
  }
  return sizeBytes;
}

/** Reads the beginning of a snapshot. Returns the number of its databases. @throws WireError */
export async function readHead(stream: ByteStream): Promise<number> {
  const format = await stream.takeCount();
  if (format !== snapshotFormat) throw new WireError(`snapshot format ${format} is unknown`);
  return stream.takeCount();
}

/** What comes before the pages of a database. */
export interface ImageHead {
  /** One character for each byte. */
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

/** The longest database name that a snapshot may have. Clients cannot use names longer than 504 bytes. */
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
