import type { StatementRow } from '../api.ts';
import { compact, time } from '../format.ts';

/** One of the figures that are kept for each statement. */
export interface Measure {
  /** The value of `sort` in `GET /api/statements`. */
  readonly sort: string;
  readonly title: string;
  readonly text: (row: StatementRow) => string;
  /** Set if the table has no room for it, so that only a statement's details show it. */
  readonly isDetail?: true;
}

export const measures: readonly Measure[] = [
  { sort: 'total', title: 'Total time', text: (row) => time(row.totalMs) },
  { sort: 'calls', title: 'Calls', text: (row) => compact(row.calls) },
  { sort: 'mean', title: 'Mean', text: (row) => time(row.meanMs) },
  { sort: 'p99', title: 'p99', text: (row) => time(row.p99Ms) },
  { sort: 'wait', title: 'Lock wait', text: (row) => time(row.lockWaitMs) },
  { sort: 'rows', title: 'Returned', text: (row) => compact(row.rowsReturned) },
  { sort: 'changed', title: 'Changed', text: (row) => compact(row.rowsChanged) },
  { sort: 'scans', title: 'Scanned', text: (row) => compact(row.fullScanSteps) },
  { sort: 'sorts', title: 'Sorts', text: (row) => compact(row.sorts) },
  { sort: 'errors', title: 'Errors', text: (row) => compact(row.errors) },
  { sort: 'steps', title: 'VM steps', text: (row) => compact(row.vmSteps), isDetail: true },
  {
    sort: 'indexes',
    title: 'Auto-indexed',
    text: (row) => compact(row.autoIndexRows),
    isDetail: true,
  },
];
