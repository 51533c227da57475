import type { RowCounts } from './commit-summary.ts';
import type { NetChange, TableHistory } from './table-history.ts';
import type { TableShape } from './table-shape.ts';

/** The changes to the rows of one table that are to be reversed. */
export interface TableReversal {
  readonly shape: TableShape;
  readonly counts: RowCounts;
  /** The number of replaced rows. `counts` includes each as a delete and an insert. */
  readonly replacedCount: number;
  readonly history: TableHistory;
  /** The offset that makes the ids of this table's changes positive and unique among all tables. */
  readonly firstId: number;
  /** The stored columns that were added after the commit. A restored row gets their defaults. */
  readonly laterColumns: readonly string[];
  /** The case-folded names of the stored columns that no update changed. */
  readonly untouched: ReadonlySet<string>;
  /** Whether an UPDATE can reverse the updates, because their order cannot matter. */
  readonly updatesInPlace: boolean;
  /** The positions of the columns in which a new value is 0.0 or -0.0. */
  readonly zeros: ReadonlySet<number>;
  /** Reads the changes from disk again, so that they need not be held in memory. */
  changes(): Iterable<NetChange>;
}
