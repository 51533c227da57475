// The JSON of a USAGE request and of its response. `GET /v1/namespaces` uses the same.

/** Selects a page of databases. Every field narrows the selection further. */
export interface UsageQuery {
  readonly name?: string | undefined;
  readonly prefix?: string | undefined;
  /** A part of the name, in any case. */
  readonly search?: string | undefined;
  /** Names ascend, and the other orders put the greatest value first. */
  readonly sort?: 'name' | 'size' | 'activity' | 'written' | undefined;
  readonly limit?: number | undefined;
  /** The `next` of the previous page. */
  readonly cursor?: string | undefined;
  /** If true, `total` may be too low. In the order of names, a page then costs only its own length. */
  readonly skipsTotal?: boolean | undefined;
}

/** What a database's clients have used since it was created, on all members. */
export interface UsageTotals {
  readonly statements: number;
  readonly rowsReturned: number;
  /** The rows that INSERT, UPDATE and DELETE statements have changed themselves. */
  readonly rowsChanged: number;
  /** The time spent executing the statements, without any waiting. */
  readonly executionMs: number;
}

/** A database's size and limits, and its use on the leader since that server started. */
export interface DatabaseUsage {
  readonly name: string;
  readonly sizeBytes: number;
  /** The size without free pages, which is what `maxSizeBytes` limits. */
  readonly usedBytes: number;
  readonly maxSizeBytes: number | null;
  readonly access: 'read-write' | 'read-only' | 'none';
  readonly tables: number;
  /** An ISO 8601 time. */
  readonly lastWrite: string | null;
  readonly reads: number;
  readonly writes: number;
  /** The total duration of those requests. */
  readonly spentMs: number;
  /** The mean number of requests in flight, over about the last five minutes. */
  readonly activity: number;
  /** Up to a minute old. Null if usage is not metered (`noUsageMeter`). */
  readonly totals: UsageTotals | null;
  /** Whether the client that asked may configure, revoke and drop the database. */
  readonly mayManage: boolean;
}

export interface UsagePage {
  readonly databases: readonly DatabaseUsage[];
  /** The number of databases on all pages. */
  readonly total: number;
  /** The cursor of the next page, or null on the last one. */
  readonly next: string | null;
}
