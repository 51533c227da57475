import { Failure } from '../../base/errors.ts';
import { compareNames, type Migration } from './migration-files.ts';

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

/**
 * Compares a database's record with the folder.
 * @param baseline the files that a database has if it has tables but no record
 * @throws HistoryConflict, or Failure if the database needs a baseline
 */
export function planOf(
  { hashes, hasTables }: Applied,
  migrations: readonly Migration[],
  baseline: readonly Migration[],
): Plan {
  if (hashes.size === 0 && hasTables) {
    if (baseline.length > 0)
      return { last: baseline.at(-1)?.name, baseline, pending: migrations.slice(baseline.length) };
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
  const recorded = [...hashes.keys()].sort(compareNames);
  const last = recorded.at(-1);
  const pending = migrations.filter(({ name }) => !hashes.has(name));
  const [next] = pending;
  if (next === undefined || last === undefined) return { last, baseline: [], pending };
  // A renamed file would run a second time.
  const missing = recorded.find((name) => !migrations.some((one) => one.name === name));
  if (missing !== undefined) {
    throw new HistoryConflict(
      `${missing} was applied, but is not in the folder, while ${next.name} is pending: restore it, or delete its row from dqlited_migrations`,
    );
  }
  if (compareNames(next.name, last) < 0) {
    throw new HistoryConflict(
      `${next.name} is pending, but sorts before ${last}, which was applied: rename it so that it comes last`,
    );
  }
  return { last, baseline: [], pending };
}
