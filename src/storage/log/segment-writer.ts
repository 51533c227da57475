import { assert } from '../../base/assert.ts';
import type { Entry } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import { blockBytes, type Disk, type LogFile } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';
import type { StallMonitor } from '../disk/stall-monitor.ts';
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
 * The maximum size of a batch of entries that is written in one operation. It is large enough to
 * hold all the log entries that a large transaction can have in flight at once (see
 * src/replica/proposals.ts). A batch can only exceed it if it consists of a single larger entry.
 */
export const batchBytesLimit = 2304 * 1024;

/**
 * The size of the write buffer, which holds the last partial block plus one batch. The unused part
 * costs nothing, because the OS allocates memory only when it is first touched.
 */
const bufferBytes = batchBytesLimit + 2 * blockBytes;

/**
 * A batch above this size is considered large. Such batches come from large transactions, and may
 * be written beyond a segment's preallocated space (see `lengthenFor`).
 */
export const largeBatchBytes = 500 * 1024;

/**
 * To make room for large batches, a segment file may be extended to this many times its
 * preallocated size.
 */
export const maxGrowthFactor = 8;

/** An open segment to which no more batches will be appended. */
export interface FinishedSegment {
  readonly path: string;
  readonly file: LogFile;
  /**
   * The number of bytes written so far: the 8-byte format version at the start of the file, plus
   * all batches.
   */
  readonly usedBytes: number;
}

/** The segment currently being written. */
interface Current extends FinishedSegment {
  sizeBytes: number;
  /**
   * The preallocated length. Writes beyond it must allocate blocks, which is slower, so only large
   * batches go there.
   */
  readonly zeroedBytes: number;
  usedBytes: number;
}

/**
 * Writes batches to an open segment. A batch is durable once `append` resolves.
 *
 * Writes cover whole disk blocks. A batch usually ends partway through a block, so the next write
 * starts with that same block. The writer retains the block's bytes and rewrites them unchanged, so
 * they survive even if a crash tears the write.
 */
export class SegmentWriter {
  readonly #disk: Disk;
  readonly #space: Space;
  readonly #watch: StallMonitor;
  readonly #crc: (bytes: Uint8Array, previous: number) => number;
  /**
   * The buffer for the next write, which starts with the last partial block. It is allocated for
   * the first segment.
   */
  #buffer: Buffer = Buffer.alloc(0);
  /** The number of bytes of `#buffer` in use. */
  #filled = 0;
  #current: Current | undefined;

  constructor(disk: Disk, space: Space, watch: StallMonitor) {
    this.#disk = disk;
    this.#space = space;
    this.#watch = watch;
    this.#crc = disk.crc ?? crc;
  }

  /** Returns whether a batch of this size fits in the current segment. */
  hasCapacityFor(batchBytes: number): boolean {
    const current = this.#current;
    if (current === undefined) return false;
    const sizeBytes = isLarge(batchBytes, current) ? current.sizeBytes : current.zeroedBytes;
    return leavesValidRest({ sizeBytes, usedBytes: current.usedBytes }, batchBytes);
  }

  /**
   * Extends the current segment if the next batch, of the given size, is large. If large batches
   * went into fresh segments instead, the log would stall waiting for those to be zeroed, and the
   * disk would write every byte twice. Returns false if the batch must go in a new segment.
   */
  async lengthenFor(batchBytes: number): Promise<boolean> {
    const current = this.#current;
    if (current === undefined || !isLarge(batchBytes, current)) return false;
    const { path, sizeBytes: before, usedBytes, zeroedBytes } = current;
    const sizeBytes = maxGrowthFactor * zeroedBytes;
    if (before >= sizeBytes || !leavesValidRest({ sizeBytes, usedBytes }, batchBytes)) return false;
    await this.#space.retryWhileFull(() => this.#extend(path, sizeBytes));
    current.sizeBytes = sizeBytes;
    return true;
  }

