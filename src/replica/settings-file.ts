// The file format of the database settings: one row for each setting that is not at its default.

import { pageBytes } from '../protocol/commands.ts';
import { settingsDatabase, settingsSchema } from '../protocol/database-settings.ts';
import { isInternalFile } from '../protocol/internal-files.ts';
import { afterVarint, type ReadPage, visitRecords } from '../vfs/table-cells.ts';
import { type Child, firstPage, leafCell, parentsOf, rootPage, withCells } from './table-file.ts';

/**
 * The settings that differ from their defaults, keyed by database name and then by setting name.
 * All strings are decoded as Latin-1.
 */
export type StoredSettings = ReadonlyMap<string, ReadonlyMap<string, string>>;

const table = { name: 'settings', schema: settingsSchema, formatVersion: 1 };

/**
 * Reads the settings of all databases. The result is empty if the file is a user's database rather
 * than a settings file.
 */
export function readSettings(read: ReadPage): StoredSettings {
  const stored = new Map<string, Map<string, string>>();
  const pageOne = read(1);
  if (pageOne === undefined || !isInternalFile(settingsDatabase, pageOne)) return stored;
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
  return [firstPage(table, rootPage + belowRoot.length), ...roots, ...belowRoot];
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
