import { type ReadPage, visitRecords } from './table-cells.ts';

/** The root page of sqlite_schema. */
const schemaRoot = 1;

/**
 * Counts the tables in a database, excluding SQLite's internal ones. It reads the pages directly,
 * because an SQL connection would parse the whole schema first, which is too slow for listing many
 * databases. A corrupt schema produces a wrong count rather than an error.
 */
export function countTables(read: ReadPage): number {
  let count = 0;
  visitRecords(read, schemaRoot, (page, record) => {
    if (isTable(page, record)) count++;
  });
  return count;
}

/** Checks the `type` and `name` columns, which directly follow the record header. */
function isTable(page: Buffer, record: number): boolean {
  // A record header for five columns is shorter than 128 bytes, so its size is a one-byte varint.
  const columns = record + (page[record] ?? 0);
  const text = page.toString('latin1', columns, columns + 'tablesqlite_'.length);
  if (!text.startsWith('table')) return false;
  // Exclude SQLite's internal tables, whose names start with "sqlite_". If a name is shorter than
  // that prefix, `text` also includes the start of the next column, `tbl_name`, which repeats the
  // name. That cannot cause a false match, because "sqlite_" cannot be formed by repeating a
  // shorter string.
  return text.toLowerCase() !== 'tablesqlite_';
}
