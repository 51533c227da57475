import { mostPagesInLog } from '../../pages/part-in-log.ts';
import { pageBytes } from '../../protocol/commands.ts';

/*
 * Pages of large transactions that a start leaves in the log until a checkpoint has them. They lie there in runs, one for each part of a
 * transaction. All threads know where the runs are, and read them. The pages have numbers like the blocks of a spill file.
 */

/** A run of pages in a file of the log. */
export interface LogRun {
  readonly descriptor: number;
  /** The batch of the log with the pages. Its checksums tell whether they are whole. */
  readonly batchAt: number;
  readonly batchBytes: number;
  /** Where the first page begins in the file. */
  readonly pagesAt: number;
  readonly count: number;
}

/** Numbers that describe a run. */
const words = 5;
const runsPerBlock = 4096;

/** Where the runs are. Only the main thread adds some. */
export class LogRuns {
  /** Memory for other threads. */
  readonly memory: SharedArrayBuffer[] = [];
  #count = 0;

  /** Returns the block of the first page. */
  add({ batchAt, batchBytes, count, descriptor, pagesAt }: LogRun): number {
    const run = this.#count++;
    const at = run % runsPerBlock;
    if (at === 0) this.memory.push(new SharedArrayBuffer(8 * words * runsPerBlock));
    const numbers = new Float64Array(this.memory.at(-1) ?? new SharedArrayBuffer(0));
    numbers.set([descriptor, batchAt, batchBytes, pagesAt, count], at * words);
    return run * mostPagesInLog;
  }
}

function runAt(memory: readonly SharedArrayBuffer[], run: number): LogRun | undefined {
  const block = memory[Math.floor(run / runsPerBlock)];
  if (block === undefined) return undefined;
  const numbers = new Float64Array(block, 8 * words * (run % runsPerBlock), words);
  const [descriptor = 0, batchAt = 0, batchBytes = 0, pagesAt = 0, count = 0] = numbers;
  return { descriptor, batchAt, batchBytes, pagesAt, count };
}

/** How a thread reads the log. */
export interface LogReading {
  /** Fills `target` from a file of this process. Returns the number of bytes. */
  readonly read: (descriptor: number, target: Uint8Array, offset: number) => number;
  readonly checksum: (page: Uint8Array) => number;
  /** Whether these bytes are a batch of the log with the right checksums. */
  readonly isWholeBatch: (batch: Buffer) => boolean;
}

/**
 * Reads the pages for one thread. The log has checksums of whole batches only. So the first use of a page reads its batch, and remembers the checksums of
 * all its pages.
 */
export class LogReader {
  /** See `LogRuns.memory`. */
  memory: readonly SharedArrayBuffer[];
  readonly #reading: LogReading;
  readonly #checksums = new Map<number, Uint32Array>();
  readonly #page = Buffer.alloc(pageBytes);
  /** The run that was read last. */
  #run = -1;
  #pages: Buffer = Buffer.alloc(0);

  constructor(reading: LogReading, memory: readonly SharedArrayBuffer[] = []) {
    this.#reading = reading;
    this.memory = memory;
  }

  /** The page of a block, until the next call. Undefined: it is damaged. */
  page(block: number): Uint8Array | undefined {
    const number = Math.floor(block / mostPagesInLog);
    const index = block % mostPagesInLog;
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

  /** Reads the batch of a block while the thread does other things. Then `page` need not wait for the disk. */
  async prepare(
    block: number,
    read: (descriptor: number, target: Uint8Array, offset: number) => Promise<unknown>,
  ): Promise<void> {
    const number = Math.floor(block / mostPagesInLog);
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
