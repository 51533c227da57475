import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import type { ReadableFile } from '../disk/disk.ts';
import {
  batchCount,
  batchDataBytes,
  batchHeaderBytes,
  dataMatches,
  decodeEntries,
  entryHeaderBytes,
  headerMatches,
  mayStartBatch,
  segmentFormat,
  segmentHeaderBytes,
  stampIn,
} from './segment.ts';

/** A batch whose checksums have been verified. */
export interface Batch {
  readonly offset: number;
  readonly sizeBytes: number;
  readonly entries: readonly Entry[];
}

/** What follows the last readable batch of a segment. */
export type SegmentEnd =
  /** The end of the file. */
  | { readonly kind: 'exact' }
  /** Zeros up to the end of the file, which are an open segment's unused space. */
  | { readonly kind: 'zeros' }
  /**
   * Bytes that are neither a valid batch nor unused space. `wholeBatchAt` is the offset of the next
   * intact batch after the corruption, if there is one.
   */
  | {
      readonly kind: 'damaged';
      readonly offset: number;
      readonly what: string;
      readonly wholeBatchAt: number | undefined;
    };

/** The result of scanning a segment. `batches` and `entries` are counts. */
export interface SegmentScan {
  readonly batches: number;
  readonly entries: number;
  /**
   * The offset at which the last readable batch ends, or 0 if the file does not start with a known
   * format version.
   */
  readonly usedBytes: number;
  readonly end: SegmentEnd;
}

/**
 * Scans a segment up to the first corruption, calling `visit` for each batch. `first` is the index
 * of the segment's first entry. Only 1 MiB of the file is buffered at a time, or one batch if that
 * is larger. Entry payloads are views into that buffer, so copy them if you only keep a few.
 */
export async function scanSegment(
  file: ReadableFile,
  first: Index,
  visit: (batch: Batch) => void | Promise<void>,
  checksum = crc,
): Promise<SegmentScan> {
  const window = new Window(file, checksum);
  const format = await readFormat(window);
  if (format !== undefined) return { batches: 0, entries: 0, usedBytes: 0, end: format };
  let offset = segmentHeaderBytes;
  let batches = 0;
  let entries = 0;
  for (;;) {
    const found = await readBatch(window, offset, (first + entries) as Index);
    if (found.kind !== 'batch') {
      const end = await judgeEnd(window, offset, found);
      return { batches, entries, usedBytes: offset, end };
    }
    await visit(found.batch);
    batches += 1;
    entries += found.batch.entries.length;
    offset += found.batch.sizeBytes;
  }
}

/** A batch's offset in its segment, and the index of its first entry. */
export interface BatchLocation {
  readonly offset: number;
  readonly first: Index;
}

/** Locates the batches of a closed segment from their headers, without verifying their data. */
export async function listBatches(file: ReadableFile, first: Index): Promise<BatchLocation[]> {
  const window = new Window(file, crc, headerWindowBytes);
  return (await listRun(window, { offset: segmentHeaderBytes, first })).batches;
}

/** Consecutive batches whose headers are intact. */
export interface BatchRun {
  readonly batches: BatchLocation[];
  /** Where the batch after them would be. */
  readonly end: BatchLocation;
}

/**
 * Locates all the batches of a damaged segment. A corrupt header hides how many entries it stood
 * for, so the entries of each run are numbered from 0. The first run starts the segment.
 */
export async function listRuns(file: ReadableFile): Promise<BatchRun[]> {
  const window = new Window(file, crc, headerWindowBytes);
  const runs: BatchRun[] = [];
  for (let offset: number | undefined = segmentHeaderBytes; offset !== undefined; ) {
    const run = await listRun(window, { offset, first: 0 as Index });
    runs.push(run);
    const isLast = await window.isZeroFrom(run.end.offset);
    offset = isLast ? undefined : await findBatch(window, run.end.offset + 8);
  }
  return runs;
}

