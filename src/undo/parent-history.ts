import { foldedName } from '../base/sql-tokens.ts';
import type { RowChange } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { literalOf } from './literals.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import type { TableHistory } from './table-history.ts';
import type { ForeignKey } from './table-shape.ts';
import { isSameRow, type Row } from './version-diff.ts';

/**
 * Follows the parents of one foreign key, to find the keys that have passed from a deleted row to a
 * different one. A restored child would satisfy its constraint, but belong to the wrong parent,
 * and so would a later child if the undo gave the key back.
 */
export class ParentHistory {
  readonly key: ForeignKey;
  /** The name of the parent table, as its definition spells it. */
  readonly parent: string;
  readonly #positions: readonly number[];
  readonly #childPositions: readonly number[];
  /** The last deleted row with each key, preceded by the entry that it had in `#reused`. */
  readonly #deleted: RowMap;
  /** The number of the commit in which each key passed to its current row. */
  readonly #reused = new Map<string, number>();
  /** The number of the commit in which a selected change last inserted each key, or 0 if no REPLACE did. */
  readonly #inserted: RowMap;
  /** The children that later writes have given to those keys, each with its parent's key. */
  readonly #laterChildren = new Map<string, string>();
  #isChecked = true;

  constructor(key: ForeignKey, parent: SchemaEntry, child: SchemaEntry, file: RowFile) {
    this.key = key;
    this.#positions = positionsOf(key.to ?? [], parent);
    this.parent = parent.name;
    this.#childPositions = positionsOf(key.from, child);
    this.#inserted = new RowMap(file);
    this.#deleted = new RowMap(file);
  }

  /**
   * @param isLaterWrite false if the change is to be reversed, or is itself part of an undo
   * @param isSplit true if a selected change is known not to be half of a REPLACE. See `RecreatedRows.split`
   */
  add(change: RowChange, commit: number, isLaterWrite: boolean, isSplit: boolean): void {
    if (change.table === this.parent) this.#addParent(change, commit, isLaterWrite, isSplit);
    if (change.table === this.key.child) this.#addChild(change, isLaterWrite);
  }

  /** Disputes the changes whose reversal would give a child to another parent. */
  check(parents: TableHistory | undefined, children: TableHistory | undefined): void {
    if (this.#isChecked) return;
    this.#isChecked = true;
    if (parents !== undefined && this.#laterChildren.size > 0) this.#checkParents(parents);
    if (children !== undefined && this.#reused.size > 0) this.#checkChildren(children);
  }

  #addChild(change: RowChange, isLaterWrite: boolean): void {
    if (this.#inserted.size === 0) return;
    const key = textOf(change.new, this.#childPositions);
    if (key === textOf(change.old, this.#childPositions)) return;
    const child = change.key.map(literalOf).join();
    this.#laterChildren.delete(child);
    if (!isLaterWrite || key === undefined || this.#inserted.find(key) === undefined) return;
    this.#laterChildren.set(child, key);
    this.#isChecked = false;
  }

  #addParent(
    { new: now, old }: RowChange,
    commit: number,
    isLaterWrite: boolean,
    isSplit: boolean,
  ): void {
    const key = old && now ? undefined : textOf(old ?? now, this.#positions);
    if (key === undefined) return;
    if (old !== undefined) {
      const reusedIn = this.#reused.get(key) ?? 0;
      this.#reused.delete(key);
      if (isLaterWrite) this.#deleted.put(key, [reusedIn, ...old], this.#deleted.find(key));
    } else if (isLaterWrite) {
      const [reusedIn, ...row] = this.#deleted.get(key) ?? [];
      if (reusedIn === undefined) return;
      // A row that is put back as it was continues the same parent.
      this.#reused.set(key, isSameRow(row, now?.slice(0, row.length)) ? Number(reusedIn) : commit);
      this.#isChecked = false;
    } else this.#inserted.put(key, [isSplit ? 0 : commit]);
  }

  #checkParents(parents: TableHistory): void {
    const keys = new Set(this.#laterChildren.values());
    // The delete of a replacement comes just before its insert.
    let deleted: Row | undefined;
    for (const change of parents.changes()) {
      deleted = change.old ?? deleted;
      const key = change.isReplacement ? textOf(change.new, this.#positions) : undefined;
      if (key === undefined || !keys.has(key) || isSameRow(deleted, change.new)) continue;
      if (this.#inserted.get(key)?.[0] === change.commit) continue;
      parents.dispute(change, `later rows of ${this.key.child} refer to the row that took its id`);
    }
  }

  #checkChildren(children: TableHistory): void {
    const positions = this.#childPositions;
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
