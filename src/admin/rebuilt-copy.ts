import { Failure } from '../base/errors.ts';
import { quotedName } from '../base/sql-names.ts';
import { DatabaseConnection } from '../client/internal.ts';
import { pageBytes } from '../protocol/commands.ts';
import { importScratchOf } from '../protocol/internal-files.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClientError, isServerError } from '../wire/client-error.ts';
import type { LeaderAccess } from './leader-access.ts';
import { LockedDatabase } from './locked-database.ts';

/** An index that only the servers can compute, because it depends on one of their extensions. */
export interface ForeignIndex {
  readonly name: string;
  readonly table: string;
  /** True for the primary key of a WITHOUT ROWID table, which can be checked but not rebuilt. */
  readonly isTable: boolean;
}

/** A database's pages, as `LoadedFile` has them. */
interface Pages {
  readonly pageCount: number;
  pages(): AsyncIterable<Uint8Array>;
}

/**
 * Has the leader rebuild a file's indexes in a scratch database, and calls `work` with the result.
 * Clients of `database` therefore never see an index that other definitions have built.
 * @param upload loads the file into a new database of the given name
 * @throws Failure if the rows do not fit the servers' definitions
 */
export async function withRebuiltCopy<Result>(
  { database, leader }: { readonly database: string; readonly leader: LeaderAccess },
  indexes: readonly ForeignIndex[],
  upload: (scratch: string) => Promise<unknown>,
  work: (file: Pages) => Promise<Result>,
): Promise<Result> {
  const scratch = importScratchOf(database);
  await upload(scratch).catch((error: unknown) => {
    if (!isServerError(error, 'databaseExists')) throw error;
    throw new Failure(
      `another import into ${database} is running, or was killed: wait for it, or drop its scratch database with \`dqlited database drop ${scratch}\``,
    );
  });
  try {
    await rebuild(leader, scratch, indexes);
    const dumps = await leader.openDumps();
    try {
      const { chunks, sizeBytes } = await dumps.image(nameOfText(scratch));
      return await work({ pageCount: sizeBytes / pageBytes, pages: () => chunks });
    } finally {
      dumps.close();
    }
  } finally {
    const drop = async (locked: LockedDatabase): Promise<void> => {
      // The leader has dropped the copy if the import has created its database.
      if ((await locked.schemaCookie()) === 0n) return;
      await locked.markDeleted();
      await locked.commit();
    };
    // A leftover copy must not hide the outcome of the import.
    await leader.withRetries(() => LockedDatabase.with(leader, scratch, drop)).catch(() => {});
  }
}

function rebuild(
  leader: LeaderAccess,
  scratch: string,
  indexes: readonly ForeignIndex[],
): Promise<void> {
  const { signal } = leader;
  return leader.withConnection(async (connection) => {
    const opened = await DatabaseConnection.open(connection, scratch, signal);
    await opened.exec('PRAGMA ignore_check_constraints=ON', [], signal);
    // A table's check needs its other indexes to be right.
    for (const { isTable, name, table } of indexes.toSorted((a, b) => +a.isTable - +b.isTable)) {
      const refusal = (reason: string): Failure =>
        new Failure(
          `${isTable ? `the primary key of ${table}` : `the index ${name}`} cannot be rebuilt with the functions and collations of the servers (${reason}), so nothing was loaded: ${isTable ? 'load the file as SQL, with `sqlite3 FILE .dump | dqlited sql NAME`' : 'correct the rows or drop the index in the file'}`,
        );
      const sql = isTable
        ? `PRAGMA integrity_check(${quotedName(table)})`
        : `REINDEX main.${quotedName(name)}`;
      try {
        for await (const { rows } of opened.query(sql, [], signal)) {
          const finding = rows[0]?.[0];
          if (finding?.type === 'text' && finding.value !== 'ok')
            throw refusal(String(finding.value));
        }
      } catch (error) {
        const isOfRows =
          error instanceof ClientError &&
          error.code === 'refused' &&
          error.errorName !== 'droppedMeanwhile';
        throw isOfRows ? refusal(error.message) : error;
      }
    }
  });
}
