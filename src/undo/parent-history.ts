import { foldedName } from '../base/sql-names.ts';
import { tokensAfter } from '../base/sql-tokens.ts';
import { TableText } from '../base/table-text.ts';
import type { RowChange, SqlValue } from '../changes/diff/change.ts';
import type { Pages } from '../changes/diff/pages.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { labelOf } from './ambiguous-identities.ts';
import { KeyHolders } from './key-holders.ts';
import { literalOf } from './literals.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import type { NetChange, Origin, TableHistory } from './table-history.ts';
import type { ForeignKey } from './table-shape.ts';
import { type Row, rowidOf, rowsOf } from './version-diff.ts';

/** Some columns of the parents or children on which an undo depends, at the end of the history. */
export interface CheckedRows {
  readonly columns: readonly string[];
  rows(): Iterable<Row>;
}

/** A reference to `key` that a kept change has written in the commit `since`. */
type Reference = [key: string, since: number, isCurrent: 0 | 1];

const present = Number.POSITIVE_INFINITY;

/**
 * Follows one foreign key, so that an undo gives no child a parent that it has never had. A constraint
 * cannot ensure that, because any row with the parent's key satisfies it.
 *
 * A parent's identity is its primary key and the number of the commit that inserted it.
 */
export class ParentHistory {
  readonly key: ForeignKey;
  /** The name of the parent table, as its definition spells it. */
  readonly parent: string;
  /** Whether, as of the last `check`, the undo gives a reused key back to an earlier parent. */
  #returnsKeys = false;
  readonly #parentKey: KeyReader;
  readonly #childKey: KeyReader;
  readonly #columnCount: number;
  readonly #file: RowFile;
  readonly #holders: KeyHolders;
  /** The commit that inserted each parent, by primary key. The default is 0. */
  readonly #births: RowMap;
  /** The commit that inserted each deleted parent, by the parent's values. */
  readonly #deleted: RowMap;
  /** Each `Reference`, by the child's primary key and the key that it refers to. */
  readonly #references: RowMap;
  /** The labels of the parents whose selected or kept update may have been a REPLACE, by key. */
  readonly #ambiguous: Record<'selected' | 'kept', RowMap>;
  #isChecked = true;

  constructor(key: ForeignKey, parent: SchemaEntry, child: SchemaEntry, file: RowFile) {
    const collations = (key.to ?? []).map((name) => collationOf(parent, name));
    this.key = key;
    this.parent = parent.name;
    this.#parentKey = new KeyReader(key.to ?? [], parent, collations);
    this.#childKey = new KeyReader(key.from, child, collations);
    this.#columnCount = parent.definition.columns.length;
    this.#file = file;
    this.#holders = new KeyHolders(file);
    this.#births = new RowMap(file);
    this.#deleted = new RowMap(file);
    this.#references = new RowMap(file);
    this.#ambiguous = { selected: new RowMap(file), kept: new RowMap(file) };
  }

  add(change: RowChange, origin: Origin, isSelected: boolean): void {
    if (change.table === this.parent)
      this.#addParent(change, origin.commit, isSelected || origin.isUndo);
    if (change.table === this.key.child && !isSelected) this.#addChild(change, origin);
  }

  /** Adds an update of which the log cannot tell whether it has replaced its row. */
  markAmbiguous(change: RowChange, isSelected: boolean): void {
    if (change.table !== this.parent) return;
    const key = this.#parentKey.of(change.new, change.columns);
    const ambiguous = this.#ambiguous[isSelected ? 'selected' : 'kept'];
    if (key !== undefined) ambiguous.put(key, [labelOf(change)], ambiguous.find(key));
  }

