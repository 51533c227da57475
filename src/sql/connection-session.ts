import type { DqliteError } from '../base/errors.ts';

/** The effect of a DROP TABLE on other tables. */
export interface DropReport {
  readonly table: string;
  /** The rows that it deleted or changed. Undefined if it ran without foreign key actions. */
  readonly children?: readonly { table: string; deleted: number; changed: number }[];
}

/**
 * What a connection knows about the session that it serves. The next session gets a new object, so
 * nothing here can pass from one client to another.
 */
export class ConnectionSession {
  /** The tables that `PRAGMA optimize` checks. See `LoadedSchemas.takePlanned`. */
  plannedTables = new Set<string>();
  /** True if the planner's statistics may have changed. Whoever announces that clears it. */
  hasAnalyzed = false;
  /** The connection reloads the schema and the statistics when this number changes. */
  statisticsEpoch = 0;
  /**
   * What `PRAGMA data_version` subtracts from the database's version. Each of the session's own
   * commits increments it.
   */
  dataVersionBase = 0;
  /** What committed drops have done to child tables. The caller drains this list. */
  readonly dropReports: DropReport[] = [];
  /**
   * Tables that statements or their triggers may have inserted into, decoded as Latin-1. The caller
   * clears this set.
   */
  readonly insertedTables = new Set<string>();
  /** True if `max-size` does not bound the temporary tables. See `openFlag.administers`. */
  isMaintenance = false;
  /** True for dqlite's Go and Python drivers, whose programs expect what C dqlite does. */
  isDqliteDriver = false;
  /** Set when a stand-in for foreign code stops a statement. The executor resets it. */
  hasReachedForeignCode = false;
  /** Returns true if the client's direct edits of the schema are checked. See `editSchema`. */
  lacksPages: (() => boolean) | undefined;
  /** Restarts the statement timeout. It is called after each statement of a replay. */
  onReplayed: (() => void) | undefined;
  /** Returns the error for `PRAGMA delete_database` if the client may not drop the database. */
  refusalToDrop: (() => DqliteError | undefined) | undefined;
  /**
   * Makes SQLite fail with SQLITE_BUSY if it starts to write while this returns true. That catches
   * statements that decide only at run time to write, such as PRAGMA optimize.
   */
  isLockedOut: (() => boolean) | undefined;
}

/** Bounds the memory of a session that keeps creating and dropping tables. */
const maxPlanned = { tables: 10_000, nameLength: 512 } as const;

export function addPlanned({ plannedTables }: ConnectionSession, tables: readonly string[]): void {
  for (const table of tables) {
    if (plannedTables.size > maxPlanned.tables) plannedTables.clear();
    if (table.length <= maxPlanned.nameLength) plannedTables.add(table);
  }
}
