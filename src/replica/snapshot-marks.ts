import type { EntryName } from '../protocol/log.ts';
import type { Database } from '../vfs/versions/database.ts';

/** The version number of each database. */
export type Versions = ReadonlyMap<Database, number>;

interface Mark {
  readonly entry: EntryName;
  readonly versions: Map<Database, number>;
}

/**
 * The number of snapshots to remember. Normally only the latest is looked up, but an older one is
 * needed if later snapshots failed to be written.
 */
export const maxMarks = 4;

/**
 * Remembers each database's version in the most recent snapshots, so that a later snapshot can
 * determine what has changed since. Forgetting a snapshot is harmless, because all pages are then
 * treated as changed.
 */
export class SnapshotMarks {
  #marks: Mark[] = [];

  /** Records the versions in the snapshot that ends at `entry`. */
  set(entry: EntryName, versions: Map<Database, number>): void {
    this.#marks = [...this.#marks.slice(1 - maxMarks), { entry, versions }];
  }

  /** Like `set`, but returns a map for the caller to fill. A database that it lacks counts as new. */
  add(entry: EntryName): Map<Database, number> {
    const versions = this.#markAt(entry)?.versions ?? new Map<Database, number>();
    this.set(entry, versions);
    return versions;
  }

  /**
   * Returns the versions in the snapshot that ends at `entry`, or undefined if that snapshot is
   * unknown.
   */
  versionsAt(entry: EntryName | undefined): Versions | undefined {
    return this.#markAt(entry)?.versions;
  }

  #markAt(entry: EntryName | undefined): Mark | undefined {
    return this.#marks.findLast(
      ({ entry: { index, term } }) => index === entry?.index && term === entry.term,
    );
  }
}
