import { Failure, UsageError } from '../../base/errors.ts';
import type { Migration } from './migration-files.ts';
import type { MigrationFolder } from './migration-folder.ts';
import { compareNames, downNameOf } from './migration-names.ts';

/** What a database says about its migrations. */
export interface Applied {
  /** The hashes of the recorded files, keyed by name. */
  readonly hashes: ReadonlyMap<string, string>;
  readonly hasTables: boolean;
}

/** What remains to be done in one database. */
export interface Plan {
  /** The last file that the database has, or will have once `baseline` is recorded. */
  readonly last: string | undefined;
  /** The files to record without running them. */
  readonly baseline: readonly Migration[];
  readonly pending: readonly Migration[];
}

/** Thrown if the folder contradicts a database's record. */
export class HistoryConflict extends Failure {}

/** Thrown if a pending file must not run. */
export class RefusedFile extends UsageError {}

/**
 * Compares a database's record with the folder.
 * @param baseline the files that a database has if it has tables but no record
 * @throws HistoryConflict, RefusedFile, or Failure if the database needs a baseline
 */
export function planOf(
  { hashes, hasTables }: Applied,
  { ignored, migrations }: MigrationFolder,
  baseline: readonly Migration[],
): Plan {
  if (hashes.size === 0 && hasTables) {
    if (baseline.length > 0) {
      const pending = runnable(migrations.slice(baseline.length));
      return { last: baseline.at(-1)?.name, baseline, pending };
    }
    throw new Failure(
      'it has tables but no record of migrations: name the last file that it already has with --baseline FILE',
    );
  }
  const changed = migrations.find(({ hash, name }) => (hashes.get(name) ?? hash) !== hash);
  if (changed !== undefined) {
    throw new HistoryConflict(
      `${changed.name} has changed since it was applied: restore it, and put the change in a new file`,
    );
  }
  const pending = runnable(migrations.filter(({ name }) => !hashes.has(name)));
  const [next] = pending;
  const lastAt = migrations.findLastIndex(({ name }) => hashes.has(name));
  const last = migrations[lastAt]?.name;
  const names = new Set(migrations.map(({ name }) => name));
  // A recorded file may be ignored by now, under its own name or under the one that its refusal advises.
  const isIgnored = (name: string): boolean =>
    ignored.some(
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
      `${missing.sort(compareNames)[0]} was applied, but is not in the folder, while ${next.name} is pending: restore it, or delete its row from dqlited_migrations`,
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
