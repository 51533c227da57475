import { type Affinity, affinityOf } from '../../base/affinity.ts';
import { foldedName } from '../../base/sql-names.ts';
import { itemsOf, type Token, tokensAfter } from '../../base/sql-tokens.ts';
import { type DeclaredColumn, declaredColumn, TableText } from '../../base/table-text.ts';
import { type SqlValue, textValue } from './change.ts';
import { DamagedDatabaseError } from './pages.ts';
import { type FieldOrder, valuesOf } from './record.ts';

/** A stored column, which is any column except a virtual generated one. */
export interface Column {
  readonly name: string;
  readonly affinity: Affinity;
  /**
   * The column's value in rows that were written before ADD COLUMN, whose records lack its field.
   * The first access may query SQLite, and may throw DamagedDatabaseError.
   */
  readonly defaultValue: SqlValue;
  /** The position of the column in a record. */
  readonly field: number;
}

/** The record layout of a table, derived from its CREATE TABLE statement. */
export interface TableDefinition {
  readonly columns: readonly Column[];
  readonly columnNames: readonly string[];
  /** The declared primary key, as indexes into `columns`. */
  readonly key: readonly number[];
  readonly keyNames: readonly string[];
  /** The column, if any, that is an alias for the rowid. */
  readonly rowidColumn: Column | undefined;
  /**
   * A name by which SQL can refer to the rowid, chosen so that no declared column has the same
   * name. It is wrapped in an array so that it can stand in for `keyNames`.
   */
  readonly rowidNames: readonly string[];
  /**
   * The sort order of the leading record fields in a WITHOUT ROWID table. Undefined for a rowid
   * table.
   */
  readonly order: readonly FieldOrder[] | undefined;
}

/** The questions about a table's definition that only SQLite itself can answer reliably. */
export interface SchemaQueries {
  /** Leaves out the rows of sqlite-vec's tables, in which one vector changes a blob of a thousand. */
  readonly omitsVectors?: boolean;
  /**
   * Returns the fields by which SQLite sorts a WITHOUT ROWID table, or undefined if it cannot parse
   * the definition. `column` is an index into all declared columns.
   */
  storedKeyOf(
    table: string,
    sql: string,
  ): readonly (FieldOrder & { readonly column: number })[] | undefined;
  /** See `Engine.defaultsOf`. */
  defaultsOf(
    columns: readonly string[],
  ): readonly (null | bigint | number | Uint8Array | { readonly text: Uint8Array })[] | undefined;
}

/** For callers that parse no definitions, or only ones without keys and defaults. */
export const noQueries: SchemaQueries = {
  storedKeyOf: () => undefined,
  defaultsOf: () => undefined,
};

/**
 * Parses a CREATE TABLE statement that SQLite has accepted. For invalid SQL the result is
 * unspecified, except that an invalid WITHOUT ROWID table throws.
 * @throws DamagedDatabaseError
 */
export function tableDefinitionOf(
  table: string,
  sql: string,
  queries: SchemaQueries,
): TableDefinition {
  const text = new TableText(sql);
  const declared = text.columns.map(({ tokens }) => declaredColumn(tokens));
  const stored = declared.filter(({ constraints }) => {
    const generation = tokensAfter(constraints, 'AS');
    return generation.length === 0 || generation[1]?.word === 'STORED';
  });
  const terms = declaredKey(stored, text.constraints);
  const key = [...new Set(terms)];
  const only = terms.length === 1 ? stored[key[0] ?? -1] : undefined;
  const { hasRowids } = text;
  const order = hasRowids ? undefined : queries.storedKeyOf(table, sql);
  if (!hasRowids && order === undefined)
    throw new DamagedDatabaseError(`SQLite cannot read the definition of ${table}`);
  const leading =
    order?.map(({ column }) => stored.indexOf(declared[column] as DeclaredColumn)) ?? [];
  const fields = [...leading, ...[...stored.keys()].filter((index) => !leading.includes(index))];
  /** The declarations of the columns that have a default, and their values once they are needed. */
  const withDefaults: string[] = [];
  let defaults: readonly SqlValue[] | undefined;
  const columns = stored.map(({ name, type, constraints }, index): Column => {
    const isAny = text.isStrict && isType(type, 'any');
    const affinity = isAny ? 'blob' : affinityOf(type);
    const field = fields.indexOf(index);
    const expression = defaultExpression(sql, constraints);
    // The first field never needs a default, because every record has at least one field.
    if (expression === undefined || field === 0)
      return { name, affinity, defaultValue: null, field };
    const at = withDefaults.push(`${affinity} DEFAULT ${expression}`) - 1;
    return {
      name,
      affinity,
      field,
      get defaultValue(): SqlValue {
        defaults ??= evaluateDefaults(table, withDefaults, queries);
        return defaults[at] ?? null;
      },
    };
  });
  const taken = declared.map(({ name }) => foldedName(name));
  return {
    columns,
    columnNames: columns.map(({ name }) => name),
    key,
    keyNames: key.map((index) => columns[index]?.name ?? ''),
    rowidColumn: hasRowids && isRowid(only) ? columns[key[0] ?? -1] : undefined,
    rowidNames: [['rowid', '_rowid_', 'oid'].find((name) => !taken.includes(name)) ?? 'rowid'],
    order,
  };
}

