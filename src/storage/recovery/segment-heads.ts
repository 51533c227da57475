import { decodePartHead } from '../../pages/part-in-log.ts';
import { isPart } from '../../pages/sql-state-format.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { type ReleasedEntry, released } from '../../raft/released-entry.ts';
import type { Entry, Index } from '../../raft/types.ts';
import type { ReadableFile } from '../disk/disk.ts';
import { type EntryPlace, partAt, visitPlaces } from '../log/entry-place.ts';
import {
  batchCount,
  batchDataBytes,
  batchHeaderBytes,
  dataBytesAt,
  decodeEntries,
  entryHeaderBytes,
  headerMatches,
  isWholeBatch,
  segmentFormat,
  segmentHeaderBytes,
} from '../log/segment.ts';

/** Read first of each batch. It has the head of a part with up to a thousand pages. */
const firstBytes = 8192;

/** Shorter batches are read together with those behind them: a read for each of them would take longer. */
const shortBatchBytes = 128 * 1024;

/** The most bytes that are read for short batches at once. */
const longestReadBytes = 1024 * 1024;

/** A closed segment on the disk. */
interface SegmentFile {
  readonly segment: { readonly path: string };
  readonly file: ReadableFile;
  readonly checksum: (bytes: Uint8Array) => number;
}

/** An entry with its data, or without it: then `place` is undefined. */
export type ReadEntry =
  | { readonly entry: Entry; readonly place: EntryPlace }
  | { readonly entry: Entry | ReleasedEntry; readonly place: undefined };

/** The beginning of a batch. */
interface BatchStart {
  readonly from: SegmentFile;
  readonly offset: number;
  /** The index of its first entry. */
  readonly first: Index;
  /** The headers of the batch and its entries, with correct checksums. */
  readonly header: Buffer;
  /** Some of the data behind them. */
  readonly data: Buffer;
  readonly sizeBytes: number;
}

/**
 * Reads a closed segment, but neither the pages of large transactions nor the data of entries up to `covered`, which a checkpoint has. Changes of the
 * configuration are always whole. Undefined: something is wrong with the segment.
 */
export async function readHeads(
  from: SegmentFile,
  first: Index,
  covered: Index,
): Promise<readonly ReadEntry[] | undefined> {
  const { file } = from;
  /** The bytes of the segment from `offset` on, as far as they are read already. */
  let ahead = await readFrom(file, 0, firstBytes);
  if (ahead.length < segmentHeaderBytes || ahead.readBigUInt64LE() !== BigInt(segmentFormat)) {
    return undefined;
  }
  const entries: ReadEntry[] = [];
  /** The size of the short batches since the last long one. The more of them there were, the more are probably to come. */
  let shortBytes = 0;
  ahead = ahead.subarray(segmentHeaderBytes);
  for (let offset = segmentHeaderBytes; offset < file.sizeBytes; ) {
    const readBytes = Math.min(firstBytes + 4 * shortBytes, longestReadBytes);
    const wanted = Math.min(firstBytes, file.sizeBytes - offset);
    if (ahead.length < wanted) ahead = await readFrom(file, offset, readBytes);
    const headerBytes = headerBytesOf(ahead, file.sizeBytes - offset);
    if (headerBytes === undefined) return undefined;
    if (ahead.length < headerBytes) ahead = await readFrom(file, offset, headerBytes);
    const start = startOf(from, offset, (first + entries.length) as Index, ahead, headerBytes);
    if (start === undefined) return undefined;
    const { sizeBytes } = start;
    let read = coveredIn(start, covered) ?? partIn(start);
    if (read === undefined) {
      if (ahead.length < sizeBytes) ahead = await readFrom(file, offset, sizeBytes + readBytes);
      read = wholeIn(start, ahead.subarray(0, sizeBytes), covered);
    }
    if (read === undefined) return undefined;
    for (const one of read) entries.push(one);
    offset += sizeBytes;
    ahead = ahead.subarray(sizeBytes);
    shortBytes = sizeBytes < shortBatchBytes ? shortBytes + sizeBytes : 0;
  }
  return entries;
}

