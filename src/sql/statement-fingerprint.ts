import { foldedByte } from '../base/sql-names.ts';

/** Identifies the statements that differ only in their values, and contains none of those. */
export interface StatementFingerprint {
  /** A hash of `sql` that ignores case and spacing. */
  readonly id: number;
  readonly sql: string;
  /** True if `sql` is a complete SELECT, INSERT, UPDATE or DELETE. */
  readonly canExplain: boolean;
  /** True for INSERT, UPDATE and DELETE. */
  readonly changesRows: boolean;
  /** True for an `uncounted` statement without `meteredHint`. */
  readonly isInternal?: boolean;
}

/** The fingerprint of the statements that no statistics count. */
export const uncounted: StatementFingerprint = {
  id: -1,
  sql: '',
  canExplain: false,
  changesRows: false,
};

/**
 * Normalizes a statement that has compiled.
 * @param names the `nameHash` of each table and column that SQLite resolved while compiling it. Any
 * other double-quoted token in an expression may be a string
 */
export type StatementFingerprinter = (
  sql: Uint8Array,
  readOnly: boolean,
  names?: readonly number[],
) => StatementFingerprint;

/** Returns a case-insensitive hash of a name. It ends at `end` or at a NUL. */
export function nameHash(bytes: Uint8Array, start: number, end = bytes.length): number {
  let hash = 0x811c9dc5;
  for (let at = start; at < end && bytes[at] !== 0; at++) {
    const byte = bytes[at] as number;
    // A quote is doubled in SQL but not in the schema.
    if (byte !== 0x22) hash = Math.imul(hash ^ foldedByte(byte), 0x01000193);
  }
  return hash >> 1;
}
