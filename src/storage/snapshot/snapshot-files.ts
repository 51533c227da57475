import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import type { ReceivedCheckpoint } from '../checkpoint/checkpoint-keeper.ts';
import { type SnapshotId, snapshotName } from '../directory/file-names.ts';
import { type Disk, writeWhole } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import { encodeSnapshotMeta } from './snapshot-meta.ts';
import { SnapshotPages } from './snapshot-pages.ts';
import { SnapshotReader } from './snapshot-reader.ts';
import { writeSnapshotData } from './snapshot-writer.ts';

/** How many snapshots are kept. When the newest is damaged, recovery uses the older one and the log after it. */
const kept = 2;

/** For less space no snapshot is written: 64 MiB. */
const worthwhileBytes = 64 * 1024 * 1024;

/** Oldest first: by term, then index, then time. */
export function compareSnapshots(a: SnapshotId, b: SnapshotId): number {
  return a.term - b.term || a.index - b.index || a.timestamp - b.timestamp;
}

/** The snapshots of a directory. One `publish` at a time. */
export class SnapshotFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  /** Oldest first. */
  #ids: SnapshotId[];
  /** The names of damaged snapshots. Their files go when a new snapshot is in place. */
  readonly #damaged = new Set<string>();
  #temporaries = 0;

  constructor(disk: Disk, directory: string, ids: readonly SnapshotId[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#ids = [...ids].sort(compareSnapshots);
  }

  /**
   * Compresses content into a temporary file.
   * @param arriving the content goes first to this file, which stays when `chunks` fail
   */
  async write(chunks: AsyncIterable<Uint8Array>, arriving?: string): Promise<StoredSnapshot> {
    this.#temporaries += 1;
    const path = join(this.#directory, `tmp-snapshot-${this.#temporaries}`);
    const keeps = arriving !== undefined;
    const sizeBytes = await writeSnapshotData(this.#disk, arriving ?? path, chunks, keeps);
    if (keeps) await this.#disk.rename(arriving, path);
    return new StoredSnapshot(this.#disk, path, sizeBytes);
  }

  /**
   * Puts a written snapshot in place: gives first the description and then the data its final name, each durably. Then
   * removes all but the two newest undamaged snapshots. May be called again after a DiskFullError.
   */
  async publish(meta: SnapshotMeta, stored: StoredSnapshot, timestamp: number): Promise<void> {
    const id = this.#unique({ term: meta.term, index: meta.index, timestamp });
    const path = this.#pathOf(id);
    const temporary = join(this.#directory, 'tmp-snapshot.meta');
    await writeWhole(this.#disk, temporary, encodeSnapshotMeta(meta));
    try {
      await this.#disk.rename(temporary, `${path}.meta`);
    } catch (error) {
      await this.#disk.remove(temporary).catch(() => {});
      throw error;
    }
    await this.#disk.syncDirectory(this.#directory);
    await stored.moveTo(path);
    await this.#disk.syncDirectory(this.#directory);
    this.#ids.push(id);
    this.#ids.sort(compareSnapshots);
    await this.#removeOld();
  }

  /** The oldest undamaged snapshot. */
  get oldest(): SnapshotId | undefined {
    return this.#undamaged()[0];
  }

  /** The newest undamaged snapshot. */
  get newest(): SnapshotId | undefined {
    return this.#undamaged().at(-1);
  }

  /** Most of the data that the newest snapshot has was deleted: now there are `sizeBytes`. */
  async isMuchLargerThan(sizeBytes: number): Promise<boolean> {
    return (await this.#sizeOf(this.newest)) > 2 * sizeBytes + worthwhileBytes;
  }

  /** The older of the two snapshots takes most of the space: much data was deleted before the newer one. */
  async isReserveLarge(): Promise<boolean> {
    return (
      (await this.#sizeOf(this.oldest)) > 2 * (await this.#sizeOf(this.newest)) + worthwhileBytes
    );
  }

  /** The size of a file, which is compressed. 0: there is none. */
  async #sizeOf(id: SnapshotId | undefined): Promise<number> {
    const file = id && (await this.#disk.openForReading(this.#pathOf(id)).catch(() => undefined));
    await file?.close();
    return file?.sizeBytes ?? 0;
  }

  /** This snapshot is damaged: nobody gets it any more. Returns false if it was removed meanwhile. */
  distrust(id: SnapshotId): boolean {
    this.#damaged.add(snapshotName(id));
    return this.#ids.some((one) => compareSnapshots(one, id) === 0);
  }

  #undamaged(): SnapshotId[] {
    return this.#ids.filter((id) => !this.#damaged.has(snapshotName(id)));
  }

  /** Opens the newest snapshot of this term and index. */
  async open(meta: SnapshotMeta): Promise<SnapshotData> {
    const id = this.#find(meta);
    if (id === undefined) {
      const path = join(this.#directory, `snapshot-${meta.term}-${meta.index}`);
      throw new StorageError(path, undefined, 'the snapshot is gone', 'A newer one took its place');
    }
    const reader = await SnapshotReader.open(this.#disk, this.#pathOf(id));
    return new OpenSnapshot(reader, await reader.contentSize());
  }

  /** The pages of the newest snapshot. Undefined: there is none, or they cannot be read one by one. */
  async pages(): Promise<SnapshotPages | undefined> {
    const { newest } = this;
    return newest && SnapshotPages.open(this.#disk, this.#pathOf(newest));
  }

  /** Removes the data before the description: recovery removes a description without data, but not data alone. */
  async #removeOld(): Promise<void> {
    const newest = this.#undamaged().slice(-kept);
    const old = this.#ids.filter((id) => !newest.includes(id)).map((id) => this.#pathOf(id));
    this.#ids = newest;
    for (const suffix of ['', '.meta']) {
      for (const path of old) await this.#disk.remove(`${path}${suffix}`);
      if (old.length > 0) await this.#disk.syncDirectory(this.#directory);
    }
  }

  #find({ term, index }: SnapshotMeta): SnapshotId | undefined {
    return this.#undamaged().findLast((one) => one.term === term && one.index === index);
  }

  #unique(id: SnapshotId): SnapshotId {
    const same = this.#ids.findLast((one) => one.term === id.term && one.index === id.index);
    return same ? { ...id, timestamp: Math.max(id.timestamp, same.timestamp + 1) } : id;
  }

  #pathOf(id: SnapshotId): string {
    return join(this.#directory, snapshotName(id));
  }
}

/** The content of a snapshot in a file. The file is temporary until `moveTo` puts it in place. */
export class StoredSnapshot implements SnapshotData {
  readonly sizeBytes: number;
  /** The same databases as a checkpoint, if they may not fit into the memory. */
  checkpoint: ReceivedCheckpoint | undefined;
  readonly #disk: Disk;
  #path: string;
  #temporary = true;
  /** Keeps `open` and `rename` of the file apart: an `open` during a `rename` could find neither name. */
  readonly #access = new SerialQueue();

  constructor(disk: Disk, path: string, sizeBytes: number) {
    this.#disk = disk;
    this.#path = path;
    this.sizeBytes = sizeBytes;
  }

  async *chunks(): AsyncGenerator<Buffer> {
    const reader = await this.#access.run(() => SnapshotReader.open(this.#disk, this.#path));
    try {
      yield* reader.chunks();
    } finally {
      await reader.close();
    }
  }

  /** Gives the file its final name; from then on `release` leaves it alone. */
  moveTo(path: string): Promise<void> {
    return this.#access.run(async () => {
      await this.#disk.rename(this.#path, path);
      this.#path = path;
      this.#temporary = false;
    });
  }

  /** Removes the file unless it was put in place. */
  release(): void {
    if (!this.#temporary) return;
    this.#temporary = false;
    void this.checkpoint?.discard();
    // What cannot be removed now is removed at the next start.
    this.#disk.remove(this.#path).catch(() => {});
  }
}

/** A snapshot that stays readable while newer ones replace it: the file is held open. */
class OpenSnapshot implements SnapshotData {
  readonly sizeBytes: number;
  readonly #reader: SnapshotReader;
  #readers = 0;
  #released = false;

  constructor(reader: SnapshotReader, sizeBytes: number) {
    this.#reader = reader;
    this.sizeBytes = sizeBytes;
  }

  async *chunks(): AsyncGenerator<Buffer> {
    assert(!this.#released, 'the snapshot was released');
    this.#readers += 1;
    try {
      for await (const chunk of this.#reader.chunks()) {
        if (this.#released) return;
        yield chunk;
      }
    } finally {
      this.#readers -= 1;
      if (this.#released) this.#closeUnused();
    }
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#closeUnused();
  }

  /** Closes the file after the last read. A read of a closed descriptor could read another file that got its number. */
  #closeUnused(): void {
    if (this.#readers === 0) this.#reader.close().catch(() => {});
  }
}
