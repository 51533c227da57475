import { assert } from '../../base/assert.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import { blockBytes, type Disk, type LogFile } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';
import type { StallWatch } from '../disk/stall-watch.ts';
import { DiskFullError } from '../errors.ts';
import {
  batchBytes,
  batchHeadersBytes,
  encodeBatchHeader,
  segmentFormat,
  segmentHeaderBytes,
} from './segment.ts';
import type { SpareSegment } from './spare-segments.ts';

/**
 * A batch of up to this size is written in one write: the parts of a large transaction that are on their way together fit in (src/replica/proposals.ts).
 * Only a batch with one large entry can be longer.
 */
export const batchBytesLimit = 2304 * 1024;

/** Capacity for the last partial block and for a batch behind it. Memory that is not used costs nothing. */
const bufferBytes = batchBytesLimit + 2 * blockBytes;

/** Batches from this size on hold parts of large transactions. */
const largeBatchBytes = 500 * 1024;

/** For large batches a segment may become so many times as long. */
const mostLengthening = 8;

/** An open segment that gets no more batches. */
export interface FinishedSegment {
  readonly path: string;
  readonly file: LogFile;
  /** The length of the format word and of all batches. */
  readonly usedBytes: number;
}

/** The segment that is being written. */
interface Current extends FinishedSegment {
  sizeBytes: number;
  /** Up to here the file has blocks. Behind it each write has to get some, which takes longer: only large batches go there. */
  readonly zeroedBytes: number;
  usedBytes: number;
}

/**
 * Writes batches to an open segment. A batch is durable when `append` resolves.
 *
 * Writes cover whole blocks of the disk. The last block of a batch is usually only partly filled, so the next write starts
 * with that block again. The writer keeps the bytes of this block and repeats them: they stay on the disk even when a crash
 * interrupts the write.
 */
export class SegmentWriter {
  readonly #disk: Disk;
  readonly #space: Space;
  readonly #watch: StallWatch;
  readonly #crc: (bytes: Uint8Array, previous: number) => number;
  /** The next write. Starts with the bytes of the last partial block. Allocated for the first segment. */
  #buffer: Buffer = Buffer.alloc(0);
  /** How many bytes of `#buffer` are in use. */
  #filled = 0;
  #current: Current | undefined;

  constructor(disk: Disk, space: Space, watch: StallWatch) {
    this.#disk = disk;
    this.#space = space;
    this.#watch = watch;
    this.#crc = disk.crc ?? crc;
  }

  /** Whether a batch of this size fits into the present segment. */
  hasCapacityFor(batchBytes: number): boolean {
    const current = this.#current;
    if (current === undefined) return false;
    const sizeBytes = isLarge(batchBytes, current) ? current.sizeBytes : current.zeroedBytes;
    return leavesValidRest({ sizeBytes, usedBytes: current.usedBytes }, batchBytes);
  }

  /**
   * Lengthens the present segment if the next batch, which has this size, is large. Otherwise the log would wait for new segments of zeros, and
   * the disk would write everything twice. Returns false when the batch belongs into a new segment.
   */
  async lengthenFor(batchBytes: number): Promise<boolean> {
    const current = this.#current;
    if (current === undefined || !isLarge(batchBytes, current)) return false;
    const { path, sizeBytes: before, usedBytes, zeroedBytes } = current;
    const sizeBytes = mostLengthening * zeroedBytes;
    if (before >= sizeBytes || !leavesValidRest({ sizeBytes, usedBytes }, batchBytes)) return false;
    await this.#space.patiently(() => this.#extend(path, sizeBytes));
    current.sizeBytes = sizeBytes;
    return true;
  }

