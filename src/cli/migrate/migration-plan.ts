import { Failure, UsageError } from '../../base/errors.ts';
import { adoptionOf, type Baseline } from './adoption.ts';
import type { Migration } from './migration-files.ts';
import type { MigrationFolder } from './migration-folder.ts';
import { compareNames, downNameOf, refusalsByNumbering } from './migration-names.ts';

/** What a database says about its migrations. */
export interface Applied {
  /** The hashes of the recorded files, keyed by name. */
  readonly hashes: ReadonlyMap<string, string>;
  readonly hasTables: boolean;
  /** The rows of the history table of the folder's tool. Only read if nothing is recorded. */
  readonly history?: readonly (readonly string[])[] | undefined;
}

/** What remains to be done in one database. */
export interface Plan {
  /** The last file that the database has, or will have once `baseline` is recorded. */
  readonly last: string | undefined;
  /** The files to record without running them. */
  readonly baseline: readonly Migration[];
  readonly pending: readonly Migration[];
  /** What the user should know about the choice of `baseline`. */
  readonly note?: string | undefined;
}

/** Thrown if the folder contradicts a database's record. */
export class HistoryConflict extends Failure {}

/** Thrown if a pending file must not run. */
export class RefusedFile extends UsageError {}

/**
 * Compares a database's record with the folder.
 * @throws HistoryConflict, RefusedFile, or Failure if the database needs a baseline
 */
export function planOf(
  { hashes, hasTables, history }: Applied,
  folder: MigrationFolder,
  baseline: Baseline,
): Plan {
  if (hashes.size === 0 && hasTables) {
    const { files, note } = adoptionOf(history, folder, baseline);
    const pending = runnable(folder.migrations.slice(files.length));
    return { last: files.at(-1)?.name, baseline: files, pending, note };
  }
  const isApplied = ({ name }: Migration): boolean => hashes.has(name);
  const count = folder.migrations.filter(isApplied).length;
  // A database that is part way through the former order goes on in that.
  const migrations =
    [folder.migrations, folder.formerOrder].find((one) => one?.slice(0, count).every(isApplied)) ??
    folder.migrations;
  const changed = migrations.find(({ hash, name }) => (hashes.get(name) ?? hash) !== hash);
  if (changed !== undefined) {
    throw new HistoryConflict(
      `${changed.name} has changed since it was applied: restore it, and put the change in a new file`,
    );
  }
  const pending = runnable(migrations.filter((file) => !isApplied(file)));
  const [next] = pending;
  // Release 0.9.0 ran unnumbered scripts too. They hold no place in the order, and may be removed.
  const names = new Set(migrations.map(({ name }) => name));
  const scripts = refusalsByNumbering([...names, ...hashes.keys()]);
  const lastAt = migrations.findLastIndex((file) => isApplied(file) && !scripts.has(file.name));
  const last = migrations[lastAt]?.name;
  // A recorded file may be ignored by now, under its own name or under the one that its refusal advises.
  const isIgnored = (name: string): boolean =>
    (scripts.has(name) && lastAt >= 0 && pending.every(({ hash }) => hash !== hashes.get(name))) ||
    folder.ignored.some(
      (one) =>
        one.name === name || (one.name === downNameOf(name) && one.hash === hashes.get(name)),
    );
  const missing = [...hashes.keys()].filter((name) => !names.has(name) && !isIgnored(name));
  if (next === undefined) {
    // An older folder than the database's is no conflict, so that an application can be rolled back.
    const newest = [...missing, last ?? ''].sort(compareNames).at(-1);
    return { last: newest, baseline: [], pending };
  }
  // A renamed file would run a second time.
  if (missing.length > 0) {
    throw new HistoryConflict(
      `${missing.sort(compareNames)[0]} was applied, but is not in the folder, while ${next.name} is pending: restore it, or rename or delete its row in dqlited_migrations`,
    );
  }
  if (migrations.indexOf(next) < lastAt) {
    throw new HistoryConflict(
      `${next.name} is pending, but sorts before ${last}, which was applied: make it the last file, by its name or in drizzle-kit's journal`,
    );
  }
  return { last, baseline: [], pending };
}

/** Returns the pending files, unless one of them is refused. */
function runnable(pending: readonly Migration[]): readonly Migration[] {
  const [first, ...others] = pending.flatMap(({ refusal }) => refusal ?? []);
  if (first === undefined) return pending;
  throw new RefusedFile(
    others.length === 0 ? first : `${first} (1 of ${others.length + 1} refused files)`,
  );
}
