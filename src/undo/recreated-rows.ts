/**
 * The rule of row identity: a row is the same row from its insert to its delete. REPLACE and a change
 * of primary key are a delete and an insert, whatever the values. This file makes the comparison of
 * pages report exactly that, so the code that reads the changes needs to know nothing of reuse notes.
 */
import { BtreePage } from '../changes/diff/btree-page.ts';
import { DatabaseFile, PageBuffer } from '../changes/diff/database-file.ts';
import type { Recreated } from '../changes/diff/row-changes.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { bytesOf } from './literals.ts';
import { resultOf, type Versions } from './page-journal.ts';
import { allIds, type IdRange, idOfKey, type TableReuse } from './recording/reuse-note.ts';

/** The rows that a commit has deleted and created again, according to its reuse note. */
export class RecreatedRows {
  /** The pages to compare: the changed ones, and those on which a row may have been recreated. */
  readonly pages: Iterable<number>;
  readonly #tables = new Map<string, Recreated>();

  /**
   * @param schema returns the schema before the commit
   * @param isCautious whether an unchanged row counts as recreated if the note merely spans its id
   */
  constructor(versions: Versions, schema: () => readonly SchemaEntry[], isCautious = true) {
    const { before, after, changed, reuse = [] } = versions;
    this.pages = changed;
    if (reuse.length === 0) return;
    const [pages, entries] = [new Set(changed), schema()];
    const file = resultOf(DatabaseFile.open(before));
    for (const noted of reuse) {
      const table = entries.find(({ hasRows, name }) => hasRows && name === noted.name);
      // A virtual table deletes and inserts the rows of its shadow tables even to update them.
      if (table === undefined || table.isInternal || table.shadowOf !== undefined) continue;
      const ids = new IdSet(noted);
      this.#tables.set(table.name, recreatedIn(table, ids, isCautious || !noted.isSpanned));
      // In a rowid table, SQLite writes no page to replace a row with an identical one.
      if (table.definition.order !== undefined) continue;
      for (const leaf of leavesWith(ids, file, table.root)) {
        if (leaf <= after.pageCount) pages.add(leaf);
      }
    }
    this.pages = pages;
  }

  /** Returns undefined if the commit has recreated none of the table's rows. */
  readonly of = (table: string): Recreated | undefined => this.#tables.get(table);
}

class IdSet {
  /** Sorted and disjoint. */
  readonly #ranges: IdRange[] = [];

  constructor({ ranges }: TableReuse) {
    for (const [first, last] of [...ranges].sort(([a], [b]) => Number(a - b))) {
      const previous = this.#ranges.at(-1);
      if (previous === undefined || previous[1] < first) this.#ranges.push([first, last]);
      else if (previous[1] < last) previous[1] = last;
    }
  }

  hasAny(from: bigint | number, to = from): boolean {
    for (let [low, high] = [0, this.#ranges.length]; low < high; ) {
      const middle = (low + high) >>> 1;
      const [first, last] = this.#ranges[middle] as IdRange;
      if (to < first) high = middle;
      else if (from > last) low = middle + 1;
      else return true;
    }
    return false;
  }
}

function recreatedIn({ definition }: SchemaEntry, ids: IdSet, hasUnchanged: boolean): Recreated {
  const hasRowids = definition.order === undefined;
  return {
    mayHaveUnchanged: (rowid) => hasUnchanged && (!hasRowids || ids.hasAny(rowid)),
    has(row, rowid) {
      if (hasRowids) return ids.hasAny(rowid);
      const key = row
        .filter((_, at) => definition.key.includes(at))
        .map((one) =>
          typeof one === 'bigint' || typeof one === 'number' ? one : bytesOf(one ?? ''),
        );
      return ids.hasAny(idOfKey(key));
    },
  };
}

/** Yields the leaves of a rowid table on which these ids belong. */
function* leavesWith(ids: IdSet, file: DatabaseFile, root: number): Generator<number> {
  const buffer = PageBuffer.take();
  // The iteration includes the pages that it adds, but each only once, even in a damaged tree.
  const subtrees = new Map([[root, allIds]]);
  for (const [number, [first, last]] of subtrees) {
    void file.read(number, buffer);
    const page = new BtreePage(number, buffer, file.usableBytes);
    if (page.isLeaf) yield number;
    for (let at = 0, from = first; !page.isLeaf && at <= page.cellCount; at++) {
      if (at < page.cellCount) page.readCell(at);
      const to = at < page.cellCount ? BigInt(page.rowid) : last;
      if (ids.hasAny(from, to)) subtrees.set(page.child(at), [from, to]);
      from = to + 1n;
    }
  }
  buffer.recycle();
}