  /** Starts to write to a new segment. Its first batch has the given size. Call `finish` for the present segment first. */
  async begin(spare: SpareSegment, firstBatchBytes: number): Promise<void> {
    assert(this.#current === undefined, 'a segment is being written');
    if (this.#buffer.length === 0) this.#buffer = this.#disk.allocate(bufferBytes);
    const { path } = spare;
    let { file, sizeBytes } = spare;
    if (!leavesValidRest({ sizeBytes, usedBytes: segmentHeaderBytes }, firstBatchBytes)) {
      sizeBytes = sizeFor(segmentHeaderBytes + firstBatchBytes);
      await file.close();
      await this.#space.patiently(() => this.#extend(path, sizeBytes));
      file = await this.#disk.openLog(path);
    }
    const { sizeBytes: zeroedBytes } = spare;
    this.#current = { path, file, sizeBytes, zeroedBytes, usedBytes: segmentHeaderBytes };
    this.#buffer.fill(0, 0, segmentHeaderBytes);
    this.#buffer.writeUInt32LE(segmentFormat, 0);
    this.#filled = segmentHeaderBytes;
  }

  /**
   * Writes one batch; `hasCapacityFor` must be true for it. Wait for a call to end before the next.
   * Returns false when the batch goes beyond the zeros and the disk is full. The segment may end
   * with a part of the batch then, and must be finished.
   */
  async append(entries: readonly Entry[]): Promise<boolean> {
    const current = this.#current;
    const size = batchBytes(entries);
    assert(current !== undefined && leavesValidRest(current, size), 'no capacity for this batch');
    assert(batchHeadersBytes(entries) <= batchBytesLimit, 'too many entries for one batch');
    if (this.#filled + size <= this.#buffer.length)
      return this.#appendInOne(entries, current, size);
    await this.#appendInChunks(entries, current, size);
    return true;
  }

  async #appendInOne(entries: readonly Entry[], current: Current, size: number): Promise<boolean> {
    const start = this.#filled;
    const dataStart = start + batchHeadersBytes(entries);
    this.#filled = dataStart;
    for (const { data } of entries) this.#filled += data.copy(this.#buffer, this.#filled);
    const dataCrc = this.#crc(this.#buffer.subarray(dataStart, this.#filled), 0);
    encodeBatchHeader(entries, dataCrc, this.#buffer.subarray(start));
    const { usedBytes, zeroedBytes } = current;
    const prefersSpare = usedBytes > segmentHeaderBytes && usedBytes + size > zeroedBytes;
    try {
      await this.#writeFilled(current, floorToBlock(usedBytes), !prefersSpare);
    } catch (error) {
      if (prefersSpare && error instanceof DiskFullError) return false;
      throw error;
    }
    current.usedBytes += size;
    this.#keepLastBlock();
    return true;
  }

  /** Writes a batch that is larger than the buffer: a batch with one large entry. */
  async #appendInChunks(entries: readonly Entry[], current: Current, size: number): Promise<void> {
    const dataCrc = entries.reduce((sum, { data }) => this.#crc(data, sum), 0);
    this.#filled += encodeBatchHeader(entries, dataCrc, this.#buffer.subarray(this.#filled));
    let fileOffset = floorToBlock(current.usedBytes);
    for (const { data } of entries) {
      for (let from = 0; from < data.length; ) {
        if (this.#filled === this.#buffer.length) {
          await this.#write(current, this.#buffer, fileOffset);
          fileOffset += this.#filled;
          this.#filled = 0;
        }
        const copied = data.copy(this.#buffer, this.#filled, from);
        from += copied;
        this.#filled += copied;
      }
    }
    await this.#writeFilled(current, fileOffset);
    current.usedBytes += size;
    this.#keepLastBlock();
  }

  /** Writes the content of the buffer, with zeros up to the end of its last block. */
  #writeFilled(current: Current, fileOffset: number, waitsForSpace = true): Promise<void> {
    const end = ceilToBlock(this.#filled);
    this.#buffer.fill(0, this.#filled, end);
    return this.#write(current, this.#buffer.subarray(0, end), fileOffset, waitsForSpace);
  }

  /** Ends the present segment and returns it: the caller closes its file. Undefined when there is none. */
  finish(): FinishedSegment | undefined {
    const current = this.#current;
    this.#current = undefined;
    return current;
  }

  /**
   * The device can be full even in a zeroed segment: when the segment was lengthened, or the
   * file system copies blocks instead of overwriting them.
   */
  async #write(
    { file, path }: Current,
    bytes: Buffer,
    offset: number,
    waitsForSpace = true,
  ): Promise<void> {
    const write = (): Promise<void> => {
      this.#watch.begin(path);
      return file.writeDurably(bytes, offset);
    };
    try {
      await (waitsForSpace ? this.#space.patiently(write) : write());
    } finally {
      this.#watch.end();
    }
  }

  async #extend(path: string, sizeBytes: number): Promise<void> {
    const file = await this.#disk.openForWriting(path);
    try {
      await file.truncate(sizeBytes);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  #keepLastBlock(): void {
    const whole = floorToBlock(this.#filled);
    this.#buffer.copyWithin(0, whole, this.#filled);
    this.#filled -= whole;
  }
}

/** Only large batches go behind the zeros of a segment. */
function isLarge(batchBytes: number, { zeroedBytes }: Current): boolean {
  return batchBytes > Math.min(largeBatchBytes, zeroedBytes);
}

/**
 * Whether the segment stays readable for C dqlite with a batch of this size. C dqlite aborts when exactly 8 bytes are left
 * behind the last batch, so the rest must be 0 or at least 16 bytes.
 */
function leavesValidRest(
  segment: { readonly sizeBytes: number; readonly usedBytes: number },
  sizeBytes: number,
): boolean {
  const rest = segment.sizeBytes - segment.usedBytes - sizeBytes;
  return rest === 0 || rest >= 16;
}

/** The length of a segment that is made for one large batch: whole blocks, with a valid rest. */
function sizeFor(usedBytes: number): number {
  const sizeBytes = ceilToBlock(usedBytes);
  return sizeBytes - usedBytes === 8 ? sizeBytes + blockBytes : sizeBytes;
}

function floorToBlock(size: number): number {
  return size - (size % blockBytes);
}

function ceilToBlock(size: number): number {
  return Math.ceil(size / blockBytes) * blockBytes;
}