/** Reads into new memory, because entries point into it. Returns fewer bytes at the end of the file. */
async function readFrom(file: ReadableFile, offset: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(Math.min(length, file.sizeBytes - offset));
  return bytes.subarray(0, await file.read(bytes, offset));
}

/** The length of the headers with which a batch begins. @param leftBytes the rest of the file */
function headerBytesOf(bytes: Buffer, leftBytes: number): number | undefined {
  const count = bytes.length < batchHeaderBytes ? undefined : batchCount(bytes, leftBytes);
  return count && batchHeaderBytes + count * entryHeaderBytes;
}

/** An entry without its data, unless a start needs it. */
function withoutData(entry: Entry, place: EntryPlace): Entry | ReleasedEntry {
  // The data points into a larger piece of memory, which has to become free.
  if (entry.type === 'change') return { ...entry, data: Buffer.from(entry.data) };
  return released(entry, isPart(entry), partAt(entry, place));
}

function startOf(
  from: SegmentFile,
  offset: number,
  first: Index,
  bytes: Buffer,
  headerBytes: number,
): BatchStart | undefined {
  const header = bytes.subarray(0, headerBytes);
  if (!headerMatches(header)) return undefined;
  const sizeBytes = headerBytes + batchDataBytes(header);
  if (offset + sizeBytes > from.file.sizeBytes) return undefined;
  return { from, offset, first, header, data: bytes.subarray(headerBytes), sizeBytes };
}

/** The entries of a batch that the checkpoint covers. */
function coveredIn(
  { data, first, header }: BatchStart,
  covered: Index,
): readonly ReadEntry[] | undefined {
  const count = (header.length - batchHeaderBytes) / entryHeaderBytes;
  const entries = first + count - 1 > covered ? undefined : decodeEntries(header, data, first);
  if (entries === undefined) return undefined;
  if (entries.some(({ type }) => type === 'change')) return undefined;
  return entries.map(({ index, term }, at): ReadEntry => {
    const sizeBytes = dataBytesAt(header, at);
    // The data was not read, so the entry may be a part.
    return {
      entry: { index, term, data: undefined, sizeBytes, isExtension: true },
      place: undefined,
    };
  });
}

/** The only entry of a batch, if it is a part of a transaction. */
function partIn({
  data,
  first,
  from,
  header,
  offset,
  sizeBytes,
}: BatchStart): readonly ReadEntry[] | undefined {
  const isAlone = header.length === batchHeaderBytes + entryHeaderBytes;
  const entry = isAlone ? decodeEntries(header, data, first)?.[0] : undefined;
  if (entry === undefined) return undefined;
  const dataAt = offset + header.length;
  const place = { segment: from.segment, batchAt: offset, batchBytes: sizeBytes, dataAt };
  const part = partAt(entry, place);
  if (part === undefined) return undefined;
  const dataBytes = dataBytesAt(header, 0);
  if (dataBytes !== part.head.length + decodePartHead(part.head).numbers.length * pageBytes) return;
  return [{ entry: { ...released(entry, true, part), sizeBytes: dataBytes }, place: undefined }];
}

/** All entries of a batch. Checks their data. */
function wholeIn(
  { first, from, header, offset, sizeBytes }: BatchStart,
  bytes: Buffer,
  covered: Index,
): readonly ReadEntry[] | undefined {
  if (!isWholeBatch(bytes, from.checksum)) return undefined;
  const entries = decodeEntries(header, bytes.subarray(header.length), first);
  if (entries === undefined) return undefined;
  const read: ReadEntry[] = [];
  visitPlaces({ entries, offset, sizeBytes }, from.segment, (entry, place) => {
    const isNeeded = entry.index > covered;
    read.push(isNeeded ? { entry, place } : { entry: withoutData(entry, place), place: undefined });
  });
  return read;
}
