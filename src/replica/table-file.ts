// The server's internal databases are ordinary SQLite files with a single table, rooted at page 2.
// A file's `user_version` is the version of its format. The leader builds the pages directly rather
// than through SQL, because it has to update them while it is proposing another transaction, and no
// SQL can run at that point. See https://www.sqlite.org/fileformat2.html

import {
  cellPointersAt,
  databaseHeaderBytes,
  encodeVarint,
  pageField,
  pageType,
} from '../base/btree-format.ts';
import { pageBytes } from '../protocol/commands.ts';
import { emptyDatabasePage } from '../vfs/page-one.ts';

export const rootPage = 2;

/**
 * A conservative limit on the number of children per interior page, chosen so that they always fit.
 */
const maxChildren = 300;

/** The offsets of fields in the database header. */
const headerOffset = { pageCount: 28, cookie: 40, schemaFormat: 44, encoding: 56, userVersion: 60 };

/** A page of the table, and the largest rowid in its subtree. */
export interface Child {
  readonly page: Buffer;
  readonly lastRowid: number;
}

/** The number of a page, and the largest rowid that its subtree may have. */
export interface ChildPointer {
  readonly number: number;
  readonly lastRowid: number;
}

/** The table of an internal database. */
export interface InternalTable {
  readonly name: string;
  readonly schema: string;
  readonly formatVersion: number;
}

/** Builds page 1, which holds the database header and the schema. */
export function firstPage(
  { formatVersion, name, schema }: InternalTable,
  pageCount: number,
): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(pageCount, headerOffset.pageCount);
  page.writeUInt32BE(1, headerOffset.cookie);
  page.writeUInt32BE(4, headerOffset.schemaFormat);
  page.writeUInt32BE(1, headerOffset.encoding);
  page.writeUInt32BE(formatVersion, headerOffset.userVersion);
  const row = leafCell(1, ['table', name, name, rootPage, schema]);
  return withCells(page, databaseHeaderBytes, [row]);
}

/** Builds the next level of interior pages, for children whose numbers are consecutive. */
export function parentsOf(
  children: readonly Pick<Child, 'lastRowid'>[],
  firstNumber: number,
): Child[] {
  return interiorPagesOf(
    children.map(({ lastRowid }, at) => ({ number: firstNumber + at, lastRowid })),
  );
}

/**
 * Builds as few interior pages as will hold these children. They are distributed evenly, because
 * SQLite treats an interior page with a single child as corrupt.
 */
export function interiorPagesOf(children: readonly ChildPointer[]): Child[] {
  const length = Math.ceil(children.length / maxChildren);
  return Array.from({ length }, (_, parent) => {
    const from = Math.floor((parent * children.length) / length);
    const last = Math.floor(((parent + 1) * children.length) / length) - 1;
    const cells = children.slice(from, last).map(({ lastRowid, number }) => {
      const cell = Buffer.from([0, 0, 0, 0, ...encodeVarint(lastRowid)]);
      cell.writeUInt32BE(number);
      return cell;
    });
    const page = withCells(Buffer.alloc(pageBytes), 0, cells, children[last]?.number);
    return { page, lastRowid: children[last]?.lastRowid ?? 0 };
  });
}

/**
 * Fills in a b-tree page whose header is at `start`. If `lastChild` is given, it is an interior
 * page.
 */
export function withCells(
  page: Buffer,
  start: number,
  cells: readonly Buffer[],
  lastChild?: number,
): Buffer {
  const isLeaf = lastChild === undefined;
  page[start] = isLeaf ? pageType.leafTable : pageType.interiorTable;
  if (!isLeaf) page.writeUInt32BE(lastChild, start + pageField.lastChild);
  let pointer = cellPointersAt(start, isLeaf);
  let content = pageBytes;
  for (const cell of cells) {
    content -= cell.length;
    page.set(cell, content);
    pointer = page.writeUInt16BE(content, pointer);
  }
  page.writeUInt16BE(cells.length, start + pageField.cellCount);
  page.writeUInt16BE(content, start + pageField.contentStart);
  return page;
}

/**
 * Encodes one row as a cell of an SQLite table leaf page.
 * @param columns the row's values. Strings are Latin-1, and integers must be below 128
 */
export function leafCell(rowid: number, columns: readonly Column[]): Buffer {
  const types = columns.flatMap((column) => encodeVarint(serialType(column)));
  const body = Buffer.concat(columns.map(bytesOf));
  const headerBytes = 1 + types.length;
  const head = [
    ...encodeVarint(headerBytes + body.length),
    ...encodeVarint(rowid),
    headerBytes,
    ...types,
  ];
  return Buffer.concat([Buffer.from(head), body]);
}

type Column = string | number | Uint8Array | null;

function serialType(column: Column): number {
  if (column === null) return 0;
  if (typeof column === 'number') return 1;
  return (typeof column === 'string' ? 13 : 12) + 2 * column.length;
}

function bytesOf(column: Column): Uint8Array {
  if (column === null) return Buffer.of();
  if (typeof column === 'number') return Buffer.of(column);
  return typeof column === 'string' ? Buffer.from(column, 'latin1') : column;
}
