/** The name of a table or a column for SQL. */
export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** A text for SQL. */
export function quotedText(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** A condition that `column` has one of these names, in any letter case. A name may have `%` for any text. True without names. */
export function isOneOf(column: string, names: readonly string[]): string {
  const patterns = names.map((name) => quotedText(name.replace(/[\\_]/g, '\\$&')));
  const conditions = patterns.map((pattern) => `${column} LIKE ${pattern} ESCAPE '\\'`);
  return names.length === 0 ? '1' : `(${conditions.join(' OR ')})`;
}
