import { type DumpSource, dumpAsSql } from '../../formats/sql-dump.ts';
import type { ShellSession } from './shell-session.ts';

/** The limit for the rows of one table, unless --timeout is longer. */
const TABLE_TIMEOUT_MS = 3_600_000;

/** `.dump`: prints the database, or some of its tables, as they are at one moment. */
export async function printDump(session: ShellSession, tables: readonly string[]): Promise<void> {
  const { options, output, runner } = session;
  const source: DumpSource = {
    query: (sql, onRow, isLong) =>
      runner.query(
        sql,
        onRow,
        isLong ? session.limit(Math.max(options.timeout, TABLE_TIMEOUT_MS)) : session.limit(),
      ),
    write: (piece) => output.write(piece),
  };
  if (runner.inTransaction) return dumpAsSql(source, tables);
  await runner.query('BEGIN', () => {}, session.limit());
  try {
    await dumpAsSql(source, tables);
  } finally {
    await runner.rollBack();
  }
}
