// Database settings are stored in an ordinary SQLite file with a single table, rooted at page 2.
// The file's `user_version` is the version of this format. The leader builds the pages directly
// rather than through SQL, because it has to update them while it is proposing another transaction,
// and no SQL can run at that point. See https://www.sqlite.org/fileformat2.html

import { pageBytes } from '../protocol/commands.ts';
import { isSettingsFile, settingsSchema } from '../protocol/database-settings.ts';
import { emptyDatabasePage } from '../vfs/page-one.ts';
import {
  afterVarint,
  databaseHeaderBytes,
  interiorPage,
  leafPage,
  type ReadPage,
  visitRecords,
} from '../vfs/table-cells.ts';

/**
 * The settings that differ from their defaults, keyed by database name and then by setting name.
 * All strings are decoded as Latin-1.
 */
export type StoredSettings = ReadonlyMap<string, ReadonlyMap<string, string>>;

const formatVersion = 1;
const rootPage = 2;

/**
 * A conservative limit on the number of children per interior page, chosen so that they always fit.
 */
const mostChildren = 300;

/** The offsets of fields in the database header. */
const headerOffset = { pageCount: 28, cookie: 40, schemaFormat: 44, encoding: 56, userVersion: 60 };

/** A page of the table, and the largest rowid in its subtree. */
interface Child {
  readonly page: Buffer;
  readonly lastRowid: number;
}

/**
 * Reads the settings of all databases. The result is empty if the file is a user's database rather
 * than a settings file.
 */
export function readSettings(read: ReadPage): StoredSettings {
  const stored = new Map<string, Map<string, string>>();
  const pageOne = read(1);
  if (pageOne === undefined || !isSettingsFile(pageOne)) return stored;
  visitRecords(read, rootPage, (page, record) => {
    const [database, name, value] = textsOf(page, record);
    if (database === undefined || name === undefined || value === undefined) return;
    stored.set(database, (stored.get(database) ?? new Map()).set(name, value));
  });
  return stored;
}

/** Builds all pages of a file that contains these settings. */
export function pagesOfSettings(stored: StoredSettings): Buffer[] {
  const rows = [...stored].flatMap(([database, settings]) =>
    Array.from(settings, ([name, value]) => [database, name, value]),
  );
  const belowRoot: Buffer[] = [];
  let level = leavesOf(rows);
  while (level.length > 1) {
    const firstNumber = rootPage + 1 + belowRoot.length;
    for (const { page } of level) belowRoot.push(page);
    level = parentsOf(level, firstNumber);
  }
  const roots = level.map(({ page }) => page);
  return [firstPage(rootPage + belowRoot.length), ...roots, ...belowRoot];
}

/** Returns a record's leading TEXT columns. */
function textsOf(page: Buffer, record: number): string[] {
  const texts: string[] = [];
  const headerEnd = record + (page[record] ?? 0);
  for (let at = record + 1, start = headerEnd; at < headerEnd; ) {
    let type = 0;
    for (const end = afterVarint(page, at); at < end; at++) {
      type = type * 128 + ((page[at] ?? 0) & 0x7f);
    }
    if (type < 13 || type % 2 === 0) break;
    const end = start + (type - 13) / 2;
    texts.push(page.toString('latin1', start, end));
    start = end;
  }
  return texts;
}

function firstPage(pageCount: number): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(pageCount, headerOffset.pageCount);
  page.writeUInt32BE(1, headerOffset.cookie);
  page.writeUInt32BE(4, headerOffset.schemaFormat);
  page.writeUInt32BE(1, headerOffset.encoding);
  page.writeUInt32BE(formatVersion, headerOffset.userVersion);
  const row = leafCell(1, ['table', 'settings', 'settings', rootPage, settingsSchema]);
  return withCells(page, databaseHeaderBytes, [row]);
}

/**
 * Builds the leaf pages. Even an empty table has one. Database names are short enough that no row
 * needs an overflow page.
 */
function leavesOf(rows: readonly (readonly string[])[]): Child[] {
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

/**
 * Builds the next level of interior pages. The children are distributed evenly, because SQLite
 * treats an interior page with a single child as corrupt.
 */
function parentsOf(children: readonly Child[], firstNumber: number): Child[] {
  const length = Math.ceil(children.length / mostChildren);
  return Array.from({ length }, (_, parent) => {
    const from = Math.floor((parent * children.length) / length);
    const last = Math.floor(((parent + 1) * children.length) / length) - 1;
    const cells = children.slice(from, last).map(({ lastRowid }, at) => {
      const cell = Buffer.from([0, 0, 0, 0, ...varint(lastRowid)]);
      cell.writeUInt32BE(firstNumber + from + at);
      return cell;
    });
    const page = withCells(Buffer.alloc(pageBytes), 0, cells, firstNumber + last);
    return { page, lastRowid: children[last]?.lastRowid ?? 0 };
  });
}

/**
 * Fills in a b-tree page whose header is at `start`. If `lastChild` is given, it is an interior
 * page.
 */
function withCells(
  page: Buffer,
  start: number,
  cells: readonly Buffer[],
  lastChild?: number,
): Buffer {
  page[start] = lastChild === undefined ? leafPage : interiorPage;
  let pointer = lastChild === undefined ? start + 8 : page.writeUInt32BE(lastChild, start + 8);
  let content = pageBytes;
  for (const cell of cells) {
    content -= cell.length;
    page.set(cell, content);
    pointer = page.writeUInt16BE(content, pointer);
  }
  page.writeUInt16BE(cells.length, start + 3);
  page.writeUInt16BE(content, start + 5);
  return page;
}

/**
 * Encodes one row as a cell of an SQLite table leaf page.
 * @param columns the row's values. Only strings and integers below 128 are supported
 */
function leafCell(rowid: number, columns: readonly (string | number)[]): Buffer {
  const types = columns.flatMap((column) =>
    varint(typeof column === 'string' ? 13 + 2 * column.length : 1),
  );
  const body = columns
    .map((column) => (typeof column === 'string' ? column : String.fromCharCode(column)))
    .join('');
  const headerBytes = 1 + types.length;
  const head = [...varint(headerBytes + body.length), ...varint(rowid), headerBytes, ...types];
  return Buffer.from(String.fromCharCode(...head) + body, 'latin1');
}

function varint(value: number): number[] {
  const bytes = [value & 0x7f];
  for (let rest = value >>> 7; rest > 0; rest >>>= 7) bytes.unshift(0x80 | (rest & 0x7f));
  return bytes;
}
