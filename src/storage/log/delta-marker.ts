import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { Entry } from '../../raft/types.ts';
import { isDelta } from '../../vfs/checkpoint/sql-state-format.ts';
import { type Disk, removeIfPresent, writeWhole } from '../disk/disk.ts';

/** An empty file that exists whenever a segment may contain a delta. */
export const deltaMarkerName = 'deltas';

/**
 * The state of the removal of all deltas from a data directory:
 * - `removed`: none is left.
 * - `waiting`: deltas are still arriving or unapplied, or a snapshot is being written.
 * - `needsSnapshot`: recovery could still need them.
 * - `unread`: the log's reader may still need them.
 */
export type DeltaRemoval = 'removed' | 'waiting' | 'needsSnapshot' | 'unread';

/**
 * Tracks whether the log contains deltas, which older releases cannot read. Startup does not read
 * the whole log, so a marker file remembers it. Calls must not overlap with log writes.
 */
export class DeltaMarker {
  readonly #disk: Disk;
  readonly #directory: string;
  #lastIndex: Index | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  /** No later entry is a delta. Undefined if no entry is. */
  get lastIndex(): Index | undefined {
    return this.#lastIndex;
  }

  /** Initializes from a directory listing and the index of the log's last entry. */
  found(names: readonly string[], lastIndex: Index): void {
    this.#lastIndex = names.includes(deltaMarkerName) ? lastIndex : undefined;
  }

  /** Returns whether `create` must complete before these entries are appended. */
  isNeededFor(entries: readonly Entry[]): boolean {
    return this.#lastIndex === undefined && entries.some(isDelta);
  }

  async create(): Promise<void> {
    const path = join(this.#directory, deltaMarkerName);
    await removeIfPresent(this.#disk, path);
    await writeWhole(this.#disk, path, Buffer.alloc(0));
    await this.#disk.syncDirectory(this.#directory);
  }

  recordAppend(entries: readonly Entry[]): void {
    this.#lastIndex = entries.findLast(isDelta)?.index ?? this.#lastIndex;
  }

  recordTruncation(from: Index): void {
    if (this.#lastIndex !== undefined)
      this.#lastIndex = Math.min(this.#lastIndex, from - 1) as Index;
  }

  /** Call this once the segments up to `lastIndex` are durably removed. */
  async remove(): Promise<void> {
    await removeIfPresent(this.#disk, join(this.#directory, deltaMarkerName));
    await this.#disk.syncDirectory(this.#directory);
    this.#lastIndex = undefined;
  }
}
