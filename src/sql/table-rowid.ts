/** Describes how a table's rows get their rowids. All names are in lower case. */
export interface TableRowid {
  /** The columns that an INSERT without a column list fills. */
  readonly columns: readonly string[];
  /** The INTEGER PRIMARY KEY, if the table has one. */
  readonly alias: string | undefined;
}

/**
 * Looks up how a table's rows get their rowids. Returns undefined for a WITHOUT ROWID table, a
 * view, or a table outside the main database, because concurrent inserts cannot collide on a rowid
 * there.
 * @param rowsOf runs a pragma
 * @param table the quoted table name
 */
export function tableRowid(
  rowsOf: (pragma: string) => readonly (readonly unknown[])[],
  table: string,
): TableRowid | undefined {
  const [[, , type, , withoutRowid] = []] = rowsOf(`main.table_list(${table})`);
  if (type === undefined || type === 'view' || withoutRowid === 1n) return undefined;
  const columns = rowsOf(`main.table_info(${table})`).map(([, name, , , , key]) => ({
    name: String(name).toLowerCase(),
    isKey: key !== 0n,
  }));
  // The primary key is an alias for the rowid unless it has an index of its own, as every other
  // kind of primary key does.
  const hasKeyIndex = rowsOf(`main.index_list(${table})`).some(([, , , origin]) => origin === 'pk');
  const alias = hasKeyIndex ? undefined : columns.find(({ isKey }) => isKey)?.name;
  return { columns: columns.map(({ name }) => name), alias };
}

/**
 * Returns a name for the rowid that none of these columns shadows, or undefined if all three names
 * are shadowed.
 */
export function rowidNameOf(columns: readonly string[]): string | undefined {
  const taken = columns.map((name) => name.toLowerCase());
  return ['_rowid_', 'rowid', 'oid'].find((name) => !taken.includes(name));
}
