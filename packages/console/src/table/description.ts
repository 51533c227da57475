import { RequestFailed } from '../api.ts';
import { quoted, type Result, runSql, textOf } from '../sql.ts';

export interface Column {
  readonly name: string;
  /** As it is declared. */
  readonly type: string;
  readonly isKey: boolean;
  readonly isNotNull: boolean;
  readonly isGenerated: boolean;
  /** The SQL of the default. */
  readonly defaultSql: string | undefined;
  /** `table(column)` of a foreign key. */
  readonly references: string | undefined;
}

/** A table or a view, as SQLite describes it. */
export interface Description {
  readonly name: string;
  /** `table`, `view`, `virtual`, or `shadow` for a table in which a virtual one keeps its content. */
  readonly kind: string;
  readonly columns: readonly Column[];
  /** The names of the columns, or of the rowid, that tell one row from all others. None: the rows cannot be told apart. */
  readonly identity: readonly string[];
  /** The identity is the rowid. */
  readonly hasRowid: boolean;
  /** The table itself, its indexes and its triggers. */
  readonly definitions: readonly {
    readonly type: string;
    readonly name: string;
    readonly sql: string;
  }[];
  /** The value of `schemaStamp`. */
  readonly stamp: string;
}

/** An expression whose value changes with the description of the table that its parameter names. */
export const schemaStamp =
  "(SELECT coalesce(group_concat(sql, ';'), '') FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE)";

/** @throws RequestFailed */
export async function describe(
  database: string,
  table: string,
  signal: AbortSignal,
): Promise<Description> {
  const queries = [
    // The stamp comes first: after a change in between, the stamp is the outdated one, and the table is described again.
    `SELECT ${schemaStamp}`,
    "SELECT name, type, wr FROM pragma_table_list(?) WHERE schema = 'main'",
    `SELECT name, type, pk, "notnull", hidden, dflt_value,
       (SELECT "table" || coalesce('(' || "to" || ')', '') FROM pragma_foreign_key_list(?1) WHERE "from" = c.name)
     FROM pragma_table_xinfo(?1) AS c`,
    'SELECT type, name, sql FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL',
  ];
  const args = [{ type: 'text', value: table }] as const;
  const results = await runSql(
    database,
    queries.map((sql) => ({ sql, args })),
    signal,
  );
  const [stamp = [], listed = [], allColumns = [], definitions = []] = results.map(textsOf);
  const [name, kind = '', withoutRowid] = listed[0] ?? [];
  if (name === undefined) throw new RequestFailed(`${database} has no table ${table}.`);
  // `SELECT *` leaves out the hidden columns of a virtual table, too.
  const shown = allColumns.filter((column) => column[4] !== '1');
  const columns = shown.map(
    ([name = '', type = '', key, notNull, hidden, defaultSql, references]) => ({
      name,
      type,
      isKey: key !== '0',
      isNotNull: notNull === '1',
      isGenerated: hidden !== '0',
      defaultSql,
      references,
    }),
  );
  const keyPlaces = shown.map((column) => Number(column[2]));
  const key = columns
    .map(({ name }, at) => ({ name, place: keyPlaces[at] ?? 0 }))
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

/** Without its table, SQLite would take the name of a dropped column for a text. */
export function columnSql(name: string): string {
  return `t.${quoted(name)}`;
}

/** The table with the name `t`, for a statement. */
export function tableSql({ name }: Description): string {
  return `${quoted(name)} AS t`;
}

/** Why nobody can change rows here. Undefined: those who may write can. */
export function whyReadOnly({ kind, identity }: Description): string | undefined {
  if (kind === 'view') return 'A view is read-only.';
  if (kind === 'shadow') return 'Only its virtual table changes this table.';
  return identity.length === 0 ? 'Columns hide the rowid, so this table is read-only.' : undefined;
}

/** Whether SQLite makes texts of the numbers in this column: https://www.sqlite.org/datatype3.html#type_affinity */
export function holdsTexts({ type }: Column): boolean {
  return !/int/i.test(type) && /char|clob|text/i.test(type);
}

function textsOf({ rows }: Result): (string | undefined)[][] {
  return rows.map((row) => row.map((cell) => (cell.type === 'null' ? undefined : textOf(cell))));
}
