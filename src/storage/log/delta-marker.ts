import { join } from 'node:path';
import type { Entry } from '../../raft/types.ts';
import { isDelta } from '../../vfs/checkpoint/sql-state-format.ts';
import { type Disk, removeIfPresent, writeWhole } from '../disk/disk.ts';

/** An empty file that exists whenever a segment may contain a delta. */
export const deltaMarkerName = 'deltas';

/**
 * Tracks whether the log contains deltas, which `dqlited convert` must expand for C dqlite. Startup
 * does not read the whole log, so a marker file remembers it.
 */
export class DeltaMarker {
  readonly #disk: Disk;
  readonly #directory: string;
  #exists = false;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  /** Initializes from a directory listing. */
  found(names: readonly string[]): void {
    this.#exists = names.includes(deltaMarkerName);
  }

  /** Returns whether `create` must complete before these entries are appended. */
  isNeededFor(entries: readonly Entry[]): boolean {
    return !this.#exists && entries.some(isDelta);
  }

  async create(): Promise<void> {
    const path = join(this.#directory, deltaMarkerName);
    await removeIfPresent(this.#disk, path);
    await writeWhole(this.#disk, path, Buffer.alloc(0));
    await this.#disk.syncDirectory(this.#directory);
    this.#exists = true;
  }
}
