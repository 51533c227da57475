import type { LoadTarget } from '../admin/load.ts';
import { askForSqlFeatures } from '../admin/sql-features.ts';
import {
  type ExaminationThread,
  type SqliteFile,
  withSqliteFile,
} from '../sqlite-file/sqlite-file.ts';
import { uncheckedFile } from '../sqlite-file/unchecked-file.ts';
import type { ConfirmOptions } from './confirm.ts';
import type { ServersOptions } from './shared-options.ts';

/** The options for importing SQLite files. */
export interface ImportOptions extends ServersOptions, ConfirmOptions {
  readonly force?: boolean;
  readonly quickCheck?: boolean;
  readonly skipCheck?: boolean;
  readonly dryRun?: boolean | undefined;
  readonly prefix?: string;
}

/** Calls `work` with an SQLite file, which is checked as far as the options say. */
export async function withImportedFile<T>(
  path: string,
  { database, leader }: Pick<LoadTarget, 'database' | 'leader'>,
  { force = false, quickCheck: isQuick = false, skipCheck }: ImportOptions,
  work: (file: SqliteFile) => Promise<T>,
  thread?: ExaminationThread,
): Promise<T> {
  if (skipCheck) return work(await uncheckedFile(path));
  const askServer = () => askForSqlFeatures(leader, database);
  return withSqliteFile(path, { askServer, force, isQuick, signal: leader.signal, thread }, work);
}
