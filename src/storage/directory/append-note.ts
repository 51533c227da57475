import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { type Disk, readWhole } from '../disk/disk.ts';
import { formatNote, parseNote } from './commit-note.ts';

/**
 * A file that names a durable entry of the newest log segment, in the format of `committed`. It is
 * written before any entry of that segment is acknowledged, so it reveals the segment's loss without
 * the lag of `committed`. A missing, torn or stale note proves nothing, which makes it safe across
 * power failures and releases that do not maintain it.
 */
export const appendNoteName = 'appended';

/** @param names the files in `directory` */
export async function readAppendNote(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<EntryName | undefined> {
  if (!names.includes(appendNoteName)) return undefined;
  const bytes = await readWhole(disk, join(directory, appendNoteName)).catch(() => undefined);
  return bytes && parseNote(bytes.toString('latin1'));
}

/** Maintains a data directory's `appended` file, with one write per segment. */
export class AppendNote {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  #index = 0;
  #syncing: Promise<unknown> | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = join(directory, appendNoteName);
  }

  /** Records a durable entry, unless one of the segment that begins at `first` is on record. */
  async record(entry: EntryName, first: Index): Promise<void> {
    if (this.#index >= first) return;
    const disk = this.#disk;
    try {
      const file = await disk.openForWriting(this.#path).catch(() => disk.create(this.#path));
      try {
        await file.write(Buffer.from(formatNote(entry)), 0);
        this.#index = entry.index;
      } finally {
        // The log does not wait for this fsync, which can queue behind a snapshot's writes.
        const synced = file.sync().finally(() => file.close());
        this.#syncing = Promise.allSettled([this.#syncing, synced]).then(() => {});
      }
    } catch {
      // The next append tries again. A full disk must not stop a log that has space reserved.
    }
  }

  /** Durably removes the note. Call this before removing entries from the end of the log. */
  async clear(): Promise<void> {
    this.#index = 0;
    if (!(await this.#disk.list(this.#directory)).includes(appendNoteName)) return;
    await this.#disk.remove(this.#path);
    await this.#disk.syncDirectory(this.#directory);
  }

  async close(): Promise<void> {
    await this.#syncing;
  }
}
