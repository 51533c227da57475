/** The table in which the client library records the outcomes of its `exactlyOnce` calls. */
export const outcomesTable = 'dqlited_outcomes';

/** Quotes a table or column name as an SQL identifier. */
export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Quotes a string as an SQL literal. */
export function quotedText(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** Case-folds a name as SQLite does, which affects only ASCII letters. */
export function foldedName(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** Like `foldedName`, for one byte of UTF-8. */
export function foldedByte(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte;
}

/**
 * Returns an SQL condition that matches `column` against any of `names`, ignoring case. `%` in a
 * name is a wildcard. If `names` is empty, the condition is always true.
 */
export function isOneOf(column: string, names: readonly string[]): string {
  const patterns = names.map((name) => quotedText(name.replace(/[\\_]/g, '\\$&')));
  const conditions = patterns.map((pattern) => `${column} LIKE ${pattern} ESCAPE '\\'`);
  return names.length === 0 ? '1' : `(${conditions.join(' OR ')})`;
}
