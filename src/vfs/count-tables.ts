import type { RecordReader } from '../base/btree-format.ts';
import { type ReadPage, visitRecords } from './table-reader.ts';

/** The root page of sqlite_schema. */
const schemaRoot = 1;

/**
 * Counts the tables in a database, excluding SQLite's internal ones. It reads the pages directly,
 * because an SQL connection would parse the whole schema first, which is too slow for listing many
 * databases. A corrupt schema produces a wrong count rather than an error.
 */
export function countTables(read: ReadPage, types = ['table']): number {
  let count = 0;
  visitRecords(read, schemaRoot, (record) => {
    if (isCounted(record, types)) count++;
  });
  return count;
}

/** Checks the first two columns, `type` and `name`. */
function isCounted(record: RecordReader, types: readonly string[]): boolean {
  if (!record.next() || !types.includes(record.latin1()) || !record.next()) return false;
  return record.latin1('sqlite_'.length).toLowerCase() !== 'sqlite_';
}
