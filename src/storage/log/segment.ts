import type { Index, Term } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import { stampOf } from './index-stamp.ts';

/**
 * A segment is a file of consecutive log entries, grouped into batches. Integers are little-endian:
 *
 *   u64 format     1, or 0 in an open segment without entries
 *   batches, each consisting of
 *     u32 crc      of the count and the entry headers
 *     u32 crc      of the data
 *     u64 count
 *     count x { u64 term, u8 type, u24 stamp, u32 data length }
 *     data         of all entries, concatenated
 *
 * Every length is a multiple of 8. In an open segment, the batches are followed by zeros. A closed
 * segment ends with its last batch, and its name gives its index range. Only the stamp of an open
 * segment's first entry has a meaning: see `index-stamp.ts`.
 *
 * Each batch is durable before the next is written. So if an intact batch follows a corrupt one,
 * the corrupt batch was once durable and cannot be a torn write.
 */
export const segmentFormat = 1;

/**
 * The length of the format version at the start of a segment, and thus the offset of the first
 * batch.
 */
export const segmentHeaderBytes = 8;

/** The length of the fixed part of a batch header: two checksums and the number of entries. */
export const batchHeaderBytes = 16;

/** The length that each entry adds to its batch's header. */
export const entryHeaderBytes = 16;

const stampAt = batchHeaderBytes + 9;
const stampBytes = 3;

/** A batch header that claims to have more entries than this is considered corrupt. */
const batchEntriesLimit = 1 << 20;

/**
 * The entry types. A type's position in this array is its numeric code, both in the log and in peer
 * messages.
 */
const entryTypes = [undefined, 'command', 'barrier', 'change'] as const;
const typeNumbers = { command: 1, barrier: 2, change: 3 } as const;

/** Returns the space that an entry takes in a batch, including its header. */
export function entryBytes(entry: Entry): number {
  return entryHeaderBytes + entry.data.length;
}

/** Returns the length of a batch, including its headers. */
export function batchBytes(entries: readonly Entry[]): number {
  let size = batchHeaderBytes;
  for (const entry of entries) size += entryBytes(entry);
  return size;
}

/** Returns the length of a batch's header, including the entry headers. */
export function batchHeadersBytes(entries: readonly Entry[]): number {
  return batchHeaderBytes + entries.length * entryHeaderBytes;
}

/**
 * Writes a batch header at the start of `target` and returns its length. `dataCrc` is the checksum
 * of the entry data that follows the header.
 */
export function encodeBatchHeader(
  entries: readonly Entry[],
  dataCrc: number,
  target: Buffer,
  opensSegment = false,
): number {
  let at = 8;
  target.writeUInt32LE(entries.length, at);
  target.writeUInt32LE(0, at + 4);
  at += 8;
  for (const entry of entries) {
    target.writeUInt32LE(entry.term % 2 ** 32, at);
    target.writeUInt32LE(Math.floor(entry.term / 2 ** 32), at + 4);
    target.writeUInt32LE(typeNumbers[entry.type], at + 8);
    target.writeUInt32LE(entry.data.length, at + 12);
    at += entryHeaderBytes;
  }
  if (opensSegment && entries[0])
    target.writeUIntLE(stampOf(entries[0].index), stampAt, stampBytes);
  target.writeUInt32LE(crc(target.subarray(8, at)), 0);
  target.writeUInt32LE(dataCrc, 4);
  return at;
}

/** Encodes a complete batch, with header and data. */
export function encodeBatch(entries: readonly Entry[]): Buffer {
  const bytes = Buffer.alloc(batchBytes(entries));
  let at = batchHeadersBytes(entries);
  for (const { data } of entries) at += data.copy(bytes, at);
  encodeBatchHeader(entries, crc(bytes.subarray(batchHeadersBytes(entries))), bytes);
  return bytes;
}

