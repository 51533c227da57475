import { foldedName } from '../base/sql-tokens.ts';
import type { RowChange } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import type { TableHistory } from './table-history.ts';
import type { ForeignKey } from './table-shape.ts';
import { isSameRow, type Row } from './version-diff.ts';

/**
 * Follows the parents of one foreign key, to find the keys that have passed from a deleted row to a
 * different one. A restored child would satisfy its constraint, but belong to the wrong parent.
 */
export class ParentHistory {
  readonly key: ForeignKey;
  readonly #positions: readonly number[];
  /** The last deleted row with each key, preceded by the number of its commit. */
  readonly #deleted: RowMap;
  /** The number of the commit in which each key passed to its current row. */
  readonly #reused = new Map<string, number>();
  #isChecked = true;

  constructor(key: ForeignKey, parent: SchemaEntry, file: RowFile) {
    this.key = key;
    this.#positions = positionsOf(key.to ?? [], parent);
    this.#deleted = new RowMap(file);
  }

  /** @param isLaterWrite false if the change is to be reversed, or is itself part of an undo */
  add({ new: now, old }: RowChange, commit: number, isLaterWrite: boolean): void {
    const key = old && now ? undefined : textOf(old ?? now, this.#positions);
    if (key === undefined) return;
    if (old !== undefined) {
      this.#reused.delete(key);
      if (isLaterWrite) this.#deleted.put(key, [commit, ...old], this.#deleted.find(key));
    } else if (isLaterWrite) {
      // A REPLACE, and a row that is put back as it was, continue the same parent.
      const [deletedIn = commit, ...row] = this.#deleted.get(key) ?? [];
      if (deletedIn === commit || isSameRow(row, now?.slice(0, row.length))) return;
      this.#reused.set(key, commit);
      this.#isChecked = false;
    }
  }

  /** Disputes the changes whose reversal would give a child to another parent. */
  check(children: TableHistory): void {
    if (this.#isChecked) return;
    this.#isChecked = true;
    const positions = positionsOf(this.key.from, children.table);
    const reason = `the id of its parent row in ${this.key.parent} has been reused`;
    for (const change of children.changes()) {
      const key = textOf(change.old, positions);
      if (key === undefined || key === textOf(change.new, positions)) continue;
      if ((this.#reused.get(key) ?? 0) > change.commit) children.dispute(change, reason);
    }
  }
}

function positionsOf(names: readonly string[], { definition }: SchemaEntry): number[] {
  const stored = definition.columnNames.map(foldedName);
  return names.map((name) => stored.indexOf(foldedName(name)));
}

/** Ignores types, because affinity lets the child '1' refer to the parent 1. NULL refers to none. */
function textOf(row: Row | undefined, positions: readonly number[]): string | undefined {
  const values = positions.map((at) => row?.[at] ?? null);
  if (values.includes(null)) return undefined;
  return values.map((value) => (value instanceof Uint8Array ? value.join() : value)).join('\0');
}
