/**
 * Put in front of a statement, this asks the leader to skip the ON DELETE actions of the table that
 * the statement drops. Unlike `PRAGMA foreign_keys`, it works inside a transaction. It is
 * a comment, so that it follows the statement through replays, and an older leader ignores it.
 */
export const keepChildRowsHint = '/*dqlited:keep-child-rows*/';

/**
 * Marks the COMMIT of a transaction that the user has not written. Only a leader of 0.9.0 needs it,
 * which would otherwise commit a DROP TABLE that has affected the rows of other tables.
 */
export const refuseLostRowsHint = '/*dqlited:refuse-lost-rows*/';

/**
 * Put in front of a statement, this keeps it out of the statement statistics. It marks the SQL that
 * dqlited sends on its own behalf, and a client's statements when they are replayed.
 */
export const internalHint = '/*dqlited:internal*/';

/**
 * Put in front of `internalHint`, this keeps the statement on the usage meter. A server adds it where
 * it passes on a hint that its client has written.
 */
export const meteredHint = '/*dqlited:metered*/';

/** Returns true if `hint` is among the hints at the start of the statement at `offset`. */
export function hasHint(sql: Uint8Array, offset: number, hint: string): boolean {
  const hints = [keepChildRowsHint, meteredHint, internalHint];
  for (let at = offset, left = hints.length; left > 0; left--) {
    const next = hints.find((one) => startsWith(sql, at, one));
    if (next === undefined) break;
    if (next === hint) return true;
    at += next.length;
  }
  return false;
}

function startsWith(sql: Uint8Array, offset: number, hint: string): boolean {
  for (let i = 0; i < hint.length; i++) if (sql[offset + i] !== hint.charCodeAt(i)) return false;
  return true;
}
