import { pageBytes } from '../../protocol/commands.ts';
import { maxPagesInLog } from '../checkpoint/part-in-log.ts';

/*
 * At startup, the pages of large transactions are not loaded, but are read from the Raft log on
 * demand until a checkpoint includes them. Each log entry of such a transaction holds one
 * contiguous run of pages. Every thread knows where the runs are and can read them. The pages are
 * addressed by block number, as in a spill file.
 */

/** A run of pages in a log file. */
export interface LogRun {
  readonly descriptor: number;
  /** The log batch that contains the pages. Its checksums show whether they are intact. */
  readonly batchAt: number;
  readonly batchBytes: number;
  /** The file offset of the first page. */
  readonly pagesAt: number;
  readonly count: number;
}

/**
 * The number of values that the shared table stores for each run of pages, one per field of
 * `LogRun`.
 */
const words = 5;
const runsPerBlock = 4096;

/**
 * A table in shared memory that locates runs of pages in the log files. Only the main thread adds
 * to it.
 */
export class LogRuns {
  /** The table's shared memory, for other threads. */
  readonly memory: SharedArrayBuffer[] = [];
  #count = 0;

  /** Adds a run, and returns the block number of its first page. */
  add({ batchAt, batchBytes, count, descriptor, pagesAt }: LogRun): number {
    const run = this.#count++;
    const at = run % runsPerBlock;
    if (at === 0) this.memory.push(new SharedArrayBuffer(8 * words * runsPerBlock));
    const numbers = new Float64Array(this.memory.at(-1) ?? new SharedArrayBuffer(0));
    numbers.set([descriptor, batchAt, batchBytes, pagesAt, count], at * words);
    return run * maxPagesInLog;
  }
}

function runAt(memory: readonly SharedArrayBuffer[], run: number): LogRun | undefined {
  const block = memory[Math.floor(run / runsPerBlock)];
  if (block === undefined) return undefined;
  const numbers = new Float64Array(block, 8 * words * (run % runsPerBlock), words);
  const [descriptor = 0, batchAt = 0, batchBytes = 0, pagesAt = 0, count = 0] = numbers;
  return { descriptor, batchAt, batchBytes, pagesAt, count };
}

/** The operations that a thread needs to read the log. */
export interface LogReading {
  /**
   * Reads into `target` from a file that this process has open, and returns the number of bytes
   * read.
   */
  readonly read: (descriptor: number, target: Uint8Array, offset: number) => number;
  readonly checksum: (page: Uint8Array) => number;
  /** Returns true if these bytes are a log batch with valid checksums. */
  readonly isWholeBatch: (batch: Buffer) => boolean;
}

/**
 * Reads pages from the log for one thread. The log only has checksums for whole batches, so the
 * first access to a page reads and verifies its batch, and remembers a checksum for each page in
 * it.
 */
export class LogReader {
  /** The shared memory of the table that locates pages in the log files (see `LogRuns`). */
  memory: readonly SharedArrayBuffer[];
  readonly #reading: LogReading;
  readonly #checksums = new Map<number, Uint32Array>();
  readonly #page = Buffer.alloc(pageBytes);
  /**
   * The number and the contents of the most recently read run of pages, cached for further reads.
   */
  #run = -1;
  #pages: Buffer = Buffer.alloc(0);

  constructor(reading: LogReading, memory: readonly SharedArrayBuffer[] = []) {
    this.#reading = reading;
    this.memory = memory;
  }

  /**
   * Returns the page in a block, which is valid until the next call, or undefined if it is corrupt.
   */
  page(block: number): Uint8Array | undefined {
    const number = Math.floor(block / maxPagesInLog);
    const index = block % maxPagesInLog;
    const at = index * pageBytes;
    if (this.#run !== number) {
      const run = runAt(this.memory, number);
      if (run === undefined) return undefined;
      const checksum = this.#checksums.get(number)?.[index];
      if (checksum !== undefined) return this.#single(run, at, checksum);
      const batch = Buffer.allocUnsafeSlow(run.batchBytes);
      this.#reading.read(run.descriptor, batch, run.batchAt);
      if (!this.#take(number, run, batch)) return undefined;
    }
    return this.#pages.subarray(at, at + pageBytes);
  }

  /**
   * Asynchronously prefetches the batch that contains a block, so that `page` does not have to
   * block on the disk.
   */
  async prepare(
    block: number,
    read: (descriptor: number, target: Uint8Array, offset: number) => Promise<unknown>,
  ): Promise<void> {
    const number = Math.floor(block / maxPagesInLog);
    const run = runAt(this.memory, number);
    if (run === undefined || this.#run === number || this.#checksums.has(number)) return;
    const batch = Buffer.allocUnsafeSlow(run.batchBytes);
    await read(run.descriptor, batch, run.batchAt);
    this.#take(number, run, batch);
  }

  #single({ descriptor, pagesAt }: LogRun, at: number, checksum: number): Uint8Array | undefined {
    this.#reading.read(descriptor, this.#page, pagesAt + at);
    return this.#reading.checksum(this.#page) === checksum ? this.#page : undefined;
  }

  #take(number: number, { batchAt, count, pagesAt }: LogRun, batch: Buffer): boolean {
    if (!this.#reading.isWholeBatch(batch)) return false;
    const from = pagesAt - batchAt;
    this.#pages = batch.subarray(from, from + count * pageBytes);
    this.#run = number;
    const checksumAt = (_: unknown, i: number): number =>
      this.#reading.checksum(this.#pages.subarray(i * pageBytes, (i + 1) * pageBytes));
    this.#checksums.set(number, Uint32Array.from({ length: count }, checksumAt));
    return true;
  }
}
