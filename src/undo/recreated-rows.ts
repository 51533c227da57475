import type { RowChange, SqlValue } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { type IdRange, idOfKey, type TableReuse } from '../protocol/reuse-note.ts';
import { bytesOf } from './literals.ts';
import type { Versions } from './page-journal.ts';
import { isDeclared, isUndo, type Row, rowidOf, tableIn } from './version-diff.ts';

/** The rows of one table that a commit has deleted and created again, according to its reuse note. */
export class RecreatedRows {
  /** See `TableReuse`. */
  readonly onlyReplaces: boolean;
  readonly #table: SchemaEntry;
  /** Sorted and disjoint. */
  readonly #ranges: IdRange[] = [];

  /**
   * Returns the recreated rows of each table. An undo and a virtual table both update a row by
   * deleting and inserting it, so their notes do not count.
   * @param schema returns the schema after the commit
   */
  static of(versions: Versions, schema: () => readonly SchemaEntry[]): Map<string, RecreatedRows> {
    const found = new Map<string, RecreatedRows>();
    if (versions.reuse === undefined || isUndo(versions)) return found;
    const entries = schema();
    for (const reuse of versions.reuse) {
      const table = tableIn(entries, reuse.name);
      if (table?.hasRows && isDeclared(table))
        found.set(table.name, new RecreatedRows(table, reuse));
    }
    return found;
  }

  private constructor(table: SchemaEntry, { onlyReplaces, ranges }: TableReuse) {
    this.#table = table;
    this.onlyReplaces = onlyReplaces;
    for (const [first, last] of [...ranges].sort(([a], [b]) => Number(a - b))) {
      const previous = this.#ranges.at(-1);
      if (previous === undefined || previous[1] < first) this.#ranges.push([first, last]);
      else if (previous[1] < last) previous[1] = last;
    }
  }

  get idCount(): number {
    return this.#ranges.reduce((sum, [first, last]) => sum + Number(last - first) + 1, 0);
  }

  *ids(): Generator<bigint> {
    for (const [first, last] of this.#ranges) for (let id = first; id <= last; id++) yield id;
  }

  has(id: bigint): boolean {
    for (let [low, high] = [0, this.#ranges.length]; low < high; ) {
      const middle = (low + high) >>> 1;
      const [first, last] = this.#ranges[middle] as IdRange;
      if (id < first) high = middle;
      else if (id > last) low = middle + 1;
      else return true;
    }
    return false;
  }

  /**
   * Turns what looks like an update into a delete and an insert, if the row was recreated.
   * @param splitsReplace if false, a REPLACE counts as an update
   */
  split(change: RowChange, splitsReplace = false): RowChange[] {
    if ((this.onlyReplaces && !splitsReplace) || change.op !== 'update') return [change];
    if (!this.has(notedIdOf(this.#table, change.new ?? [], rowidOf(change)))) return [change];
    return [
      { ...change, op: 'delete', new: undefined },
      { ...change, op: 'insert', old: undefined },
    ];
  }
}

/** Returns the id by which a reuse note refers to a row. */
export function notedIdOf({ definition }: SchemaEntry, row: Row, rowid: SqlValue): bigint {
  if (definition.order === undefined) return rowid as bigint;
  const key = row.filter((_, at) => definition.key.includes(at));
  return idOfKey(
    key.map((value) =>
      typeof value === 'bigint' || typeof value === 'number' ? value : bytesOf(value ?? ''),
    ),
  );
}
