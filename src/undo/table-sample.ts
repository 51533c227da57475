import { isSameValue, type RowChange, sizeOfRow } from '../changes/diff/change.ts';
import { literalOf } from './literals.ts';
import { isSameRow, type Row } from './version-diff.ts';

const minRows = 3;
const maxRows = 32;
const maxBytes = 64 * 1024;
/** A script carries the identifying values of its parents, so they must be few and short. */
const maxIdentifyingColumns = 3;
const maxIdentifyingBytes = 256;

/**
 * The first rows of a table before and after a commit without a reuse note. REPLACE and UPDATE can
 * write the same pages, so only a comparison with other rows suggests which of them ran.
 */
export class TableSample {
  /** Whether the commit looks like an UPDATE without WHERE: every row changed, and none moved. */
  readonly isBulkUpdate: boolean;
  /** Whether all sampled rows are gone. */
  readonly isEmptied: boolean;
  readonly #before: readonly RowChange[];
  readonly #after: readonly RowChange[];

  /** @param before the table's rows as inserts, like `after` */
  constructor(before: Iterable<RowChange>, after: Iterable<RowChange>) {
    this.#before = firstOf(before);
    this.#after = firstOf(after);
    this.isBulkUpdate = isBulkUpdate(this.#before, this.#after);
    this.isEmptied =
      this.#before.length > 0 &&
      this.#before.every(({ key }) => !this.#after.some((row) => isSameRow(row.key, key)));
  }

  /** Returns whether the values that an update changed identify its row, and the others do not. */
  looksReplaced({ columns, key, keyColumns, new: now = [], old = [] }: RowChange): boolean {
    const changed = differences(old, now);
    const kept = columns.flatMap((name, at) =>
      changed.includes(at) || keyColumns.includes(name) ? [] : [at],
    );
    // NULL, 0 and '' are common defaults, so they identify no row even in a tiny table.
    const identifies = (row: Row, positions: number[], sample: readonly RowChange[]): boolean =>
      positions.some((at) => row[at]) &&
      sample.every((other) => !agree(row, other.new, positions) || isSameRow(other.key, key));
    return (
      identifies(now, changed, this.#after) &&
      identifies(old, changed, this.#before) &&
      !identifies(old, kept, this.#before)
    );
  }
}

/** Lists columns in which most of a table's first rows differ, apart from its primary key. */
export function identifyingColumns(rows: Iterable<RowChange>): string[] {
  const sample = firstOf(rows);
  const { columns = [], keyColumns = [] }: Partial<RowChange> = sample[0] ?? {};
  const identifying = columns.filter((name, at) => {
    const values = sample
      .map((row) => row.new?.[at] ?? null)
      .filter((value) => value && sizeOfRow([value]) <= maxIdentifyingBytes);
    return !keyColumns.includes(name) && 2 * new Set(values.map(literalOf)).size > sample.length;
  });
  return identifying.slice(0, maxIdentifyingColumns);
}

function firstOf(rows: Iterable<RowChange>): RowChange[] {
  const first: RowChange[] = [];
  let bytes = 0;
  for (const row of rows) {
    bytes += sizeOfRow(row.new ?? []);
    if (first.push(row) >= (bytes > maxBytes ? minRows : maxRows)) break;
  }
  return first;
}

function isBulkUpdate(before: readonly RowChange[], after: readonly RowChange[]): boolean {
  const pairs = before.slice(0, after.length).map(({ key, new: old = [] }, at) => ({
    old,
    now: after[at]?.new ?? [],
    keepsKey: isSameRow(key, after[at]?.key),
  }));
  const written = [...new Set(pairs.flatMap(({ now, old }) => differences(old, now)))];
  // An expression such as `2 * price` leaves NULL and 0 unchanged.
  const filled = pairs.filter(({ old }) => written.some((at) => old[at]));
  return (
    filled.length > 1 &&
    filled.every(({ keepsKey, now, old }) => keepsKey && !agree(old, now, written)) &&
    filled.some(({ now }) => !filled.some(({ old }) => agree(old, now, written)))
  );
}

function differences(old: Row, now: Row): number[] {
  return [...old.keys()].filter((at) => !agree(old, now, [at]));
}

function agree(row: Row, other: Row | undefined, positions: readonly number[]): boolean {
  return positions.every((at) => isSameValue(row[at] ?? null, other?.[at]));
}
