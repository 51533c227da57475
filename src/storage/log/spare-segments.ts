import { join } from 'node:path';
import { openSegmentName } from '../directory/file-names.ts';
import { type Disk, type LogFile, renameOrRemove } from '../disk/disk.ts';
import type { Space } from '../disk/space.ts';
import { keepAsReserve } from './reserve.ts';
import type { OpenSegment } from './segment-names.ts';

/**
 * The size of the first log segment created after startup. It is smaller than usual, so that it is
 * ready quickly.
 */
export const firstBytes = 1024 * 1024;

/** With less free space than this, a spare segment that is released may be impossible to replace. */
export const minFreeBytes = 32 * 1024 * 1024;

/** Returns true if the disk is so full that the spare segments must outlive a restart. */
export async function mustKeepSpares(disk: Disk, directory: string): Promise<boolean> {
  const freeBytes = await disk.freeBytes?.(directory);
  return freeBytes !== undefined && freeBytes < minFreeBytes;
}

/** A spare segment that the previous run left behind. */
export interface KeptSpare extends OpenSegment {
  readonly sizeBytes: number;
}

/** A zero-filled open segment. Both the file and its name are durable. */
export interface SpareSegment {
  readonly path: string;
  readonly sizeBytes: number;
  readonly file: LogFile;
}

/**
 * Preallocates zero-filled log files (segments) before the log needs them. Overwriting existing
 * blocks takes half as long as appending, because the file system has no allocations to record.
 * Nothing is created until the first call to `prepare` or `take`, so a server that has no log yet
 * has no segment files either.
 *
 * The spare segments also act as a reserve for a full device. If the next one cannot be created,
 * the server rejects new writes, and the remaining spares absorb the entries that were already
 * accepted, along with those needed for elections.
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
   * @param target the number of segments to keep ready
   * @param failed called if the disk fails while a segment is being created in the background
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

  /** Takes over the previous run's spares, given in counter order. Call it before anything else. */
  async adopt(kept: readonly KeptSpare[]): Promise<void> {
    for (const { counter, name, sizeBytes } of kept) {
      const path = join(this.#directory, name);
      this.#ready.push({ path, sizeBytes, file: await this.#disk.openLog(path) });
      this.#counter = counter;
    }
  }

  /**
   * Starts creating the first segment. It is small, so that the first entries barely have to wait
   * for it.
   */
  prepare(): void {
    this.#making ??= this.#make(Math.min(this.#sizeBytes, firstBytes));
    const hasAdopted = this.#ready.length > 0;
    this.#making.then(
      () => {
        // An adopted segment may have been taken meanwhile, when no refill could start.
        if (hasAdopted) this.#refill();
      },
      (error: unknown) => {
        if (!this.#closed) this.#failed(error);
      },
    );
  }

  /** Returns the lowest-numbered spare segment, waiting for one if none is ready. */
  async take(): Promise<SpareSegment> {
    while (this.#ready.length === 0) {
      this.#making ??= this.#make();
      await this.#making;
    }
    const spare = this.#ready.shift() as SpareSegment;
    this.#refill();
    return spare;
  }

  /**
   * Removes the unused segments, unless the disk is nearly full. Call `Space.giveUp` first, or this
   * may block on a full device.
   * @param keepsReserve whether one of them becomes the reserve (see reserve.ts)
   */
  async close(keepsReserve: boolean): Promise<void> {
    this.#closed = true;
    await this.#making?.catch(() => {});
    const keeps = await mustKeepSpares(this.#disk, this.#directory);
    for (const [i, { file, path }] of this.#ready.splice(0).entries()) {
      await file.close();
      if (keeps) continue;
      if (keepsReserve && i === 0) await keepAsReserve(this.#disk, this.#directory, path);
      else await this.#disk.remove(path);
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
      this.#ready.push(await this.#space.retryWhileFull(() => this.#zeroed(name, sizeBytes)));
    } finally {
      this.#making = undefined;
    }
  }

  /**
   * Creates a segment under a temporary name first, so that a crash never leaves a short open
   * segment.
   */
  async #zeroed(name: string, sizeBytes: number): Promise<SpareSegment> {
    const temporary = join(this.#directory, `tmp-${name}`);
    const path = join(this.#directory, name);
    const made = await this.#disk.createLog?.(this.#directory, name, sizeBytes);
    if (made !== undefined) return { path, sizeBytes, file: made };
    await this.#writeZeros(temporary, sizeBytes);
    await renameOrRemove(this.#disk, temporary, path);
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
      // Remove the unfinished file, which would only waste space on a device that may be full.
      await this.#disk.remove(path).catch(() => {});
      throw error;
    } finally {
      await file.close();
    }
  }
}

const zeros = Buffer.alloc(1024 * 1024);
