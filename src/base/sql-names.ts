/** Quotes a table or column name as an SQL identifier. */
export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Quotes a string as an SQL literal. */
export function quotedText(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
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