async function listRun(window: Window, start: BatchLocation): Promise<BatchRun> {
  const batches: BatchLocation[] = [];
  let at = start;
  for (;;) {
    const header = await readHeader(window, at.offset);
    if (header === undefined) return { batches, end: at };
    batches.push(at);
    const count = (header.length - batchHeaderBytes) / entryHeaderBytes;
    const next = at.offset + header.length + batchDataBytes(header);
    at = { offset: next, first: (at.first + count) as Index };
  }
}

/** Returns the batch header at `offset`, if it is intact. */
async function readHeader(window: Window, offset: number): Promise<Buffer | undefined> {
  if (offset + batchHeaderBytes > window.sizeBytes) return undefined;
  const count = batchCount(await window.at(offset, batchHeaderBytes), window.sizeBytes - offset);
  if (count === undefined) return undefined;
  const header = await window.at(offset, batchHeaderBytes + count * entryHeaderBytes);
  return headerMatches(header) ? header : undefined;
}

/** Returns an open segment's index stamp, if it has an intact one. */
export async function readStamp(file: ReadableFile): Promise<number | undefined> {
  const header = await readHeader(new Window(file, crc, headerWindowBytes), segmentHeaderBytes);
  return header && stampIn(header);
}

/** Reads one batch, or returns undefined if it is corrupt. */
export async function readBatchAt(
  file: ReadableFile,
  { first, offset }: BatchLocation,
  checksum = crc,
): Promise<Batch | undefined> {
  const found = await readBatch(new Window(file, checksum, headerWindowBytes), offset, first);
  return found.kind === 'batch' ? found.batch : undefined;
}

/** Returns whether a file contains only zeros, as an unused open segment does. */
export function isUnwritten(file: ReadableFile): Promise<boolean> {
  return new Window(file, crc).isZeroFrom(0);
}

type Found =
  | { readonly kind: 'batch'; readonly batch: Batch }
  | { readonly kind: 'end' }
  | {
      readonly kind: 'damaged';
      readonly what: string;
      /** The offset just past the corrupt batch, or undefined if its length is unknown. */
      readonly nextAt: number | undefined;
      /**
       * True if the checksums are valid but the contents cannot be decoded, which a crash cannot
       * cause.
       */
      readonly whole: boolean;
    };

/** A buffered window onto a file. */
class Window {
  readonly sizeBytes: number;
  readonly checksum: typeof crc;
  readonly #file: ReadableFile;
  #bytes: Buffer = Buffer.alloc(0);
  #from = 0;
  readonly #minBytes: number;

  /** @param minBytes the minimum size of each read */
  constructor(file: ReadableFile, checksum: typeof crc, minBytes = windowBytes) {
    this.#file = file;
    this.#minBytes = minBytes;
    this.checksum = checksum;
    this.sizeBytes = file.sizeBytes;
  }

