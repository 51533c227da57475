import type { BtreePage } from './btree-page.ts';
import { isSameValue, type RowChange, type SqlValue, sizeOfRow } from './change.ts';
import { Cursor } from './cursor.ts';
import type { DatabaseFile } from './database-file.ts';
import type { PageParents } from './page-parents.ts';
import type { Wait } from './pages.ts';
import { compareRecords } from './record.ts';
import { rowOf } from './table-definition.ts';
import { oldRowOf, type TablePair } from './table-pair.ts';
import { UnmatchedRows } from './unmatched-rows.ts';

/** The two versions of a database to compare. */
export interface Comparison {
  readonly before: DatabaseFile;
  readonly after: DatabaseFile;
  /**
   * Identifies the subtrees that contain changed pages. If undefined, every page has to be
   * compared.
   */
  readonly marks: PageParents | undefined;
  /** Called for each table that is compared. The pages of its recreated rows must be marked. */
  readonly recreatedIn?: ((table: string) => Recreated | undefined) | undefined;
}

/** The rows of a table that were deleted and inserted again, which pages alone cannot show. */
export interface Recreated {
  has(row: Row, rowid: bigint): boolean;
  /** Returns false if a row that is the same in both versions can be skipped. */
  mayHaveUnchanged(rowid: number | bigint): boolean;
}

type Row = readonly SqlValue[];

/**
 * The maximum size of the inserts and updates that are buffered so that a table's deletes can be
 * emitted first. Beyond this size, the table is compared in two passes instead.
 */
const maxHeldBytes = 256 * 1024;

/** Yields the row changes of one table. */
export function rowChanges(versions: Comparison, pair: TablePair): Generator<RowChange | Wait> {
  const { key, rowidColumn } = pair.definition;
  const isKeyedByRowid = key.length === 0 || rowidColumn !== undefined;
  return isKeyedByRowid || pair.oldRoot === 0
    ? inOrderOfTree(versions, pair)
    : deletesFirst(versions, pair);
}

/**
 * Yields all deletes before the other changes. A primary key can move to another rowid, so in
 * b-tree order its insert may come before its delete. The same can happen in a WITHOUT ROWID table
 * with an application-defined collation, which `compareRecords` does not support.
 */
function* deletesFirst(versions: Comparison, pair: TablePair): Generator<RowChange | Wait> {
  const held: RowChange[] = [];
  let heldBytes = 0;
  for (const step of inOrderOfTree(versions, pair)) {
    if (step === undefined || step instanceof Promise || step.op === 'delete') yield step;
    else if (heldBytes <= maxHeldBytes) {
      held.push(step);
      heldBytes += sizeOfRow(step.old) + sizeOfRow(step.new);
    }
  }
  if (heldBytes <= maxHeldBytes) return yield* held;
  for (const step of inOrderOfTree(versions, pair)) {
    if (step === undefined || step instanceof Promise || step.op !== 'delete') yield step;
  }
}

/**
 * Merges the old and new trees by key, so that rows that merely moved to another page cancel out.
 */
function* inOrderOfTree(
  { before, after, marks, recreatedIn }: Comparison,
  pair: TablePair,
): Generator<RowChange | Wait> {
  const old = new Cursor(before, pair.oldRoot);
  const now = new Cursor(after, pair.newRoot, marks?.parents);
  const { definition } = pair;
  const recreated = recreatedIn?.(pair.name);
  const unmatched = pair.oldRoot && pair.newRoot ? UnmatchedRows.of(definition) : undefined;
  for (;;) {
    if (marks !== undefined && pair.hasSameLayout) skipUnchanged(old, now, marks, recreated);
    if (old.subtree !== 0 || now.subtree !== 0) {
      // If the old subtree contains changed pages, descend into it first. The subtree under the
      // other cursor may be unchanged and turn up among its descendants, in which case both cursors
      // can skip that subtree without reading it.
      const entersOld = now.subtree === 0 || marks?.isMarked(old.subtree);
      yield* (entersOld ? old : now).enter();
      continue;
    }
    if (old.isAtEnd && now.isAtEnd) return yield* unmatched?.release(0) ?? [];
    const order = orderOf(old.cell, now.cell) ?? (yield* orderOfRecords(old, now, pair));
    const rowid = BigInt((order < 0 ? old : now).cell?.rowid ?? 0);
    let oldRow: Row | undefined;
    let newRow: Row | undefined;
    if (order <= 0) {
      oldRow = oldRowOf(pair, old.record ?? (yield* old.readRecord()), rowid);
      old.next();
    }
    if (order >= 0) {
      newRow = rowOf(definition, now.record ?? (yield* now.readRecord()), rowid);
      now.next();
    }
    if (unmatched !== undefined && order !== 0) {
      const other = unmatched.match(changeOf(pair, oldRow, newRow, rowid));
      yield* unmatched.release();
      if (other === undefined) continue;
      oldRow ??= other.old;
      newRow ??= other.new;
    }
    if (oldRow === undefined || newRow === undefined) yield changeOf(pair, oldRow, newRow, rowid);
    else yield* updateOf(pair, oldRow, newRow, rowid, recreated);
  }
}

