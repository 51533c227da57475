// The settings of databases are an ordinary SQLite file with one table, whose root is page 2. Its `user_version` is the version of this format.
// The leader writes the pages itself: it has to change them in the turn in which it proposes another transaction, when no SQL can run.
// https://www.sqlite.org/fileformat2.html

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

/** By database, the settings that differ from the default. All texts have one character for each byte. */
export type StoredSettings = ReadonlyMap<string, ReadonlyMap<string, string>>;

const formatVersion = 1;
const rootPage = 2;

/** So many children always fit into an interior page. */
const mostChildren = 300;

/** Fields of the database header. */
const headerOffset = { pageCount: 28, cookie: 40, schemaFormat: 44, encoding: 56, userVersion: 60 };

/** A page of the table, and the largest rowid below it. */
interface Child {
  readonly page: Buffer;
  readonly lastRowid: number;
}

/** Reads all rows. A user's database has none. */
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

/** All pages of the file with these settings. */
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

/** The columns of a record, as far as they are texts. */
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

/** A table without rows has one leaf, too. The name of a database is so short that no row needs an overflow page. */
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

/** The children are shared out evenly, because SQLite takes an interior page with one child for damage. */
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

/** Fills a page of a b-tree whose header is at `start`. With `lastChild` it is an interior page. */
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

/** @param columns texts, and integers below 128 */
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