  /**
   * Starts writing to the preallocated segment `spare`, extending it if the first batch, of
   * `firstBatchBytes`, would not fit. Call `finish` on the current segment first.
   */
  async begin(spare: SpareSegment, firstBatchBytes: number): Promise<void> {
    assert(this.#current === undefined, 'a segment is being written');
    if (this.#buffer.length === 0) this.#buffer = this.#disk.allocate(bufferBytes);
    const { path } = spare;
    let { file, sizeBytes } = spare;
    if (!leavesValidRest({ sizeBytes, usedBytes: segmentHeaderBytes }, firstBatchBytes)) {
      sizeBytes = sizeFor(segmentHeaderBytes + firstBatchBytes);
      await file.close();
      await this.#space.retryWhileFull(() => this.#extend(path, sizeBytes));
      file = await this.#disk.openLog(path);
    }
    const { sizeBytes: zeroedBytes } = spare;
    this.#current = { path, file, sizeBytes, zeroedBytes, usedBytes: segmentHeaderBytes };
    this.#buffer.fill(0, 0, segmentHeaderBytes);
    this.#buffer.writeUInt32LE(segmentFormat, 0);
    this.#filled = segmentHeaderBytes;
  }

  /**
   * Writes one batch, for which `hasCapacityFor` must be true. Calls must not overlap. Returns
   * false if the batch extends past the preallocated space and the disk is full. In that case, the
   * segment may end with a torn batch and must be finished.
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
    const { usedBytes, zeroedBytes } = current;
    const isFirst = usedBytes === segmentHeaderBytes;
    encodeBatchHeader(entries, dataCrc, this.#buffer.subarray(start), isFirst);
    const prefersSpare = !isFirst && usedBytes + size > zeroedBytes;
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

  /** Writes a batch that exceeds the buffer, which only happens for a single large entry. */
  async #appendInChunks(entries: readonly Entry[], current: Current, size: number): Promise<void> {
    const dataCrc = entries.reduce((sum, { data }) => this.#crc(data, sum), 0);
    const isFirst = current.usedBytes === segmentHeaderBytes;
    this.#filled += encodeBatchHeader(
      entries,
      dataCrc,
      this.#buffer.subarray(this.#filled),
      isFirst,
    );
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

  /** Writes the buffer's contents, padded with zeros to a block boundary. */
  #writeFilled(current: Current, fileOffset: number, waitsForSpace = true): Promise<void> {
    const end = ceilToBlock(this.#filled);
    this.#buffer.fill(0, this.#filled, end);
    return this.#write(current, this.#buffer.subarray(0, end), fileOffset, waitsForSpace);
  }

  /**
   * Detaches and returns the current segment, or undefined if there is none. The caller must close
   * its file.
   */
  finish(): FinishedSegment | undefined {
    const current = this.#current;
    this.#current = undefined;
    return current;
  }

  /**
   * Performs a durable write. This can hit a full device even in a zeroed segment, if the segment
   * was extended or the file system is copy-on-write.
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
      await (waitsForSpace ? this.#space.retryWhileFull(write) : write());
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

/** Returns whether a batch is large enough to be written beyond a segment's preallocated space. */
function isLarge(batchBytes: number, { zeroedBytes }: Current): boolean {
  return batchBytes > Math.min(largeBatchBytes, zeroedBytes);
}

/**
 * Returns whether C dqlite could still read the segment after a batch of this size is appended. C
 * dqlite aborts if exactly 8 bytes remain after the last batch, so the remainder must be 0 or at
 * least 16 bytes.
 */
function leavesValidRest(
  segment: { readonly sizeBytes: number; readonly usedBytes: number },
  sizeBytes: number,
): boolean {
  const rest = segment.sizeBytes - segment.usedBytes - sizeBytes;
  return rest === 0 || rest >= 16;
}

/**
 * Returns the file size for a segment that must hold `usedBytes`. The size is rounded up to whole
 * blocks, plus one more block if exactly 8 bytes would be left over, because C dqlite aborts on
 * such a file.
 */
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
