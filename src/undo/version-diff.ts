import { foldedName, outcomesTable } from '../base/sql-names.ts';
import { isSameValue, type RowChange, type SqlValue } from '../changes/diff/change.ts';
import { DatabaseFile } from '../changes/diff/database-file.ts';
import { PageParents } from '../changes/diff/page-parents.ts';
import type { Pages } from '../changes/diff/pages.ts';
import { type Comparison, rowChanges } from '../changes/diff/row-changes.ts';
import { readSchema, type SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { unalteredPair } from '../changes/diff/table-pair.ts';
import { pageBytes } from '../protocol/commands.ts';
import { schemaCookieOf } from '../vfs/page-one.ts';
import { itemsOf, resultOf, type Versions } from './page-journal.ts';
import { RecreatedRows } from './recreated-rows.ts';

export type Row = readonly SqlValue[];

/**
 * An undo advances the schema cookie by at least this much, which is more than the schema changes
 * that other clients can make in one commit, or while the leader changes.
 */
export const undoCookieStep = 1024;

/** Compares two versions table by table, whatever has happened to the schema between them. */
export class VersionDiff {
  readonly before: readonly SchemaEntry[];
  readonly after: readonly SchemaEntry[];
  readonly isUndo: boolean;
  readonly #versions: Versions;
  #comparison: Comparison | undefined;

  constructor(versions: Versions, queries: SchemaQueries) {
    this.before = schemaOf(versions.before, queries);
    this.after = schemaOf(versions.after, queries);
    this.isUndo = isUndo(versions);
    this.#versions = versions;
  }

  /** Reads the changes to the table of this name, as if both versions had this definition. */
  changesOf(table: SchemaEntry): Iterable<RowChange> {
    const [old, now] = [tableIn(this.before, table.name), tableIn(this.after, table.name)];
    this.#comparison ??= this.#compare();
    return itemsOf(
      rowChanges(this.#comparison, unalteredPair(table, old?.root ?? 0, now?.root ?? 0)),
    );
  }

  /** Returns whether a table has the same rows in the same order but new rowids, as after VACUUM. */
  isRenumbered(table: SchemaEntry): boolean {
    const { order, rowidColumn } = table.definition;
    if (this.isUndo || order !== undefined || rowidColumn !== undefined) return false;
    if (this.#versions.reuse?.some(({ name }) => name === table.name)) return false;
    if (isEmpty(this.changesOf(table))) return false;
    for (const [old, now] of this.sideBySide(table))
      if (!isSameRow(old?.new, now?.new)) return false;
    return true;
  }

  /** Pairs the first rows of both versions of a table, then the second rows, and so on. */
  *sideBySide({ name }: SchemaEntry): Generator<[RowChange | undefined, RowChange | undefined]> {
    const later = rowsOf(this.#versions.after, tableIn(this.after, name));
    for (const old of rowsOf(this.#versions.before, tableIn(this.before, name))) {
      yield [old, later.next().value];
    }
    for (const now of later) yield [undefined, now];
  }

  #compare(): Comparison {
    const before = resultOf(DatabaseFile.open(this.#versions.before));
    const after = resultOf(DatabaseFile.open(this.#versions.after));
    const stored = this.before.filter(({ hasRows }) => hasRows);
    const roots = new Map(stored.map((table) => [table.root, table]));
    const marks = resultOf(PageParents.of(before, roots.keys()));
    const recreated = new RecreatedRows(this.#versions, () => this.before);
    resultOf(marks.mark(before, after, recreated.pages, roots));
    return { before, after, marks, recreatedIn: recreated.of };
  }
}

/** Returns whether the later version is the work of `dqlited undo`. */
export function isUndo({ after, before }: Versions): boolean {
  return ((cookieOf(after) - cookieOf(before)) | 0) >= undoCookieStep;
}

export function schemaOf(pages: Pages, queries: SchemaQueries): SchemaEntry[] {
  return resultOf(readSchema(resultOf(DatabaseFile.open(pages)), queries));
}

/** Yields the rows of a table as inserts. A table that is undefined has none. */
export function* rowsOf(pages: Pages, table: SchemaEntry | undefined): Generator<RowChange> {
  if (!table?.hasRows) return;
  const file = resultOf(DatabaseFile.open(pages));
  const versions = { before: file, after: file, marks: undefined };
  yield* itemsOf(rowChanges(versions, unalteredPair(table, 0, table.root)));
}

/** Returns a row's rowid. The result is meaningless for a WITHOUT ROWID table. */
export function rowidOf({ key, rowid }: RowChange): SqlValue {
  return rowid ?? key[0] ?? null;
}

export function isSameRow(a: Row | undefined, b: Row | undefined): boolean {
  return a?.length === b?.length && (a ?? []).every((value, at) => isSameValue(value, b?.[at]));
}

export function tableIn(schema: readonly SchemaEntry[], name: string): SchemaEntry | undefined {
  const folded = foldedName(name);
  return schema.find((entry) => entry.type === 'table' && foldedName(entry.name) === folded);
}

/** Returns whether a schema has an object of exactly this definition. */
export function has(schema: readonly SchemaEntry[], { name, sql }: SchemaEntry): boolean {
  return schema.some((entry) => entry.name === name && entry.sql === sql);
}

/**
 * Returns false for the objects that SQLite, virtual tables and the client create on their own. The
 * client's record of a write must outlive the write, or a delayed request could repeat it.
 */
export function isDeclared({ isInternal, name, shadowOf }: SchemaEntry): boolean {
  return !isInternal && shadowOf === undefined && name !== outcomesTable;
}

export function isEmpty(items: Iterable<unknown>): boolean {
  for (const _ of items) return false;
  return true;
}

const pageOne = Buffer.alloc(pageBytes);

/** Returns the schema cookie as `PRAGMA schema_version` does. */
export function cookieOf(pages: Pages): number {
  void pages.copyPages([1], pageOne, 0);
  return schemaCookieOf(pageOne) | 0;
}

/** Returns the 32-bit field of the database header at this offset. */
export function headerFieldOf(pages: Pages, offset: number): number {
  void pages.copyPages([1], pageOne, 0);
  return pageOne.readInt32BE(offset);
}
