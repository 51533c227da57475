import type { EntryName } from '../protocol/log.ts';
import type { Database } from '../vfs/versions/database.ts';

/** The version of each database. */
export type Versions = ReadonlyMap<Database, number>;

/** How many are remembered. One is asked for; there are more when snapshots could not be written. */
const kept = 4;

/**
 * Remembers which version each database had in the newest snapshots. So a later snapshot can tell what has changed since. An
 * unknown snapshot does no harm: then everything counts as changed.
 */
export class SnapshotMarks {
  #marks: { readonly entry: EntryName; readonly versions: Versions }[] = [];

  /** The committed versions of `databases` are those of the snapshot that ends with `entry`. */
  set(entry: EntryName, databases: Iterable<Database>): void {
    const versions = new Map<Database, number>();
    for (const database of databases) versions.set(database, database.committedVersion);
    this.#marks = [...this.#marks.slice(1 - kept), { entry, versions }];
  }

  /** Undefined: nothing is known about this snapshot. */
  versionsAt(entry: EntryName | undefined): Versions | undefined {
    const mark = this.#marks.findLast(
      ({ entry: { index, term } }) => index === entry?.index && term === entry.term,
    );
    return mark?.versions;
  }
}
