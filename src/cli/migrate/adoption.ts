import { Failure } from '../../base/errors.ts';
import type { Migration } from './migration-files.ts';
import type { MigrationFolder } from './migration-folder.ts';

/** The files up to the one that `--baseline` names, and whether that counts against a tool's history. */
export interface Baseline {
  readonly files: readonly Migration[];
  readonly overrulesHistory: boolean;
}

/**
 * Decides which files a database has, if it has tables but no record of ours.
 * @param rows what `HistoryTable.select` returns for the folder's tool, if the table exists
 * @returns those files, and what to tell the user about the decision
 * @throws Failure if that is unknown
 */
export function adoptionOf(
  rows: readonly (readonly string[])[] | undefined,
  { history, migrations }: MigrationFolder,
  { files, overrulesHistory }: Baseline,
): { readonly files: readonly Migration[]; readonly note?: string } {
  const lack = 'it has tables but no record of migrations';
  const advice = 'name the last file that it already has with --baseline FILE';
  if (history === undefined || rows === undefined) {
    if (files.length > 0) return { files };
    throw new Failure(`${lack}: ${advice}`);
  }
  // Files may share a key, and then each needs a row of its own.
  const unused = rows.flatMap(([key = '', isFinished]) => (isFinished === '1' ? key : []));
  const listed = migrations.filter(({ name }) =>
    history
      .keysOf(name)
      .some((key) => unused.includes(key) && unused.splice(unused.indexOf(key), 1)),
  );
  const last = listed.at(-1)?.name;
  const gap = migrations.slice(0, listed.length).find((file, at) => file !== listed[at]);
  const [unfinished] = rows.find(([, isFinished]) => isFinished !== '1') ?? [];
  const keys = new Set(migrations.flatMap(({ name }) => history.keysOf(name)));
  const unknown = unused.find((key) => !keys.has(key));
  let problem: string | undefined;
  if (gap !== undefined) problem = `${last}, but not ${gap.name}`;
  else if (unfinished !== undefined) problem = `${unfinished} as failed, maybe halfway through`;
  else if (unknown !== undefined) problem = `"${unknown}", which is not in the folder`;
  else if (last === undefined) problem = 'none';
  const says = `its table ${history.table} lists ${problem ?? `the files up to ${last}`}`;
  if (files.length === 0) {
    if (problem === undefined) return { files: listed, note: `${says}, which count as applied` };
    throw new Failure(`${lack}, and ${says}: ${advice}`);
  }
  if (gap === undefined && listed.length === files.length) return { files };
  const contradiction = `--baseline names ${files.at(-1)?.name}, but ${says}`;
  if (overrulesHistory) return { files, note: `warning: ${contradiction}; the baseline wins` };
  const remedy = problem === undefined ? 'omit --baseline to go by the table, or ' : '';
  throw new Failure(`${contradiction}: ${remedy}migrate it without --each to overrule the table`);
}
