const statementStart =
  /^\s*(CREATE TABLE(?: IF NOT EXISTS)?|INSERT INTO|DELETE FROM) ["']?(sqlite_(?:sequence|stat[1-4]))\b/i;

/**
 * Recognizes a failed statement that a script from another SQLite can do without. Such a statement
 * creates an internal table, which SQLite does by itself, clears one that does not exist, or stores
 * statistics that this build does not keep.
 * @param message the message of the statement's error
 * @returns the internal table, or undefined if the failure matters
 */
export function dispensableTableOf(sql: string, message: string): string | undefined {
  const [, action = '', table] = statementStart.exec(sql) ?? [];
  if (table === undefined) return undefined;
  if (message.startsWith(`object name reserved for internal use: ${table}`)) return table;
  const holdsData = /^INSERT/i.test(action) && /sequence/i.test(table);
  return !holdsData && message.startsWith(`no such table: ${table}`) ? table : undefined;
}