/** Returns the SQL text of a column's default, or undefined if it has none. */
function defaultExpression(sql: string, constraints: readonly Token[]): string | undefined {
  // Skip the word after SET, so that the foreign key action SET DEFAULT is not mistaken for the
  // column's DEFAULT clause.
  const own = constraints.filter((_, at) => constraints[at - 1]?.word !== 'SET');
  const [first, second] = tokensAfter(own, 'DEFAULT');
  const last = first?.word === '-' || first?.word === '+' ? second : first;
  return first && last && sql.slice(first.start, last.end);
}

function evaluateDefaults(
  table: string,
  columns: readonly string[],
  queries: SchemaQueries,
): SqlValue[] {
  const values = queries.defaultsOf(columns);
  if (values === undefined)
    throw new DamagedDatabaseError(`SQLite cannot read the defaults of ${table}`);
  return values.map((value) => {
    if (typeof value !== 'object' || value === null) return value;
    return 'text' in value ? textValue(Buffer.from(value.text)) : Buffer.from(value);
  });
}

/** Decodes a record into the values that a SELECT would return. */
export function rowOf(table: TableDefinition, record: Buffer, rowid: bigint): SqlValue[] {
  const fields = valuesOf(record);
  return table.columns.map((column) => {
    if (column === table.rowidColumn) return rowid;
    const value = fields[column.field];
    if (value === undefined) return column.defaultValue;
    // SQLite stores integral REAL values as integers to save space.
    return column.affinity === 'real' && typeof value === 'bigint' ? Number(value) : value;
  });
}

/**
 * Returns the positions in `columns` of the primary key's columns, in the order in which the
 * PRIMARY KEY clause lists them. A column appears twice if the clause lists it twice.
 */
function declaredKey(
  columns: readonly DeclaredColumn[],
  tableConstraints: readonly Token[],
): number[] {
  const own = columns.findIndex(
    ({ constraints }) => tokensAfter(constraints, 'PRIMARY').length > 0,
  );
  if (own >= 0) return [own];
  const terms = itemsOf(tokensAfter(tableConstraints, 'PRIMARY')[1]?.inner ?? []);
  return terms.flatMap(([first]) => {
    let token = first;
    while (token?.inner !== undefined) [token] = token.inner;
    const wanted = foldedName(token?.text ?? '');
    const column = columns.findIndex(({ name }) => foldedName(name) === wanted);
    return column < 0 ? [] : [column];
  });
}

/**
 * Returns true if the sole primary key column is an alias for the rowid. A column declared as
 * INTEGER PRIMARY KEY DESC is not: https://www.sqlite.org/lang_createtable.html#rowid
 */
function isRowid(column: DeclaredColumn | undefined): boolean {
  if (column === undefined || !isType(column.type, 'integer')) return false;
  return tokensAfter(column.constraints, 'PRIMARY')[1]?.word !== 'DESC';
}

function isType(type: readonly Token[], name: string): boolean {
  return type.length === 1 && foldedName(type[0]?.text ?? '') === name;
}
