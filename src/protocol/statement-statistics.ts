/** The totals of a statement. Each can be summed across servers. */
export type StatementTotals = {
  /** Includes the calls that failed. */
  calls: number;
  errors: number;
  /** Includes waiting for the lock, for the commit, and for the client to read the rows. */
  totalMs: number;
  lockWaitMs: number;
  rowsReturned: number;
  rowsChanged: number;
  /** The steps that SQLite took in full scans of a table or an index. */
  fullScanSteps: number;
  sorts: number;
  /** The rows that SQLite inserted into automatic indexes. */
  autoIndexRows: number;
  /** The instructions that SQLite's virtual machine executed. */
  vmSteps: number;
};

export const noTotals: Readonly<StatementTotals> = {
  calls: 0,
  errors: 0,
  totalMs: 0,
  lockWaitMs: 0,
  rowsReturned: 0,
  rowsChanged: 0,
  fullScanSteps: 0,
  sorts: 0,
  autoIndexRows: 0,
  vmSteps: 0,
};

type Statement = Readonly<StatementTotals> & {
  /** Identifies the normalized statement, on every server. */
  readonly id: string;
  readonly database: string;
  /** The normalized text. */
  readonly sql: string;
  /** True if `sql` is a complete query or write, which can be compiled to show its plan. */
  readonly canExplain: boolean;
  readonly maxMs: number;
  /** When the last call ended, in milliseconds since the epoch. */
  readonly lastAt: number;
};

/** One server's statistics on a statement, which it sends to other servers as JSON. */
export type MemberStatement = Statement & {
  /** Set if the server cannot confirm that it is current, so that it may have missed a drop. */
  readonly isOutdated?: true;
  /** The number of calls in each `durationBucket` that has any. */
  readonly durations: readonly (readonly [bucket: number, calls: number])[];
};

/** The whole cluster's statistics on a statement. */
export type StatementRow = Statement & {
  readonly meanMs: number;
  readonly p99Ms: number;
};

/**
 * Returns true if a statement works through many rows for each that it returns or changes, and
 * `fullScanSteps` does not show it. SQLite counts no scan while it follows an index, even if every
 * row has the value that it searches for.
 */
export function hidesScan(row: StatementRow): boolean {
  const { calls, canExplain, fullScanSteps, rowsChanged, rowsReturned, sql, vmSteps } = row;
  const isWasteful = vmSteps > 5000 * (calls + rowsReturned + rowsChanged);
  return canExplain && isWasteful && vmSteps > 1000 * fullScanSteps && / (WHERE|ON) /.test(sql);
}

/** A member whose statistics are missing from a result, or were not reset. */
export type UnreachableMember = {
  readonly address: string;
  readonly reason: string;
};

export type StatementReport = {
  readonly statements: readonly StatementRow[];
  /** The number and the total time of all matching statements, regardless of the limit. */
  readonly count: number;
  readonly totalMs: number;
  readonly unanswered: readonly UnreachableMember[];
};

/** The orders in which statements can be listed, and the field that each sorts by, descending. */
export const statementSorts = {
  total: 'totalMs',
  calls: 'calls',
  errors: 'errors',
  mean: 'meanMs',
  p99: 'p99Ms',
  wait: 'lockWaitMs',
  rows: 'rowsReturned',
  changed: 'rowsChanged',
  steps: 'vmSteps',
  scans: 'fullScanSteps',
  sorts: 'sorts',
  indexes: 'autoIndexRows',
} as const satisfies Record<string, keyof StatementRow>;

export type StatementSort = keyof typeof statementSorts;

export type StatementQuery = {
  readonly database?: string | undefined;
  readonly sort: StatementSort;
  readonly limit: number;
};

/** Durations of up to 2^31 microseconds, or 36 minutes, fall into this many buckets. */
export const durationBuckets = 120;

/** Returns the histogram bucket of a duration. There are four for each power of two. */
export function durationBucket(ms: number): number {
  const microseconds = Math.min(ms * 1000, 2 ** 31 - 1) | 0;
  if (microseconds < 4) return Math.max(microseconds, 0);
  const shift = 29 - Math.clz32(microseconds);
  return 4 * shift + (microseconds >> shift);
}

/** Returns the upper bound of a `durationBucket`. */
export function bucketLimitMs(bucket: number): number {
  if (bucket < 4) return (bucket + 1) / 1000;
  return ((5 + (bucket % 4)) * 2 ** ((bucket >> 2) - 1)) / 1000;
}
