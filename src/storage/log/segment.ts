import type { Index, Term } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';

/**
 * A segment is a file with consecutive entries of the log, in batches. Integers are little-endian:
 *
 *   u64 format     1; 0 in an open segment without entries
 *   batches, each
 *     u32 crc      of the count and the entry headers
 *     u32 crc      of the data
 *     u64 count
 *     count x { u64 term, u8 type, 3 zero bytes, u32 data length }
 *     data         of all entries, without gaps
 *
 * Every length is a multiple of 8. An open segment has zeros behind its batches. A closed segment ends with its last batch,
 * and its name tells the indexes of its entries.
 *
 * A batch is durable before the next batch is written. So when a whole batch follows a damaged one, the damaged batch was
 * durable once: it is not the leftover of a crash.
 */
export const segmentFormat = 1;

/** Length of the format word: where the first batch starts. */
export const segmentHeaderBytes = 8;

/** Length of the two checksums and the count. */
export const batchHeaderBytes = 16;

/** What each entry adds to the header of its batch. */
export const entryHeaderBytes = 16;

/** A batch header with a higher count is damaged. */
const batchEntriesLimit = 1 << 20;

/** The position of a type is its number, in the log and in the messages between servers. */
const entryTypes = [undefined, 'command', 'barrier', 'change'] as const;
const typeNumbers = { command: 1, barrier: 2, change: 3 } as const;

/** The length of an entry in a batch, with its header. */
export function entryBytes(entry: Entry): number {
  return entryHeaderBytes + entry.data.length;
}

/** The length of a batch, with its headers. */
export function batchBytes(entries: readonly Entry[]): number {
  let size = batchHeaderBytes;
  for (const entry of entries) size += entryBytes(entry);
  return size;
}

/** The length of a batch's header, with the headers of its entries. */
export function batchHeadersBytes(entries: readonly Entry[]): number {
  return batchHeaderBytes + entries.length * entryHeaderBytes;
}

/**
 * Writes the header of a batch to the start of `target` and returns its length. The data of the entries follows the header;
 * `dataCrc` is its checksum.
 */
export function encodeBatchHeader(
  entries: readonly Entry[],
  dataCrc: number,
  target: Buffer,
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
  target.writeUInt32LE(crc(target.subarray(8, at)), 0);
  target.writeUInt32LE(dataCrc, 4);
  return at;
}

/** Encodes a batch: header and data. */
export function encodeBatch(entries: readonly Entry[]): Buffer {
  const bytes = Buffer.alloc(batchBytes(entries));
  let at = batchHeadersBytes(entries);
  for (const { data } of entries) at += data.copy(bytes, at);
  encodeBatchHeader(entries, crc(bytes.subarray(batchHeadersBytes(entries))), bytes);
  return bytes;
}

/** Encodes a closed segment with one batch. */
export function encodeSegment(entries: readonly Entry[]): Buffer {
  const format = Buffer.alloc(segmentHeaderBytes);
  format.writeUInt32LE(segmentFormat, 0);
  return Buffer.concat([format, encodeBatch(entries)]);
}

/**
 * The number of entries in a batch, from its first 16 bytes. Undefined when these bytes are no batch header, or the headers
 * of so many entries do not fit into the rest of the file.
 */
export function batchCount(bytes: Buffer, remainingBytes: number): number | undefined {
  const count = bytes.readUInt32LE(8);
  if (count === 0 || bytes.readUInt32LE(12) !== 0 || count > batchEntriesLimit) return undefined;
  return batchHeaderBytes + count * entryHeaderBytes <= remainingBytes ? count : undefined;
}

/**
 * Whether a batch may start at `at`. Looks only at the count and the first entry, so that a search can skip most places
 * quickly. `bytes` must contain both.
 */
export function mayStartBatch(bytes: Buffer, at: number, remainingBytes: number): boolean {
  const count = bytes.readUInt32LE(at + 8);
  if (count === 0 || count > batchEntriesLimit || bytes.readUInt32LE(at + 12) !== 0) return false;
  if (batchHeaderBytes + count * entryHeaderBytes > remainingBytes) return false;
  const type = bytes.readUInt32LE(at + batchHeaderBytes + 8);
  const length = bytes.readUInt32LE(at + batchHeaderBytes + 12);
  return type >= 1 && type < entryTypes.length && length % 8 === 0 && length < remainingBytes;
}

/** Whether the checksum of a batch header is correct. */
export function headerMatches(header: Buffer): boolean {
  return crc(header.subarray(8)) === header.readUInt32LE(0);
}

/** The length of a batch's data, from its header. Check the header first. */
export function batchDataBytes(header: Buffer): number {
  let size = 0;
  for (let at = batchHeaderBytes; at < header.length; at += entryHeaderBytes) {
    size += header.readUInt32LE(at + 12);
  }
  return size;
}

/** The length of the data of one entry, from the header of its batch. `at` counts from 0. */
export function dataBytesAt(header: Buffer, at: number): number {
  return header.readUInt32LE(batchHeaderBytes + at * entryHeaderBytes + 12);
}

/** Whether the checksum of a batch's data is correct. */
export function dataMatches(header: Buffer, data: Buffer, checksum: typeof crc): boolean {
  return checksum(data) === header.readUInt32LE(4);
}

/** Whether these bytes are a batch with correct checksums. */
export function isWholeBatch(batch: Buffer, checksum: typeof crc): boolean {
  const count = batch.length < batchHeaderBytes ? undefined : batchCount(batch, batch.length);
  if (count === undefined) return false;
  const headerBytes = batchHeaderBytes + count * entryHeaderBytes;
  const header = batch.subarray(0, headerBytes);
  return headerMatches(header) && dataMatches(header, batch.subarray(headerBytes), checksum);
}

/**
 * The entries of a batch whose checksums are correct. Their data points into `data`. Undefined when an entry has an unknown
 * type.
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
