/**
 * What a single SQLite connection would remember of a session's statements. They run on several
 * connections, so the session's own collects this, and SQL threads get a copy.
 */
export interface ConnectionHistory {
  /** The tables that `PRAGMA optimize` checks. See `LoadedSchemas.takePlanned`. */
  plannedTables: Set<string>;
  /** True if the planner's statistics may have changed. Whoever announces that clears it. */
  hasAnalyzed: boolean;
  /** The connection reloads the statistics when this number changes. */
  statisticsEpoch: number;
  /**
   * What `PRAGMA data_version` subtracts from the database's version. Each of the session's own
   * commits increments it.
   */
  dataVersionBase: number;
}

/** Bounds the memory of a session that keeps creating and dropping tables. */
const maxPlanned = { tables: 10_000, nameLength: 512 } as const;

export function newHistory(): ConnectionHistory {
  return { plannedTables: new Set(), hasAnalyzed: false, statisticsEpoch: 0, dataVersionBase: 0 };
}

export function addPlanned({ plannedTables }: ConnectionHistory, tables: readonly string[]): void {
  for (const table of tables) {
    if (plannedTables.size > maxPlanned.tables) plannedTables.clear();
    if (table.length <= maxPlanned.nameLength) plannedTables.add(table);
  }
}
