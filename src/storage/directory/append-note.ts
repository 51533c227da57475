import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { type Disk, readWhole, removeIfPresent } from '../disk/disk.ts';
import { formatNote, parseNote } from './commit-note.ts';
import { encodePositions, inodeOf, type Positions, positionsName } from './positions.ts';

/**
 * A file that names a durable entry of the newest log segment, as `formatNote` writes it. It is
 * written before any entry of that segment is acknowledged, so it reveals the segment's loss without
 * the lag of the commit note. A missing, torn or stale note proves nothing, which makes it safe across
 * power failures and releases that do not maintain it.
 */
export const appendNoteName = 'appended';

/** A copy of a busy server's directory can span this many segments and still be placed. */
const maxPositions = 8;

export async function readAppendNote(
  disk: Disk,
  directory: string,
): Promise<EntryName | undefined> {
  const bytes = await readWhole(disk, join(directory, appendNoteName)).catch(() => undefined);
  return bytes && parseNote(bytes.toString('latin1'));
}

/** Maintains a data directory's `appended` and `positions` files, with one write per segment. */
export class AppendNote {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #inode: string | undefined;
  #segments: Positions['segments'] = [];
  #syncing: Promise<unknown> | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#inode = inodeOf(directory);
  }

  /** Records a durable entry, unless its open segment is on record. */
  async record(entry: EntryName, name: string, first: Index): Promise<void> {
    if (this.#segments.at(-1)?.name === name) return;
    const segments = [...this.#segments, { name, first }].slice(-maxPositions);
    const positions = encodePositions({ term: entry.term, inode: this.#inode, segments });
    const writes = await Promise.allSettled([
      this.#overwrite(appendNoteName, Buffer.from(formatNote(entry))),
      this.#overwrite(positionsName, positions),
    ]);
    // Otherwise, the next append tries again. A full disk must not stop a log that has space reserved.
    if (writes.every(({ status }) => status === 'fulfilled')) this.#segments = segments;
  }

  async #overwrite(name: string, bytes: Buffer): Promise<void> {
    const disk = this.#disk;
    const path = join(this.#directory, name);
    const file = await disk.openForWriting(path).catch(() => disk.create(path));
    try {
      await file.write(bytes, 0);
    } finally {
      // The log does not wait for this fsync, which can queue behind a snapshot's writes.
      const synced = file.sync().finally(() => file.close());
      this.#syncing = Promise.allSettled([this.#syncing, synced]).then(() => {});
    }
  }

  /** Durably removes both files. Call this before removing entries from the end of the log. */
  async clear(): Promise<void> {
    this.#segments = [];
    const names = (await this.#disk.list(this.#directory)).filter(
      (name) => name === appendNoteName || name === positionsName,
    );
    for (const name of names) await this.#disk.remove(join(this.#directory, name));
    if (names.length > 0) await this.#disk.syncDirectory(this.#directory);
  }

  /** @param isLogClosed whether no open segment holds entries any more */
  async close(isLogClosed: boolean): Promise<void> {
    await this.#syncing;
    if (isLogClosed) await removeIfPresent(this.#disk, join(this.#directory, positionsName));
  }
}
