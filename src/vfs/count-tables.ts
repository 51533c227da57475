import { type ReadPage, visitRecords } from './table-cells.ts';

/** The table sqlite_schema begins on this page. */
const schemaRoot = 1;

/**
 * The number of tables in a database, without SQLite's own. An SQL connection would parse the whole schema first, which is too slow for a list
 * of many databases. A damaged schema gives a wrong number, and no error.
 */
export function countTables(read: ReadPage): number {
  let count = 0;
  visitRecords(read, schemaRoot, (page, record) => {
    if (isTable(page, record)) count++;
  });
  return count;
}

/** A record has its header, and then the columns `type` and `name`. */
function isTable(page: Buffer, record: number): boolean {
  // The header of five columns is shorter than 128 bytes, so its first byte is its size.
  const columns = record + (page[record] ?? 0);
  const text = page.toString('latin1', columns, columns + 'tablesqlite_'.length);
  if (!text.startsWith('table')) return false;
  // The column `tbl_name` follows, so a name such as "sq" does not continue as "sqlite_".
  return text.toLowerCase() !== 'tablesqlite_';
}
