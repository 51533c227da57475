import type { BtreePage } from './btree-page.ts';
import { isSameValue, type RowChange, type SqlValue, sizeOfRow } from './change.ts';
import { Cursor } from './cursor.ts';
import type { DatabaseFile } from './database-file.ts';
import type { PageParents } from './page-parents.ts';
import type { Wait } from './pages.ts';
import { compareRecords } from './record.ts';
import { rowOf } from './table-definition.ts';
import { oldRowOf, type TablePair } from './table-pair.ts';

/** Two versions of a database. */
export interface Comparison {
  readonly before: DatabaseFile;
  readonly after: DatabaseFile;
  /** Undefined: nothing is known to be unchanged. */
  readonly marks: PageParents | undefined;
}

type Row = readonly SqlValue[];

/** So many bytes of changes wait in memory for the last delete of their table. With more, the table is compared twice. */
const mostHeldBytes = 256 * 1024;

/** The changes of one table. */
export function rowChanges(versions: Comparison, pair: TablePair): Generator<RowChange | Wait> {
  const { key, rowidColumn } = pair.definition;
  const isKeyedByRowid = key.length === 0 || rowidColumn !== undefined;
  return isKeyedByRowid || pair.oldRoot === 0
    ? inOrderOfTree(versions, pair)
    : deletesFirst(versions, pair);
}

/**
 * A key can move to another rowid, so its insert may be found before its delete. The same happens in a table WITHOUT ROWID whose order is not
 * the one that `compareRecords` knows: a collation of an application.
 */
function* deletesFirst(versions: Comparison, pair: TablePair): Generator<RowChange | Wait> {
  const held: RowChange[] = [];
  let heldBytes = 0;
  for (const step of inOrderOfTree(versions, pair)) {
    if (step === undefined || step instanceof Promise || step.op === 'delete') yield step;
    else if (heldBytes <= mostHeldBytes) {
      held.push(step);
      heldBytes += sizeOfRow(step.old) + sizeOfRow(step.new);
    }
  }
  if (heldBytes <= mostHeldBytes) return yield* held;
  for (const step of inOrderOfTree(versions, pair)) {
    if (step === undefined || step instanceof Promise || step.op !== 'delete') yield step;
  }
}

/** Merges both trees by their keys, so that rows which have only moved to another page cancel out. */
function* inOrderOfTree(
  { before, after, marks }: Comparison,
  pair: TablePair,
): Generator<RowChange | Wait> {
  const old = new Cursor(before, pair.oldRoot);
  const now = new Cursor(after, pair.newRoot, marks?.parents);
  const { definition } = pair;
  for (;;) {
    if (marks !== undefined && pair.hasSameLayout) skipUnchanged(old, now, marks);
    if (old.subtree !== 0 || now.subtree !== 0) {
      // An unmarked subtree may still turn up on the other side, below the marked one.
      const entersOld = now.subtree === 0 || marks?.isMarked(old.subtree);
      yield* (entersOld ? old : now).enter();
      continue;
    }
    if (old.isAtEnd && now.isAtEnd) return;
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
    if (oldRow === undefined || newRow === undefined) yield changeOf(pair, oldRow, newRow, rowid);
    else yield* updateOf(pair, oldRow, newRow, rowid);
  }
}

function skipUnchanged(old: Cursor, now: Cursor, marks: PageParents): void {
  for (;;) {
    if (old.cell !== undefined && now.cell !== undefined) {
      const { overflow } = old.cell;
      if (!old.cell.hasSameCell(now.cell) || (overflow !== 0 && marks.isMarked(overflow))) return;
    } else if (old.subtree === 0 || old.subtree !== now.subtree || marks.isMarked(old.subtree)) {
      return;
    }
    old.next();
    now.next();
  }
}

/** Negative: the old cell comes first. Undefined: the records decide. */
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

/** For two rows at the same place of the tree. Their keys can still differ: under the same rowid, or as 'a' and 'A' with NOCASE. */
function updateOf(pair: TablePair, old: Row, now: Row, rowid: bigint): RowChange[] {
  if (!pair.definition.key.every((index) => isSameValue(old[index], now[index]))) {
    return [changeOf(pair, old, undefined, rowid), changeOf(pair, undefined, now, rowid)];
  }
  const isSame = old.every((value, index) => isSameValue(value, now[index]));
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
  // SQLite allows any number of rows with a NULL in a primary key that is not the rowid.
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
