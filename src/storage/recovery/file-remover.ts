import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import type { Index } from '../../base/ids.ts';
import {
  checkpointName,
  compareSnapshots,
  parseFileName,
  type SnapshotId,
  snapshotName,
} from '../directory/file-names.ts';
import { type Disk, removeIfPresent } from '../disk/disk.ts';
import { garblingUnreadable } from '../disk/read-errors.ts';
import { closedSegments, openSegments } from '../log/segment-names.ts';
import { scanSegment } from '../log/segment-reader.ts';
import { moveAside, nanosecondsOf } from './corrupt-files.ts';
import { examineSnapshot } from './scan-snapshots.ts';

/** How long a snapshot counts as verified after it was written or read in full. */
export const trustMs = 10 * 60_000;

/**
 * The only way to remove a snapshot, the checkpoint or a segment with committed entries. It removes
 * a file only if verified files replace it, and sets a damaged file aside instead, since most of its
 * contents are still readable. Callers only decide what they would like to be rid of.
 */
export class FileRemover {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #verifiedAt = new Map<string, number>();
  readonly #damaged = new Set<string>();

  constructor(deps: { readonly disk: Disk; readonly directory: string; readonly clock: Clock }) {
    this.#disk = deps.disk;
    this.#directory = deps.directory;
    this.#clock = deps.clock;
  }

  /** Records that a snapshot has just been written, or read in full. */
  markVerified(name: string): void {
    this.#verifiedAt.set(name, this.#clock.now());
  }

  markDamaged(name: string): void {
    this.#damaged.add(name);
  }

  isDamaged(name: string): boolean {
    return this.#damaged.has(stemOf(name));
  }

  /**
   * Removes a file whose data reaches up to entry `last`, or returns false if nothing replaces it.
   * The removal is durable once the directory has been synced.
   */
  async remove(name: string, last: Index): Promise<boolean> {
    if (!(await this.#isReplaced(name, last))) return false;
    if (this.isDamaged(name)) await this.setAside(name);
    else await removeIfPresent(this.#disk, join(this.#directory, name));
    this.#verifiedAt.delete(name);
    return true;
  }

  /** Durably renames a file to `corrupt-<time>-<name>`, if it exists. */
  async setAside(name: string): Promise<void> {
    // Unlike other names, that of the checkpoint is used again.
    if (name === checkpointName) this.#damaged.delete(name);
    if (!(await this.#disk.list(this.#directory)).includes(name)) return;
    const path = join(this.#directory, name);
    await moveAside(this.#disk, this.#directory, path, nanosecondsOf(this.#clock));
  }

  /** A later snapshot replaces any file. So does an earlier one with its log, for the checkpoint. */
  async #isReplaced(name: string, last: Index): Promise<boolean> {
    const names = await this.#disk.list(this.#directory);
    const isCheckpoint = name === checkpointName;
    const snapshots = names
      .filter((one) => one !== stemOf(name) && names.includes(`${one}.meta`))
      .map(parseFileName)
      .flatMap((file) => (file.kind === 'snapshot' ? [file.id] : []))
      .sort((a, b) => compareSnapshots(b, a));
    try {
      for (const id of snapshots) {
        const reaches =
          id.index >= last || (isCheckpoint && (await this.#logReaches(names, id.index, last)));
        // Without the checkpoint, this snapshot may be the only copy, so read it again.
        if (reaches && (await this.#verify(id, isCheckpoint && id.index <= last))) return true;
      }
      return isCheckpoint && (await this.#logReaches(names, 0, last));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
      throw error;
    }
  }

  async #verify(id: SnapshotId, rereads: boolean): Promise<boolean> {
    const name = snapshotName(id);
    if (this.isDamaged(name)) return false;
    const verifiedAt = this.#verifiedAt.get(name) ?? Number.NEGATIVE_INFINITY;
    if (!rereads && this.#clock.now() - verifiedAt < trustMs) return true;
    const disk = garblingUnreadable(this.#disk);
    const { damage, contentBytes } = await examineSnapshot(disk, this.#directory, id, true);
    const isIntact = damage === undefined && contentBytes !== 0;
    if (isIntact) this.markVerified(name);
    else this.markDamaged(name);
    return isIntact;
  }

  /** Returns whether the log holds intact entries from after `from` up to `last`. */
  async #logReaches(names: readonly string[], from: number, last: Index): Promise<boolean> {
    const closed = closedSegments(names).filter((segment) => segment.last > from);
    let next = from + 1;
    for (const segment of [...closed.sort((a, b) => a.first - b.first), ...openSegments(names)]) {
      const first = 'first' in segment ? segment.first : (next as Index);
      if (next > last || first > next) break;
      const file = await garblingUnreadable(this.#disk).openForReading(
        join(this.#directory, segment.name),
      );
      const scan = scanSegment(file, first, () => {}, this.#disk.crc);
      const { end, entries } = await scan.finally(() => file.close());
      next = first + entries;
      if (end.kind === 'damaged' || ('last' in segment && next <= segment.last)) break;
    }
    return next > last;
  }
}

/** A snapshot's two files share the name of its data file. */
function stemOf(name: string): string {
  return name.replace(/\.meta$/, '');
}
