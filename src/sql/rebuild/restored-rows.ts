import { quotedName } from '../../base/sql-names.ts';
import type { CoreConnection } from '../engines/core.ts';
import { findTable, ownRows, runOwn, type SqlValue } from '../own-sql.ts';
import type { AffectedTable } from './schema-log.ts';

/** Adds a value and its length to an FNV-1a hash, because a statement cannot wait for xxhash to load. */
function addValue(sum: number, value: SqlValue): number {
  const bytes = value instanceof Uint8Array ? value : Buffer.from(String(value));
  const add = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x01000193);
  return bytes.reduce(add, add(sum, bytes.length));
}

/** Returns a checksum of each row's values, in ascending order. */
export function checksumsOf(connection: CoreConnection, table: string): Uint32Array {
  const sums: number[] = [];
  ownRows(connection, `SELECT * FROM main.${quotedName(table)}`, [], (row) => {
    sums.push(row.reduce(addValue, 0x811c9dc5));
  });
  return Uint32Array.from(sums).sort();
}

/**
 * Forgets the losses of the tables that have all their rows again. Call this before COMMIT and before
 * each write, so that a transaction is free to change what it has restored.
 * @param filled the tables that the write inserts into, which may show that a restore is going on
 */
export function forgetRestored(connection: CoreConnection, filled: readonly string[] = []): void {
  const { history } = connection.schemaLog;
  const nameOf = ({ names }: AffectedTable): string => names.at(-1) ?? '';
  if (history.affected.some((one) => one.oldRows && filled.includes(nameOf(one)))) return;
  history.affected = history.affected.flatMap((one) => {
    const { oldRows, ...loss } = one;
    const table = oldRows && findTable(connection, nameOf(one));
    if (!oldRows || !table) return one;
    const [count] = runOwn(connection, `SELECT count(*) FROM main.${quotedName(table)}`).flat();
    if (Number(count) < oldRows.length) return one;
    let found = 0;
    for (const sum of checksumsOf(connection, table)) if (sum === oldRows[found]) found++;
    // The result is final, so that a long transaction reads the table only once.
    return found === oldRows.length ? [] : loss;
  });
}
