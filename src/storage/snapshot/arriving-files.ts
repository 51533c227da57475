import { join } from 'node:path';
import type { ArrivingContent, OwnPages } from '../../raft/ports.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import { checkpointPages } from '../checkpoint/checkpoint-pages.ts';
import { arrivingName, leftoverName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { DiskFullError } from '../errors.ts';
import type { SnapshotFiles } from './snapshot-files.ts';
import { SnapshotPages } from './snapshot-pages.ts';

type ArrivingFunction = Exclude<ArrivingContent, AsyncIterable<Uint8Array>>;

/**
 * Manages the file of an incoming snapshot, and the partial file left by an interrupted transfer.
 * The next transfer reuses pages from the partial file, even after a restart.
 */
export class ArrivingFiles {
  readonly #disk: Disk;
  readonly #arriving: string;
  readonly #leftover: string;
  #busy = false;
  /** Whether files from an interrupted transfer may exist. */
  #hasLeftover = true;
  /**
   * The removal of the files from an interrupted transfer, while it is in progress. A new transfer
   * uses the same file names, so it must wait for this first.
   */
  #removing: Promise<void> = Promise.resolve();

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#arriving = join(directory, arrivingName);
    this.#leftover = join(directory, leftoverName);
  }

  /** Checks the directory listing `names` for files left by an interrupted transfer. */
  found(names: readonly string[]): void {
    this.#hasLeftover = names.includes(arrivingName) || names.includes(leftoverName);
  }

  /**
   * Receives a snapshot. `content` produces its bytes, and `store` writes them to disk. On failure,
   * the data received so far is kept for the next attempt.
   *
   * To avoid downloading pages that this server already has, `content` is given access to the pages
   * in the local checkpoint (or in the latest snapshot, if there is no checkpoint) and in the file
   * left by an interrupted transfer.
   */
  async receive<Result>(
    content: ArrivingFunction,
    checkpoint: Pick<CheckpointKeeper, 'readPages'>,
    snapshots: Pick<SnapshotFiles, 'pages'>,
    store: (chunks: AsyncIterable<Uint8Array>, path?: string) => Promise<Result>,
  ): Promise<Result> {
    const reader = checkpoint.readPages();
    const snapshot = reader === undefined ? await snapshots.pages() : undefined;
    const newest = reader === undefined ? snapshot : checkpointPages(reader);
    const own = newest === undefined ? [] : [newest];
    try {
      // Two leaders may briefly be sending snapshots at the same time, but only one transfer can
      // write to the file that is kept for resuming. If that file is in use, receive this snapshot
      // into an ordinary temporary file.
      if (this.#busy) return await store(content(own));
      return await this.#resume((leftover) =>
        store(content([...own, ...leftover]), this.#arriving),
      );
    } finally {
      reader?.release();
      await snapshot?.close();
    }
  }

  async #resume<Result>(work: (leftover: readonly OwnPages[]) => Promise<Result>): Promise<Result> {
    this.#busy = true;
    let isFull = false;
    let leftover: SnapshotPages | undefined;
    try {
      await this.#removing;
      await this.#keepLonger();
      leftover = await SnapshotPages.open(this.#disk, this.#leftover);
      this.#hasLeftover = true;
      const result = await work(leftover === undefined ? [] : [leftover]);
      await this.#remove();
      return result;
    } catch (error) {
      isFull = error instanceof DiskFullError;
      throw error;
    } finally {
      await leftover?.close();
      if (isFull) await this.#remove();
      this.#busy = false;
    }
  }

  /**
   * Removes the files left by an interrupted transfer, either because they are no longer needed or
   * because the log needs the space.
   */
  async drop(): Promise<void> {
    if (!this.#busy && this.#hasLeftover) this.#removing = this.#remove();
    await this.#removing;
  }

  /**
   * If two interrupted transfers have each left a file, keeps the longer one and removes the other.
   */
  async #keepLonger(): Promise<void> {
    const [arriving, leftover] = [
      await this.#size(this.#arriving),
      await this.#size(this.#leftover),
    ];
    if (arriving === undefined) return;
    if (arriving > (leftover ?? 0)) await this.#disk.rename(this.#arriving, this.#leftover);
    else await this.#disk.remove(this.#arriving);
  }

  /** Returns a file's size, or undefined if it does not exist. */
  async #size(path: string): Promise<number | undefined> {
    const file = await this.#disk.openForReading(path).catch(() => undefined);
    await file?.close();
    return file?.sizeBytes;
  }

  async #remove(): Promise<void> {
    this.#hasLeftover = false;
    for (const path of [this.#arriving, this.#leftover]) {
      // Ignore errors, since usually one of the two files does not exist.
      await this.#disk.remove(path).catch(() => {});
    }
  }
}