  /** Returns `length` bytes at `offset`. The range must lie within the file. */
  async at(offset: number, length: number): Promise<Buffer> {
    const start = offset - this.#from;
    if (start >= 0 && start + length <= this.#bytes.length) {
      return this.#bytes.subarray(start, start + length);
    }
    const size = Math.min(Math.max(length, this.#minBytes), this.sizeBytes - offset);
    // Allocate a new buffer each time, because entries already returned are views into the old one.
    const bytes = Buffer.allocUnsafeSlow(size);
    const count = await this.#file.read(bytes, offset);
    if (count < size) bytes.fill(0, count);
    this.#bytes = bytes;
    this.#from = offset;
    return bytes.subarray(0, length);
  }

  /** Returns whether the file contains only zeros from `offset` onward. */
  async isZeroFrom(offset: number): Promise<boolean> {
    if (offset >= this.sizeBytes) return true;
    const firstBytes = Math.min(this.#minBytes, this.sizeBytes - offset);
    if (!isZero(await this.at(offset, firstBytes))) return false;
    // The rest of the file is only compared with zeros and is never handed to the caller, so a
    // single buffer can be reused for all of these reads.
    const buffer = Buffer.allocUnsafeSlow(windowBytes);
    for (let at = offset + firstBytes; at < this.sizeBytes; at += windowBytes) {
      if (!isZero(buffer.subarray(0, await this.#file.read(buffer, at)))) return false;
    }
    return true;
  }
}

export const windowBytes = 1024 * 1024;

/**
 * The read size for scanning only batch headers. It is large enough for all the headers of one
 * batch.
 */
const headerWindowBytes = 64 * 1024;

const zeros = Buffer.alloc(windowBytes);

function isZero(bytes: Buffer): boolean {
  return bytes.equals(zeros.subarray(0, bytes.length));
}

/**
 * Checks the format version in the first 8 bytes of the file. Returns undefined if it is supported.
 * Otherwise, returns whether the file is empty, all zeros, or damaged.
 */
async function readFormat(window: Window): Promise<SegmentEnd | undefined> {
  if (window.sizeBytes === 0) return { kind: 'exact' };
  if (await window.isZeroFrom(0)) return { kind: 'zeros' };
  const word = await window.at(0, Math.min(segmentHeaderBytes, window.sizeBytes));
  const known = word.length === segmentHeaderBytes && word.readBigUInt64LE(0);
  if (known === BigInt(segmentFormat)) return undefined;
  const what =
    known === false ? 'the file is truncated in its first word' : `unknown segment format ${known}`;
  return {
    kind: 'damaged',
    offset: 0,
    what,
    wholeBatchAt: await findBatch(window, segmentHeaderBytes),
  };
}

async function readBatch(window: Window, offset: number, first: Index): Promise<Found> {
  const remaining = window.sizeBytes - offset;
  if (remaining <= 0) return { kind: 'end' };
  if (remaining < batchHeaderBytes) return cutOff;
  const count = batchCount(await window.at(offset, batchHeaderBytes), remaining);
  if (count === undefined) return damaged('a batch header is invalid');
  const headerBytes = batchHeaderBytes + count * entryHeaderBytes;
  const checked = await window.at(offset, headerBytes);
  if (!headerMatches(checked)) return damaged('the checksum of a batch header is wrong');
  const sizeBytes = headerBytes + batchDataBytes(checked);
  if (sizeBytes > remaining) return cutOff;
  const bytes = await window.at(offset, sizeBytes);
  const header = bytes.subarray(0, headerBytes);
  const data = bytes.subarray(headerBytes);
  if (!dataMatches(header, data, window.checksum)) {
    const what = 'the checksum of the data of a batch is wrong';
    return { kind: 'damaged', what, nextAt: offset + sizeBytes, whole: false };
  }
  const entries = decodeEntries(header, data, first);
  if (entries === undefined) {
    const what = 'a batch holds an entry of an unknown type';
    return { kind: 'damaged', what, nextAt: undefined, whole: true };
  }
  return { kind: 'batch', batch: { offset, sizeBytes, entries } };
}

function damaged(what: string): Found {
  return { kind: 'damaged', what, nextAt: undefined, whole: false };
}

const cutOff: Found = damaged('the file ends in the middle of a batch');

async function judgeEnd(
  window: Window,
  offset: number,
  found: Exclude<Found, { kind: 'batch' }>,
): Promise<SegmentEnd> {
  if (found.kind === 'end') return { kind: 'exact' };
  if (await window.isZeroFrom(offset)) return { kind: 'zeros' };
  const { what, whole, nextAt } = found;
  const wholeBatchAt = whole ? offset : await findBatch(window, nextAt ?? offset + 8);
  return { kind: 'damaged', offset, what, wholeBatchAt };
}

/** Returns the offset of the first batch with valid checksums at or after `from`. */
async function findBatch(window: Window, from: number): Promise<number | undefined> {
  const shortest = batchHeaderBytes + entryHeaderBytes;
  for (let start = from; start + shortest <= window.sizeBytes; start += searchStepBytes) {
    const length = Math.min(searchStepBytes + shortest, window.sizeBytes - start);
    const bytes = await window.at(start, length);
    for (let at = 0; at + shortest <= length; at += 8) {
      if (!mayStartBatch(bytes, at, window.sizeBytes - start - at)) continue;
      const found = await readBatch(window, start + at, 1 as Index);
      if (found.kind === 'batch') return start + at;
    }
  }
  return undefined;
}

const searchStepBytes = windowBytes / 2;