function skipUnchanged(
  old: Cursor,
  now: Cursor,
  marks: PageParents,
  recreated: Recreated | undefined,
): void {
  for (;;) {
    if (old.cell !== undefined && now.cell !== undefined) {
      const { overflow, rowid } = old.cell;
      if (recreated?.mayHaveUnchanged(rowid)) return;
      if (!old.cell.hasSameCell(now.cell) || (overflow !== 0 && marks.isMarked(overflow))) return;
    } else if (old.subtree === 0 || old.subtree !== now.subtree || marks.isMarked(old.subtree)) {
      return;
    }
    old.next();
    now.next();
  }
}

/**
 * Compares two cells by rowid. The result is negative if the old cell sorts first. Returns
 * undefined if the b-tree has no rowids, in which case the caller must compare the cells' records
 * instead.
 */
function orderOf(old: BtreePage | undefined, now: BtreePage | undefined): number | undefined {
  if (old === undefined) return 1;
  if (now === undefined) return -1;
  return now.hasRowids ? Number(old.rowid > now.rowid) - Number(old.rowid < now.rowid) : undefined;
}

function* orderOfRecords(old: Cursor, now: Cursor, pair: TablePair): Generator<Wait, number> {
  const oldRecord = old.record ?? (yield* old.readRecord());
  const newRecord = now.record ?? (yield* now.readRecord());
  return compareRecords(oldRecord, newRecord, pair.definition.order ?? []);
}

/**
 * Returns the changes between an old and a new row that sort equal in the b-tree. Their primary
 * keys can still differ, in which case the result is a delete and an insert. For example, a row can
 * keep its rowid but change its key, and the keys 'a' and 'A' sort equal under NOCASE.
 */
function updateOf(
  pair: TablePair,
  old: Row,
  now: Row,
  rowid: bigint,
  recreated: Recreated | undefined,
): RowChange[] {
  const isSame = old.every((value, index) => isSameValue(value, now[index]));
  if (isSame && !recreated?.mayHaveUnchanged(rowid)) return [];
  const hasSameKey = pair.definition.key.every((index) => isSameValue(old[index], now[index]));
  if (!hasSameKey || recreated?.has(now, rowid)) {
    const halves = [changeOf(pair, old, undefined, rowid), changeOf(pair, undefined, now, rowid)];
    return hasSameKey && !isSame
      ? halves.map((half) => ({ ...half, isReplacement: true }))
      : halves;
  }
  return isSame ? [] : [changeOf(pair, old, now, rowid)];
}

function changeOf(
  { name, definition, scope }: TablePair,
  old: Row | undefined,
  now: Row | undefined,
  rowid: bigint,
): RowChange {
  const row = now ?? old ?? [];
  const key = definition.key.map((index) => row[index] ?? null);
  // SQLite allows NULL in a primary key unless the key is the rowid, and any number of rows may
  // have such a key. A key that contains NULL therefore does not identify a row.
  const hasKey = key.length > 0 && !key.includes(null);
  const hasOwnRowid = definition.order === undefined && definition.rowidColumn === undefined;
  const change = {
    op: opOf(old, now),
    table: name,
    columns: definition.columnNames,
    keyColumns: hasKey ? definition.keyNames : definition.rowidNames,
    key: hasKey ? key : [rowid],
    old,
    new: now,
    rowid: hasKey && hasOwnRowid ? rowid : undefined,
  };
  return scope === undefined ? change : { ...change, scope };
}

function opOf(old: Row | undefined, now: Row | undefined): RowChange['op'] {
  if (old === undefined) return 'insert';
  return now === undefined ? 'delete' : 'update';
}