  /** Yields the parents that would get another row's children, had those updates replaced them. */
  *ambiguousParents(children: TableHistory | undefined): Generator<SqlValue> {
    const { kept, selected } = this.#ambiguous;
    for (const [key] of this.#currentReferences()) yield* selected.get(key) ?? [];
    if (children === undefined || kept.size === 0) return;
    for (const key of this.restoredKeys(children)) yield* kept.get(key) ?? [];
  }

  /** Yields the reference of each child that the undo restores or reassigns. */
  *restoredKeys(children: TableHistory): Generator<string> {
    for (const change of children.effectiveChanges()) {
      const key = this.#childKey.restoredBy(change);
      if (key !== undefined) yield key;
    }
  }

  /**
   * Disputes the changes whose reversal would give a child to another parent.
   * @param nameOf returns the id of a commit
   */
  check(
    parents: TableHistory | undefined,
    children: TableHistory | undefined,
    nameOf: (commit: number) => string,
  ): void {
    if (this.#isChecked || !this.#holders.hasReuse) return;
    this.#isChecked = true;
    const restored = new RowMap(this.#file);
    if (parents !== undefined) this.#checkParents(parents, restored, nameOf);
    this.#returnsKeys = restored.size > 0;
    if (children !== undefined) this.#checkChildren(children, restored, nameOf);
  }

  /** Returns the key and the other values of each parent that gets a child back, if any does. */
  checkedParents(
    parent: SchemaEntry,
    pages: Pages,
    children: TableHistory,
  ): CheckedRows | undefined {
    const keys = new RowMap(this.#file);
    for (const key of this.restoredKeys(children)) keys.put(key, [], keys.find(key));
    const { to = [] } = this.key;
    const [first] = rowsOf(pages, parent);
    const names = (first?.columns ?? []).filter(
      (name) => !to.map(foldedName).includes(foldedName(name)),
    );
    if (keys.size === 0 || names.length === 0) return undefined;
    const columns = [...to, ...names];
    const [reader, values] = [this.#parentKey, new KeyReader(columns, parent, [])];
    function* rows(): Generator<Row> {
      for (const row of rowsOf(pages, parent)) {
        const key = reader.of(row.new, row.columns);
        if (key !== undefined && keys.get(key)) yield values.valuesOf(row.new, row.columns);
      }
    }
    return { columns, rows };
  }

  /** Returns the id and the reference of each child of a reused key, if the undo gives any back. */
  checkedChildren(child: SchemaEntry, pages: Pages): CheckedRows | undefined {
    if (!this.#returnsKeys) return undefined;
    const { key, keyNames, rowidNames } = child.definition;
    const [reader, holders] = [this.#childKey, this.#holders];
    function* rows(): Generator<Row> {
      for (const row of rowsOf(pages, child)) {
        const parentKey = reader.of(row.new, row.columns);
        if (parentKey === undefined || holders.periodsOf(parentKey).length < 2) continue;
        const id = key.length > 0 ? key.map((at) => row.new?.[at] ?? null) : [rowidOf(row)];
        yield [...id, ...reader.valuesOf(row.new, row.columns)];
      }
    }
    const idColumns = key.length > 0 ? keyNames : [rowidNames[0] ?? 'rowid'];
    return { columns: [...idColumns, ...this.key.from], rows };
  }

  /** @param restores whether the insert of a row exactly as it was deleted brings that row back */
  #addParent(change: RowChange, commit: number, restores: boolean): void {
    const { columns, new: now, old } = change;
    const [left, taken] = [old, now].map((row) => this.#parentKey.of(row, columns));
    if (old && now && left === taken) return;
    const id = textOf(change.key);
    const values = (): string => textOf((old ?? now ?? []).slice(0, this.#columnCount));
    const [birth = 0] = old
      ? (this.#births.get(id) ?? [])
      : (restores && this.#deleted.get(values())) || [commit];
    if (!old) this.#births.put(id, [birth], this.#births.find(id));
    if (!now) this.#deleted.put(values(), [birth]);
    if (left !== undefined) this.#holders.record(left, commit, `${birth} ${id}`, 'leaves');
    if (taken !== undefined) this.#holders.record(taken, commit, `${birth} ${id}`, 'takes');
    this.#isChecked = false;
  }

  #addChild({ columns, key, new: now, old }: RowChange, { commit, isInRange }: Origin): void {
    const [left, taken] = [old, now].map((row) => this.#childKey.of(row, columns));
    if (left === taken) return;
    for (const parentKey of [left, taken]) {
      if (parentKey === undefined) continue;
      if (!(isInRange || this.#holders.has(parentKey) || this.#ambiguous.selected.get(parentKey)))
        continue;
      const id = textOf([...key, parentKey]);
      const reference: Reference = [parentKey, commit, parentKey === taken ? 1 : 0];
      this.#references.put(id, reference, this.#references.find(id));
      this.#isChecked = false;
    }
  }

  *#currentReferences(): Generator<Reference> {
    for (let number = 0; number < this.#references.size; number++) {
      const reference = this.#references.at(number) as Reference;
      if (reference[2]) yield reference;
    }
  }

  /** @param restored receives the row to which the undo gives each reused key */
  #checkParents(parents: TableHistory, restored: RowMap, nameOf: (commit: number) => string): void {
    const newest = new Map<string, number>();
    for (const [key, since] of this.#currentReferences()) {
      newest.set(key, Math.max(since, newest.get(key) ?? 0));
    }
    for (const change of parents.effectiveChanges()) {
      const key = this.#reusedKeyOf(change, this.#parentKey);
      if (key === undefined) continue;
      const [row = ''] = this.#holders.rowsBetween(key, change.commit - 1);
      const since = newest.get(key) ?? 0;
      if (this.#isStranger(row, key, since, present)) {
        const took = this.#ambiguous.selected.get(key) ? 'may have taken' : 'took';
        const reason = `later rows of ${this.key.child} refer to the row that ${took} its id`;
        parents.dispute(change, `${reason} (commit ${nameOf(since)})`);
      } else restored.put(key, [row]);
    }
  }

  #checkChildren(
    children: TableHistory,
    restored: RowMap,
    nameOf: (commit: number) => string,
  ): void {
    for (const change of children.effectiveChanges()) {
      const key = this.#reusedKeyOf(change, this.#childKey);
      if (key === undefined) continue;
      const [row] = restored.get(key) ?? this.#holders.rowsBetween(key, present);
      const id = textOf([...(change.key.length > 0 ? change.key : [change.rowid]), key]);
      const [, written = 0] = this.#references.get(id) ?? [];
      const until = change.commit - 1;
      const since = change.isFirst ? Math.min(Number(written), until) : until;
      if (row === undefined || !this.#isStranger(String(row), key, since, until)) continue;
      const reusedIn = nameOf(this.#holders.periodsOf(key)[0]?.from ?? 0);
      const has = Object.values(this.#ambiguous).some((keys) => keys.get(key)) ? 'may have' : 'has';
      const reason = `the id of its parent row in ${this.key.parent} ${has} been reused`;
      children.dispute(change, `${reason} (commit ${reusedIn})`);
    }
  }

  /** Returns the key that the reversal of a change writes, if more than one parent has had it. */
  #reusedKeyOf(change: NetChange, reader: KeyReader): string | undefined {
    const key = reader.restoredBy(change);
    return key !== undefined && this.#holders.periodsOf(key).length > 1 ? key : undefined;
  }

  /** Returns whether a child that referred to `key` in this period had only other parents than `row`. */
  #isStranger(row: string, key: string, since: number, until: number): boolean {
    const parents = this.#holders.rowsBetween(key, since, until);
    return parents.length > 0 && !parents.includes(row);
  }
}

/** Turns one side of a foreign key into a text, which is equal for a child and its parent. */
class KeyReader {
  readonly #names: readonly string[];
  readonly #collations: readonly string[];
  readonly #columns: readonly string[];
  readonly #positions = new WeakMap<readonly string[], number[]>();

  constructor(names: readonly string[], table: SchemaEntry, collations: readonly string[]) {
    this.#names = names.map(foldedName);
    this.#collations = collations;
    this.#columns = table.definition.columnNames;
  }

  valuesOf(row: Row | undefined, columns: readonly string[]): Row {
    return this.#positionsIn(columns).map((at) => row?.[at] ?? null);
  }

  /** Ignores types, because affinity lets the child '1' refer to the parent 1. NULL refers to none. */
  of(row: Row | undefined, columns = this.#columns): string | undefined {
    const values = this.valuesOf(row, columns);
    if (values.includes(null)) return undefined;
    const texts = values.map((value, at) => {
      if (typeof value !== 'string') return value instanceof Uint8Array ? value.join() : value;
      if (this.#collations[at] === 'nocase') return foldedName(value);
      return this.#collations[at] === 'rtrim' ? value.replace(/(?<! ) +$/, '') : value;
    });
    return texts.join('\0');
  }

  /** Returns the key that the reversal of a change writes, if it writes one. */
  restoredBy(change: NetChange): string | undefined {
    const key = this.of(change.old);
    return key === this.of(change.new) ? undefined : key;
  }

  /** A later ALTER TABLE may have moved the columns. */
  #positionsIn(columns: readonly string[]): number[] {
    let positions = this.#positions.get(columns);
    if (positions === undefined) {
      positions = this.#names.map((name) => columns.map(foldedName).indexOf(name));
      this.#positions.set(columns, positions);
    }
    return positions;
  }
}

function collationOf({ sql }: SchemaEntry, column: string): string {
  const found = new TableText(sql).columns.find(
    ({ name }) => foldedName(name) === foldedName(column),
  );
  return foldedName(tokensAfter(found?.tokens ?? [], 'COLLATE')[0]?.text ?? 'binary');
}

function textOf(values: Row): string {
  return values.map(literalOf).join();
}
