import { crc32 } from 'node:zlib';

/*
 * A feed file is a sequence of records. Each record is one line of the feed, so a large transaction
 * has several. Integers are little-endian.
 *
 *    0  uint32  CRC-32 (as in zlib) of the rest of the record
 *    4  uint32  size of the whole record
 *    8  uint64  index of the log entry that committed the transaction
 *   16  uint64  commit time, in milliseconds since the Unix epoch
 *   24  uint32  commit mark (see cursor.ts)
 *   28  uint32  flags: 1 = first record of the transaction, 2 = last record, 4 = format 2
 *   32          payload (see payload.ts)
 */

export const headBytes = 32;

/**
 * The format of a record's payload. Format 1, written by release 0.2.0, loses the types of some
 * values. A file may mix both formats.
 */
export type StoredFormat = 1 | 2;

/** The stored form of one line of the change feed. */
export interface FeedRecord {
  readonly index: number;
  readonly timeMs: number;
  readonly mark: number;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly format: StoredFormat;
  readonly payload: Buffer;
}

/** Thrown when stored feed data is corrupt. */
export class DamagedFeedError extends Error {
  override readonly name = 'DamagedFeedError';
}

export function encodeRecord(record: FeedRecord): Buffer {
  const bytes = Buffer.allocUnsafe(sizeOf(record)).fill(0, 0, headBytes);
  bytes.writeUInt32LE(bytes.length, 4);
  bytes.writeUIntLE(record.index, 8, 6);
  bytes.writeUIntLE(record.timeMs, 16, 6);
  bytes.writeUInt32LE(record.mark, 24);
  bytes[28] = (record.isFirst ? 1 : 0) | (record.isLast ? 2 : 0) | (record.format === 2 ? 4 : 0);
  bytes.set(record.payload, headBytes);
  bytes.writeUInt32LE(crc32(bytes.subarray(4)), 0);
  return bytes;
}

/** Returns the size of a record on disk. */
export function sizeOf({ payload }: FeedRecord): number {
  return headBytes + payload.length;
}

/**
 * Returns the size field of the record at `offset`, without verifying its checksum.
 * @throws DamagedFeedError
 */
export function sizeAt(bytes: Buffer, offset: number): number {
  const size = offset + headBytes > bytes.length ? 0 : bytes.readUInt32LE(offset + 4);
  if (size < headBytes) throw new DamagedFeedError('a record is incomplete');
  return size;
}

/**
 * Decodes and verifies the records in `bytes`, without copying their payloads.
 * @throws DamagedFeedError
 */
export function decodeRecords(bytes: Buffer): FeedRecord[] {
  const records: FeedRecord[] = [];
  for (let at = 0; at < bytes.length; ) {
    const end = at + sizeAt(bytes, at);
    if (end > bytes.length || crc32(bytes.subarray(at + 4, end)) !== bytes.readUInt32LE(at)) {
      throw new DamagedFeedError('a record has a wrong checksum');
    }
    const flags = bytes.readUInt32LE(at + 28);
    records.push({
      index: bytes.readUIntLE(at + 8, 6),
      timeMs: bytes.readUIntLE(at + 16, 6),
      mark: bytes.readUInt32LE(at + 24),
      isFirst: (flags & 1) !== 0,
      isLast: (flags & 2) !== 0,
      format: (flags & 4) === 0 ? 1 : 2,
      payload: bytes.subarray(at + headBytes, end),
    });
    at = end;
  }
  return records;
}
