/** How the rows of a table get their rowid. Names are in small letters. */
export interface TableRowid {
  /** The columns that an INSERT without a list of columns fills. */
  readonly columns: readonly string[];
  /** The INTEGER PRIMARY KEY, if the table has one. */
  readonly alias: string | undefined;
}

/**
 * Undefined: other connections do not compete for rowids here. The table is WITHOUT ROWID, a view, or not in the main database.
 * @param rowsOf runs a pragma
 * @param table its name in quotes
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
  // Any other primary key has an index.
  const hasKeyIndex = rowsOf(`main.index_list(${table})`).some(([, , , origin]) => origin === 'pk');
  const alias = hasKeyIndex ? undefined : columns.find(({ isKey }) => isKey)?.name;
  return { columns: columns.map(({ name }) => name), alias };
}

/** A name for the rowid that none of these columns hides. Undefined: they hide all three. */
export function rowidNameOf(columns: readonly string[]): string | undefined {
  const taken = columns.map((name) => name.toLowerCase());
  return ['_rowid_', 'rowid', 'oid'].find((name) => !taken.includes(name));
}
