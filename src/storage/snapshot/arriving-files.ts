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
 * The file of a snapshot that arrives, and what an interrupted transfer has left. The next transfer looks there for pages, also after
 * a restart of the server.
 */
export class ArrivingFiles {
  readonly #disk: Disk;
  readonly #arriving: string;
  readonly #leftover: string;
  #busy = false;
  /** There may be files of an interrupted transfer. */
  #hasLeftover = true;
  /** They are being removed: a new file must not have their names meanwhile. */
  #removing: Promise<void> = Promise.resolve();

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#arriving = join(directory, arrivingName);
    this.#leftover = join(directory, leftoverName);
  }

  /** `names`: the files of the directory. */
  found(names: readonly string[]): void {
    this.#hasLeftover = names.includes(arrivingName) || names.includes(leftoverName);
  }

  /**
   * Lets `store` write the content of a snapshot. When it fails, what has arrived stays for the next attempt. `content` gets the pages
   * of the checkpoint, or else of the newest snapshot, and those of an interrupted transfer.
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
      // Two leaders may send a snapshot for a moment.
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

  /** Removes what an interrupted transfer has left: this server does not need it any more, or the log needs the space. */
  async drop(): Promise<void> {
    if (!this.#busy && this.#hasLeftover) this.#removing = this.#remove();
    await this.#removing;
  }

  /** Of two interrupted transfers, the one that came further is of more use. */
  async #keepLonger(): Promise<void> {
    const [arriving, leftover] = [
      await this.#size(this.#arriving),
      await this.#size(this.#leftover),
    ];
    if (arriving === undefined) return;
    if (arriving > (leftover ?? 0)) await this.#disk.rename(this.#arriving, this.#leftover);
    else await this.#disk.remove(this.#arriving);
  }

  /** Undefined: there is no such file. */
  async #size(path: string): Promise<number | undefined> {
    const file = await this.#disk.openForReading(path).catch(() => undefined);
    await file?.close();
    return file?.sizeBytes;
  }

  async #remove(): Promise<void> {
    this.#hasLeftover = false;
    for (const path of [this.#arriving, this.#leftover]) {
      // Usually one of them does not exist.
      await this.#disk.remove(path).catch(() => {});
    }
  }
}
