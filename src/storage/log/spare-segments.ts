import { join } from 'node:path';
import { openSegmentName } from '../directory/file-names.ts';
import type { Disk, LogFile } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';

/** The size of the first segment after a start. */
const firstBytes = 1024 * 1024;

/** An open segment that holds only zeros. The file and its name are durable. */
export interface SpareSegment {
  readonly path: string;
  readonly sizeBytes: number;
  readonly file: LogFile;
}

/**
 * Creates segments of zeros before the log needs them. Overwriting existing blocks takes half the time of appending new
 * blocks, because the file system need not record new ones. The first segment is created when `prepare` or `take` is
 * called for the first time, so that a server without a log has none.
 *
 * The spare segments are also a reserve for a full device. When the next one cannot be created, the server refuses new
 * writes. The remaining segments then hold the entries that were accepted before, and those of elections.
 */
export class SpareSegments {
  readonly #disk: Disk;
  readonly #space: Space;
  readonly #directory: string;
  readonly #sizeBytes: number;
  readonly #target: number;
  readonly #ready: SpareSegment[] = [];
  #making: Promise<void> | undefined;
  #counter = 0;
  readonly #failed: (error: unknown) => void;
  #closed = false;

  /**
   * @param target how many segments are kept ready
   * @param failed called when the disk fails while a segment is created in the background
   */
  constructor(
    disk: Disk,
    space: Space,
    directory: string,
    sizeBytes: number,
    target: number,
    failed: (error: unknown) => void,
  ) {
    this.#failed = failed;
    this.#disk = disk;
    this.#space = space;
    this.#directory = directory;
    this.#sizeBytes = sizeBytes;
    this.#target = target;
  }

  /** Begins to create the first segment. It is short, so the first entries hardly wait for it. */
  prepare(): void {
    this.#making ??= this.#make(Math.min(this.#sizeBytes, firstBytes));
    this.#making.catch((error: unknown) => {
      if (!this.#closed) this.#failed(error);
    });
  }

  /** Returns the segment with the lowest number. Waits for the next one when none is ready. */
  async take(): Promise<SpareSegment> {
    while (this.#ready.length === 0) {
      this.#making ??= this.#make();
      await this.#making;
    }
    const spare = this.#ready.shift() as SpareSegment;
    this.#refill();
    return spare;
  }

  /** Removes the segments that are left. Call `Space.giveUp` first: otherwise this may wait for a full device. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#making?.catch(() => {});
    for (const { file, path } of this.#ready.splice(0)) {
      await file.close();
      await this.#disk.remove(path);
    }
  }

  #refill(): void {
    if (this.#closed || this.#making !== undefined || this.#ready.length >= this.#target) return;
    this.#making = this.#make();
    this.#making.then(
      () => this.#refill(),
      (error: unknown) => {
        if (!this.#closed) this.#failed(error);
      },
    );
  }

  async #make(sizeBytes = this.#sizeBytes): Promise<void> {
    try {
      this.#counter += 1;
      const name = openSegmentName(this.#counter);
      this.#ready.push(await this.#space.patiently(() => this.#zeroed(name, sizeBytes)));
    } finally {
      this.#making = undefined;
    }
  }

  /** Creates a segment under a temporary name, so that a crash never leaves an open segment that is too short. */
  async #zeroed(name: string, sizeBytes: number): Promise<SpareSegment> {
    const temporary = join(this.#directory, `tmp-${name}`);
    const path = join(this.#directory, name);
    const made = await this.#disk.createLog?.(this.#directory, name, sizeBytes);
    if (made !== undefined) return { path, sizeBytes, file: made };
    await this.#writeZeros(temporary, sizeBytes);
    try {
      await this.#disk.rename(temporary, path);
    } catch (error) {
      await this.#disk.remove(temporary).catch(() => {});
      throw error;
    }
    await this.#disk.syncDirectory(this.#directory);
    return { path, sizeBytes, file: await this.#disk.openLog(path) };
  }

  async #writeZeros(path: string, sizeBytes: number): Promise<void> {
    const file = await this.#disk.create(path);
    try {
      for (let offset = 0; offset < sizeBytes; offset += zeros.length) {
        await file.write(zeros.subarray(0, sizeBytes - offset), offset);
      }
      await file.sync();
    } catch (error) {
      // On a full device an unfinished file would only take space.
      await this.#disk.remove(path).catch(() => {});
      throw error;
    } finally {
      await file.close();
    }
  }
}

const zeros = Buffer.alloc(1024 * 1024);
