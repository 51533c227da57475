import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import type { ReceivedCheckpoint } from '../checkpoint/checkpoint-keeper.ts';
import { compareSnapshots, type SnapshotId, snapshotName } from '../directory/file-names.ts';
import { type Disk, renameOrRemove, writeWhole } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import type { FileRemover } from '../recovery/file-remover.ts';
import { encodeSnapshotMeta } from './snapshot-meta.ts';
import { SnapshotPages } from './snapshot-pages.ts';
import { isMuchLarger } from './snapshot-policy.ts';
import { SnapshotReader } from './snapshot-reader.ts';
import { writeSnapshotData } from './snapshot-writer.ts';

/** Manages the snapshots in a directory. Calls to `publish` and `keepNewest` must not overlap. */
export class SnapshotFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  /** The snapshots in the directory, oldest first. */
  #ids: SnapshotId[];
  readonly #remover: FileRemover;
  #temporaries = 0;

  constructor(disk: Disk, directory: string, remover: FileRemover, ids: readonly SnapshotId[]) {
    this.#remover = remover;
    this.#disk = disk;
    this.#directory = directory;
    this.#ids = [...ids].sort(compareSnapshots);
  }

  /**
   * Compresses a snapshot's contents into a temporary file.
   * @param arriving if given, the data is written to this path and only renamed once it is
   * complete. If `chunks` fails partway, that file is kept, so that the next transfer can reuse its
   * pages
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
   * Publishes a written snapshot by durably renaming first its metadata and then its data.
   * May be retried after a DiskFullError.
   */
  async publish(meta: SnapshotMeta, stored: StoredSnapshot, timestamp: number): Promise<void> {
    const id = this.#unique({ term: meta.term, index: meta.index, timestamp });
    const path = this.#pathOf(id);
    const temporary = join(this.#directory, 'tmp-snapshot.meta');
    await writeWhole(this.#disk, temporary, encodeSnapshotMeta(meta));
    await renameOrRemove(this.#disk, temporary, `${path}.meta`);
    await this.#disk.syncDirectory(this.#directory);
    await stored.moveTo(path);
    await this.#disk.syncDirectory(this.#directory);
    this.#remover.markVerified(snapshotName(id));
    this.#ids.push(id);
    this.#ids.sort(compareSnapshots);
  }

  /** The oldest intact snapshot. */
  get oldest(): SnapshotId | undefined {
    return this.#undamaged()[0];
  }

  /** The number of intact snapshots. */
  get count(): number {
    return this.#undamaged().length;
  }

  /** The newest intact snapshot. */
  get newest(): SnapshotId | undefined {
    return this.#undamaged().at(-1);
  }

  /**
   * Returns whether the older of the two retained snapshots, which is only kept as a fallback, is
   * much larger than the newer one. That happens if a lot of data was deleted between the two.
   */
  async isReserveLarge(): Promise<boolean> {
    return isMuchLarger(await this.sizeOf(this.oldest), await this.sizeOf(this.newest));
  }

  /** Returns a snapshot's compressed file size, or 0 if there is no such file. */
  async sizeOf(id: SnapshotId | undefined): Promise<number> {
    const file = id && (await this.#disk.openForReading(this.#pathOf(id)).catch(() => undefined));
    await file?.close();
    return file?.sizeBytes ?? 0;
  }

  /**
   * Marks a snapshot as corrupt, so that it is never used again. Returns false if it has already
   * been removed.
   */
  markCorrupt(id: SnapshotId): boolean {
    this.#remover.markDamaged(snapshotName(id));
    return this.#ids.some((one) => compareSnapshots(one, id) === 0);
  }

  #undamaged(): SnapshotId[] {
    return this.#ids.filter((id) => !this.#remover.isDamaged(snapshotName(id)));
  }

  /** Opens the newest snapshot with this term and index. */
  async open(meta: SnapshotMeta): Promise<SnapshotData> {
    const id = this.#find(meta);
    if (id === undefined) {
      const path = join(this.#directory, `snapshot-${meta.term}-${meta.index}`);
      throw new StorageError(path, undefined, 'the snapshot is gone', 'A newer one took its place');
    }
    const reader = await SnapshotReader.open(this.#disk, this.#pathOf(id));
    return new OpenSnapshot(reader, await reader.contentSize());
  }

  /**
   * Opens the newest snapshot for random page access. Returns undefined if there is none, or if its
   * format does not allow that.
   */
  async pages(): Promise<SnapshotPages | undefined> {
    const { newest } = this;
    return newest && SnapshotPages.open(this.#disk, this.#pathOf(newest));
  }

  /**
   * Removes all but the newest `count` intact snapshots, as far as those replace them. The data file is
   * removed before the metadata file. If a crash comes in between, recovery deletes a leftover
   * metadata file, whereas it would keep a leftover data file.
   */
  async keepNewest(count: number): Promise<void> {
    const newest = this.#undamaged().slice(-count);
    let old = this.#ids.filter((id) => !newest.includes(id));
    for (const suffix of ['', '.meta']) {
      const removed: SnapshotId[] = [];
      for (const id of old) {
        if (await this.#remover.remove(`${snapshotName(id)}${suffix}`, id.index)) removed.push(id);
        this.#ids = this.#ids.filter((one) => !removed.includes(one));
      }
      if (removed.length > 0) await this.#disk.syncDirectory(this.#directory);
      old = removed;
    }
  }

  /** The names of the files that the intact snapshots consist of. */
  get names(): string[] {
    return this.#undamaged().flatMap((id) => [snapshotName(id), `${snapshotName(id)}.meta`]);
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

/** A snapshot's contents in a file, which is temporary until `moveTo` gives it its final name. */
export class StoredSnapshot implements SnapshotData {
  readonly sizeBytes: number;
  /**
   * A checkpoint built from this snapshot, from which pages can be read on demand. It is only set
   * if the databases may not fit in memory.
   */
  checkpoint: ReceivedCheckpoint | undefined;
  readonly #disk: Disk;
  #path: string;
  #temporary = true;
  /**
   * Serializes opening and renaming the file, because an `open` during a `rename` could find
   * neither name.
   */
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

  /** Gives the file its final name, after which `release` no longer removes it. */
  moveTo(path: string): Promise<void> {
    return this.#access.run(async () => {
      await this.#disk.rename(this.#path, path);
      this.#path = path;
      this.#temporary = false;
    });
  }

  /** Removes the file unless it has been published. */
  release(): void {
    if (!this.#temporary) return;
    this.#temporary = false;
    void this.checkpoint?.discard();
    // If the removal fails, the next startup will take care of it.
    this.#disk.remove(this.#path).catch(() => {});
  }
}

/** A snapshot whose file is held open, so that it stays readable while newer ones replace it. */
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

  /**
   * Closes the file once no read is in progress. A read on a closed descriptor could hit another
   * file that has reused its number.
   */
  #closeUnused(): void {
    if (this.#readers === 0) this.#reader.close().catch(() => {});
  }
}
