import { WireError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { knownFormats } from '../../protocol/report.ts';
import { type ReleasedEntry, released } from '../../raft/released-entry.ts';
import type { Entry, Index } from '../../raft/types.ts';
import { decodePartHead } from '../../vfs/checkpoint/part-in-log.ts';
import { sqlStateFormat } from '../../vfs/checkpoint/sql-state-format.ts';
import type { ReadableFile } from '../disk/disk.ts';
import { type EntryLocation, partAt, visitLocations } from '../log/entry-location.ts';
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

/**
 * The number of bytes to read at the start of each batch of log entries. If the batch holds one
 * part of a large transaction, this is enough for that part's metadata, including up to a thousand
 * page numbers.
 */
export const firstBytes = 8192;

/**
 * Batches below this size are read together with those that follow, which is faster than one read
 * each.
 */
export const shortBatchBytes = 128 * 1024;

/** The maximum size of a read that spans short batches. */
const maxReadBytes = 1024 * 1024;

/** A closed segment opened for reading. */
interface SegmentFile {
  readonly segment: { readonly path: string };
  readonly file: ReadableFile;
  readonly checksum: (bytes: Uint8Array) => number;
}

/**
 * An entry read from a segment. If `location` is set, the entry has its payload, and `location` is its
 * location in the file. If `location` is undefined, the payload was normally skipped.
 */
export type ReadEntry =
  | { readonly entry: Entry; readonly location: EntryLocation }
  | { readonly entry: Entry | ReleasedEntry; readonly location: undefined };

/** The first bytes of a batch. */
interface BatchStart {
  readonly from: SegmentFile;
  readonly offset: number;
  /** The index of the batch's first entry. */
  readonly first: Index;
  /** The batch and entry headers, already verified. */
  readonly header: Buffer;
  /** A prefix of the data that follows the headers. */
  readonly data: Buffer;
  readonly sizeBytes: number;
}

/**
 * Reads the entries of a closed segment, skipping data that startup does not need: the pages of
 * large transactions, and the payloads of entries up to index `covered`, which the checkpoint
 * already includes. Configuration changes are always read in full. Returns undefined if anything is
 * wrong with the segment.
 * @param verifiesParts whether to read the pages of large transactions after all
 */
export async function readHeads(
  from: SegmentFile,
  first: Index,
  covered: Index,
  verifiesParts = false,
): Promise<readonly ReadEntry[] | undefined> {
  const { file } = from;
  /** The bytes from `offset` onward that have already been read. */
  let ahead = await readFrom(file, 0, firstBytes);
  if (ahead.length < segmentHeaderBytes || ahead.readBigUInt64LE() !== BigInt(segmentFormat)) {
    return undefined;
  }
  const entries: ReadEntry[] = [];
  /**
   * The total size of the short batches since the last long one. It sets the read-ahead size,
   * because a long run of short batches is likely to continue.
   */
  let shortBytes = 0;
  ahead = ahead.subarray(segmentHeaderBytes);
  for (let offset = segmentHeaderBytes; offset < file.sizeBytes; ) {
    const readBytes = Math.min(firstBytes + 4 * shortBytes, maxReadBytes);
    const wanted = Math.min(firstBytes, file.sizeBytes - offset);
    if (ahead.length < wanted) ahead = await readFrom(file, offset, readBytes);
    const headerBytes = headerBytesOf(ahead, file.sizeBytes - offset);
    if (headerBytes === undefined) return undefined;
    if (ahead.length < headerBytes) ahead = await readFrom(file, offset, headerBytes);
    const start = startOf(from, offset, (first + entries.length) as Index, ahead, headerBytes);
    if (start === undefined) return undefined;
    const { sizeBytes } = start;
    let read =
      readCoveredBatch(start, covered) ?? (verifiesParts ? undefined : readPartHead(start));
    if (read === undefined) {
      if (ahead.length < sizeBytes) ahead = await readFrom(file, offset, sizeBytes + readBytes);
      read = readWholeBatch(start, ahead.subarray(0, sizeBytes), covered);
    }
    if (read === undefined) return undefined;
    for (const one of read) entries.push(one);
    offset += sizeBytes;
    ahead = ahead.subarray(sizeBytes);
    shortBytes = sizeBytes < shortBatchBytes ? shortBytes + sizeBytes : 0;
  }
  return entries;
}

/**
 * Reads into a new buffer, because entries will reference it. The read is only short at the end of
 * the file.
 */
async function readFrom(file: ReadableFile, offset: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(Math.min(length, file.sizeBytes - offset));
  return bytes.subarray(0, await file.read(bytes, offset));
}

/**
 * Returns the length of the headers at the start of a batch.
 * @param leftBytes the number of bytes left in the file
 */
function headerBytesOf(bytes: Buffer, leftBytes: number): number | undefined {
  const count = bytes.length < batchHeaderBytes ? undefined : batchCount(bytes, leftBytes);
  return count && batchHeaderBytes + count * entryHeaderBytes;
}

/** Strips an entry's payload, unless it is needed at startup. */
function withoutData(entry: Entry, location: EntryLocation): Entry | ReleasedEntry {
  // Copy the payload, so that it does not keep the larger read buffer alive.
  if (entry.type === 'change') return { ...entry, data: Buffer.from(entry.data) };
  return released(entry, sqlStateFormat, partAt(entry, location));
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

/**
 * If all of a batch's entries are at or before index `covered`, and so are included in the
 * checkpoint, returns them without their payloads. Returns undefined otherwise, or if one of them
 * is a configuration change, which must be read in full.
 */
function readCoveredBatch(
  { data, first, header }: BatchStart,
  covered: Index,
): readonly ReadEntry[] | undefined {
  const count = (header.length - batchHeaderBytes) / entryHeaderBytes;
  const entries = first + count - 1 > covered ? undefined : decodeEntries(header, data, first);
  if (entries === undefined) return undefined;
  if (entries.some(({ type }) => type === 'change')) return undefined;
  return entries.map(({ index, term }, at): ReadEntry => {
    const sizeBytes = dataBytesAt(header, at);
    // The payload was not read, so the entry's format is unknown. To be safe, assume the newest.
    // Its weight does not matter, because it is never applied.
    return {
      entry: {
        index,
        term,
        data: undefined,
        sizeBytes,
        weightBytes: sizeBytes,
        extension: knownFormats,
      },
      location: undefined,
    };
  });
}

/**
 * If the batch's only entry is one part of a large transaction, returns that entry with its
 * metadata but without its pages. Returns undefined for any other batch.
 */
function readPartHead({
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
  const location = { segment: from.segment, batchAt: offset, batchBytes: sizeBytes, dataAt };
  const part = partAt(entry, location);
  if (part === undefined) return undefined;
  const dataBytes = dataBytesAt(header, 0);
  if (dataBytes !== partBytesOf(part.head)) return undefined;
  const sizes = { sizeBytes: dataBytes, weightBytes: dataBytes };
  return [{ entry: { ...released(entry, sqlStateFormat, part), ...sizes }, location: undefined }];
}

/** Returns a part's length according to its unverified metadata, or undefined if that is malformed. */
function partBytesOf(head: Buffer): number | undefined {
  try {
    return head.length + decodePartHead(head).numbers.length * pageBytes;
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    return undefined;
  }
}

/** Verifies a batch's data and returns all of its entries. */
function readWholeBatch(
  { first, from, header, offset, sizeBytes }: BatchStart,
  bytes: Buffer,
  covered: Index,
): readonly ReadEntry[] | undefined {
  if (!isWholeBatch(bytes, from.checksum)) return undefined;
  const entries = decodeEntries(header, bytes.subarray(header.length), first);
  if (entries === undefined) return undefined;
  const read: ReadEntry[] = [];
  visitLocations({ entries, offset, sizeBytes }, from.segment, (entry, location) => {
    const isNeeded = entry.index > covered;
    read.push(
      isNeeded ? { entry, location } : { entry: withoutData(entry, location), location: undefined },
    );
  });
  return read;
}
