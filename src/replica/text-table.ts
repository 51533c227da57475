// Reads and builds the table of an internal database whose columns are all text.

import type { RecordReader } from '../base/btree-format.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type ReadPage, visitRecords } from '../vfs/table-reader.ts';
import {
  type Child,
  firstPage,
  type InternalTable,
  leafCell,
  parentsOf,
  rootPage,
  withCells,
} from './table-file.ts';

/** The values of a row, decoded as Latin-1. A row must fit in a page. */
export type TextRow = readonly string[];

export function readTextRows(read: ReadPage): TextRow[] {
  const rows: TextRow[] = [];
  visitRecords(read, rootPage, (record) => void rows.push(textsOf(record)));
  return rows;
}

/** Builds all pages of a file that contains these rows. */
export function pagesOfTextRows(table: InternalTable, rows: readonly TextRow[]): Buffer[] {
  const belowRoot: Buffer[] = [];
  let level = leavesOf(rows);
  while (level.length > 1) {
    const firstNumber = rootPage + 1 + belowRoot.length;
    for (const { page } of level) belowRoot.push(page);
    level = parentsOf(level, firstNumber);
  }
  const roots = level.map(({ page }) => page);
  return [firstPage(table, rootPage + belowRoot.length), ...roots, ...belowRoot];
}

/** Returns a record's leading TEXT columns. */
export function textsOf(record: RecordReader): string[] {
  const texts: string[] = [];
  while (record.next() && record.isText) texts.push(record.latin1());
  return texts;
}

/** Builds the leaf pages. Even an empty table has one. */
function leavesOf(rows: readonly TextRow[]): Child[] {
  const leaves: Child[] = [];
  let cells: Buffer[] = [];
  let usedBytes = 8;
  const endLeaf = (lastRowid: number): void => {
    leaves.push({ page: withCells(Buffer.alloc(pageBytes), 0, cells), lastRowid });
    cells = [];
    usedBytes = 8;
  };
  for (const [before, row] of rows.entries()) {
    const cell = leafCell(before + 1, row);
    if (usedBytes + 2 + cell.length > pageBytes) endLeaf(before);
    cells.push(cell);
    usedBytes += 2 + cell.length;
  }
  endLeaf(rows.length);
  return leaves;
}
