import { checkExists } from '../../admin/check-exists.ts';
import { Databases, NoSuchDatabase } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, isCorruptionCode, UsageError } from '../../base/errors.ts';
import { isOneOf } from '../../base/sql-names.ts';
import { type DumpSource, dumpAsSql, dumpSchema } from '../../formats/sql-dump.ts';
import { singleQuotedForDump } from '../../schema/single-quoted.ts';
import { ClientError } from '../../wire/client-error.ts';
import { say } from '../output/terminal.ts';
import type { ShellSession } from './shell-session.ts';

/** The timeout for reading one table, unless --timeout is longer. */
const tableTimeoutMs = 3_600_000;

/**
 * Implements `.dump`, which prints a consistent snapshot of the database or of some of its tables.
 */
export async function printDump(session: ShellSession, args: readonly string[]): Promise<void> {
  const { runner } = session;
  const tables = args.filter((word) => !word.startsWith('--'));
  const flags = args.filter((word) => word.startsWith('--'));
  const unknown = flags.find((flag) => flag !== '--preserve-rowids');
  if (unknown !== undefined) throw new UsageError(`.dump has no option ${unknown}`);
  const wanted = { tables, preservesRowids: flags.length > 0 };
  const dump = async (): Promise<void> => {
    await warnOfMissingTables(session, tables);
    const damaged = await dumpAsSql(sourceOf(session), wanted);
    if (damaged.length === 0) return;
    throw new Failure(
      `corruption in database "${runner.database}": the dump lacks rows of ${damaged.join(', ')}; it has the other tables whole, and can be loaded into a new database`,
    );
  };
  if (runner.inTransaction) return dump();
  await runner.query('BEGIN', () => {}, session.limit());
  try {
    await dump();
  } finally {
    await runner.rollBack();
  }
}

/** Implements `.schema`. */
export function printSchema(session: ShellSession, names: readonly string[]): Promise<void> {
  return dumpSchema(sourceOf(session), names);
}

function sourceOf(session: ShellSession): DumpSource {
  const { options, output, runner } = session;
  const source: DumpSource = {
    query: (sql, onRow, isLong) =>
      runner.query(
        sql,
        onRow,
        isLong ? session.limit(Math.max(options.timeout, tableTimeoutMs)) : session.limit(),
      ),
    write: (piece) => output.write(piece),
    singleQuoted: () => singleQuotedForDump(source.query),
    isDamage: (error) => error instanceof ClientError && isCorruptionCode(error.wire ?? 0),
    async checkEmpty() {
      // Don't check that the database exists if the open transaction has written anything, because
      // that transaction may be the one that creates it.
      if (runner.hasUncommittedWrites) return;
      const leader = new LeaderAccess(options.servers, options.dial, session.limit());
      await checkExists(new Databases(leader), runner.database).catch((error: unknown) => {
        // Use the same exit code as `dqlited dump`.
        throw error instanceof NoSuchDatabase ? new Failure(error.message) : error;
      });
    },
  };
  return source;
}

/**
 * Like `sqlite3`, `.dump` accepts a name that matches nothing. It warns, though, since that is
 * usually a typo.
 */
async function warnOfMissingTables(
  session: ShellSession,
  tables: readonly string[],
): Promise<void> {
  for (const table of tables) {
    await session.runner.query(
      `SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE ${isOneOf('tbl_name', [table])})`,
      () => say(session.terminal, `.dump: no table or view matches ${table}`),
      session.limit(),
    );
  }
}