/** Encodes a closed segment that contains a single batch. */
export function encodeSegment(entries: readonly Entry[]): Buffer {
  const format = Buffer.alloc(segmentHeaderBytes);
  format.writeUInt32LE(segmentFormat, 0);
  return Buffer.concat([format, encodeBatch(entries)]);
}

/**
 * Returns a batch's entry count, given its first 16 bytes. Returns undefined if they are not a
 * valid batch header, or if that many entry headers would not fit in the rest of the file.
 */
export function batchCount(bytes: Buffer, remainingBytes: number): number | undefined {
  const count = bytes.readUInt32LE(8);
  if (count === 0 || bytes.readUInt32LE(12) !== 0 || count > batchEntriesLimit) return undefined;
  return batchHeaderBytes + count * entryHeaderBytes <= remainingBytes ? count : undefined;
}

/**
 * Returns whether a batch could start at `at`. Only the count and the first entry header are
 * checked, so that a search can skip most offsets quickly. `bytes` must contain both.
 */
export function mayStartBatch(bytes: Buffer, at: number, remainingBytes: number): boolean {
  const count = bytes.readUInt32LE(at + 8);
  if (count === 0 || count > batchEntriesLimit || bytes.readUInt32LE(at + 12) !== 0) return false;
  if (batchHeaderBytes + count * entryHeaderBytes > remainingBytes) return false;
  const type = bytes.readUInt8(at + batchHeaderBytes + 8);
  const length = bytes.readUInt32LE(at + batchHeaderBytes + 12);
  return type >= 1 && type < entryTypes.length && length % 8 === 0 && length < remainingBytes;
}

/** Returns whether a batch header's checksum is valid. */
export function headerMatches(header: Buffer): boolean {
  return crc(header.subarray(8)) === header.readUInt32LE(0);
}

/** Returns the stamp in the header of a segment's first batch, if it has one. */
export function stampIn(header: Buffer): number | undefined {
  return header.readUIntLE(stampAt, stampBytes) || undefined;
}

/** Returns the length of a batch's data, given its header. Verify the header first. */
export function batchDataBytes(header: Buffer): number {
  let size = 0;
  for (let at = batchHeaderBytes; at < header.length; at += entryHeaderBytes) {
    size += header.readUInt32LE(at + 12);
  }
  return size;
}

/**
 * Returns the payload length of one entry, given its batch's header. `at` is the entry's zero-based
 * position in the batch.
 */
export function dataBytesAt(header: Buffer, at: number): number {
  return header.readUInt32LE(batchHeaderBytes + at * entryHeaderBytes + 12);
}

/** Returns whether the checksum of a batch's data is valid. */
export function dataMatches(header: Buffer, data: Buffer, checksum: typeof crc): boolean {
  return checksum(data) === header.readUInt32LE(4);
}

/** Returns whether these bytes form a batch with valid checksums. */
export function isWholeBatch(batch: Buffer, checksum: typeof crc): boolean {
  const count = batch.length < batchHeaderBytes ? undefined : batchCount(batch, batch.length);
  if (count === undefined) return false;
  const headerBytes = batchHeaderBytes + count * entryHeaderBytes;
  const header = batch.subarray(0, headerBytes);
  return headerMatches(header) && dataMatches(header, batch.subarray(headerBytes), checksum);
}

/**
 * Decodes the entries of a verified batch. Their payloads are views into `data`. Returns undefined
 * if an entry has an unknown type.
 */
export function decodeEntries(header: Buffer, data: Buffer, first: Index): Entry[] | undefined {
  const entries: Entry[] = [];
  let from = 0;
  for (let at = batchHeaderBytes; at < header.length; at += entryHeaderBytes) {
    const term = header.readUInt32LE(at) + header.readUInt32LE(at + 4) * 2 ** 32;
    const type = entryTypes[header.readUInt8(at + 8)];
    if (type === undefined) return undefined;
    const to = from + header.readUInt32LE(at + 12);
    entries.push({
      index: (first + entries.length) as Index,
      term: term as Term,
      type,
      data: data.subarray(from, to),
    });
    from = to;
  }
  return entries;
}
