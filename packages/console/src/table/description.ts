import { quotedName } from '../../../../src/base/sql-names.ts';
import { RequestFailed } from '../api.ts';
import { type Result, runInternalSql, textOf } from '../sql.ts';
import { type Affinity, affinityOf } from './conversion.ts';

export interface Column {
  readonly name: string;
  /** The declared type. */
  readonly type: string;
  readonly affinity: Affinity;
  readonly isKey: boolean;
  readonly isNotNull: boolean;
  readonly isGenerated: boolean;
  /** The default value, as an SQL expression. */
  readonly defaultSql: string | undefined;
  /** The target of a foreign key, as `table(column)`. */
  readonly references: string | undefined;
}

/** The schema of a table or view. */
export interface Description {
  readonly name: string;
  /** `table`, `view`, `virtual`, or `shadow` for a table that stores a virtual table's data. */
  readonly kind: string;
  readonly columns: readonly Column[];
  /**
   * The columns, or the rowid alias, that uniquely identify a row. Empty if rows cannot be
   * identified.
   */
  readonly identity: readonly string[];
  /** Whether `identity` is the rowid. */
  readonly hasRowid: boolean;
  /** The CREATE statements of the table, its indexes and its triggers. */
  readonly definitions: readonly {
    readonly type: string;
    readonly name: string;
    readonly sql: string;
  }[];
  /**
   * The value of the SQL expression `schemaStamp` when this description was read. A different value
   * later means that the table's schema has changed.
   */
  readonly stamp: string;
}

/**
 * An SQL expression whose value changes whenever a table's schema does. Its parameter is the
 * table's name.
 */
export const schemaStamp =
  "(SELECT coalesce(group_concat(sql, ';'), '') FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE)";

/** @throws RequestFailed */
export async function describe(
  database: string,
  table: string,
  signal: AbortSignal,
): Promise<Description> {
  const queries = [
    // Read the schema stamp (a value that changes with the table's schema) before the schema
    // itself. If the schema changes between these queries, the stamp is then out of date, which
    // makes the console reload the description.
    `SELECT ${schemaStamp}`,
    "SELECT name, type, wr, strict FROM pragma_table_list(?) WHERE schema = 'main'",
    `SELECT name, type, pk, "notnull", hidden, dflt_value,
       (SELECT "table" || coalesce('(' || "to" || ')', '') FROM pragma_foreign_key_list(?1) WHERE "from" = c.name)
     FROM pragma_table_xinfo(?1) AS c`,
    'SELECT type, name, sql FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL',
  ];
  const args = [{ type: 'text', value: table }] as const;
  const results = await runInternalSql(
    database,
    queries.map((sql) => ({ sql, args })),
    signal,
  );
  const [stamp = [], listed = [], allColumns = [], definitions = []] = results.map(textsOf);
  const [name, kind = '', withoutRowid, strict] = listed[0] ?? [];
  if (name === undefined) throw new RequestFailed(`${database} has no table ${table}.`);
  // Omit the hidden columns of a virtual table, as `SELECT *` does.
  const shown = allColumns.filter((column) => column[4] !== '1');
  const columns = shown.map(
    ([name = '', type = '', key, notNull, hidden, defaultSql, references]) => ({
      name,
      type,
      affinity: affinityOf(type, strict === '1'),
      isKey: key !== '0',
      isNotNull: notNull === '1',
      isGenerated: hidden !== '0',
      defaultSql,
      references,
    }),
  );
  const keyPositions = shown.map((column) => Number(column[2]));
  const key = columns
    .map(({ name }, at) => ({ name, place: keyPositions[at] ?? 0 }))
    .filter(({ place }) => place > 0)
    .sort((a, b) => a.place - b.place);
  const taken = allColumns.map(([column]) => column?.toLowerCase());
  const rowid = ['_rowid_', 'rowid', 'oid'].find((one) => !taken.includes(one));
  const rowidNames = kind === 'view' || rowid === undefined ? [] : [rowid];
  return {
    name,
    kind,
    columns,
    identity: withoutRowid === '1' ? key.map(({ name }) => name) : rowidNames,
    hasRowid: withoutRowid !== '1' && rowidNames.length > 0,
    definitions: definitions.map(([type = '', name = '', sql = '']) => ({ type, name, sql })),
    stamp: stamp[0]?.[0] ?? '',
  };
}

/**
 * Returns a quoted column name, qualified with the table alias `t`. If the column has been dropped,
 * a qualified name causes an error, whereas SQLite would silently treat an unqualified one as a
 * string literal.
 */
export function columnSql(name: string): string {
  return `t.${quotedName(name)}`;
}

/** Returns the table's quoted name with the alias `t`. */
export function tableSql({ name }: Description): string {
  return `${quotedName(name)} AS t`;
}

/** Returns why the table cannot be edited, or undefined if users with write access can edit it. */
export function whyReadOnly({ kind, identity }: Description): string | undefined {
  if (kind === 'view') return 'Views are read-only.';
  if (kind === 'shadow') return 'A shadow table can be changed only through its virtual table.';
  return identity.length === 0
    ? 'This table is read-only because its column names shadow the rowid.'
    : undefined;
}

function textsOf({ rows }: Result): (string | undefined)[][] {
  return rows.map((row) => row.map((cell) => (cell.type === 'null' ? undefined : textOf(cell))));
}
