import type { SqlValue } from './change.ts';
import { type Affinity, affinityOf, defaultValue } from './default-value.ts';
import { DamagedDatabaseError } from './pages.ts';
import { type FieldOrder, valuesOf } from './record.ts';
import { type DeclaredColumn, declaredColumn, isTableConstraint } from './table-text.ts';
import { behind, foldedName, itemsOf, type Token, tokensOf } from './tokens.ts';

/** A column that is stored: any but a virtual generated one. */
export interface Column {
  readonly name: string;
  readonly affinity: Affinity;
  readonly defaultValue: SqlValue;
  /** The place of the column in a record. */
  readonly field: number;
}

/** What a CREATE TABLE says about the records of its table. */
export interface TableDefinition {
  readonly columns: readonly Column[];
  readonly columnNames: readonly string[];
  /** The declared primary key, as indexes of `columns`. */
  readonly key: readonly number[];
  readonly keyNames: readonly string[];
  /** The column that is another name for the rowid. */
  readonly rowidColumn: Column | undefined;
  /** A name of the rowid that no column hides, in an array for use as a key. */
  readonly rowidNames: readonly string[];
  /** The first fields of a record, by which a table WITHOUT ROWID is sorted. Undefined: the table has rowids. */
  readonly order: readonly FieldOrder[] | undefined;
}

/**
 * Asks SQLite by which fields it sorts a table WITHOUT ROWID. `column` counts all declared columns. Returns undefined if SQLite cannot read the
 * definition.
 */
export type StoredKeyOf = (
  table: string,
  sql: string,
) => readonly (FieldOrder & { readonly column: number })[] | undefined;

/**
 * Reads a statement that SQLite has accepted. Other text gives some definition, unless it says WITHOUT ROWID.
 * @throws DamagedDatabaseError
 */
export function tableDefinitionOf(
  table: string,
  sql: string,
  storedKeyOf: StoredKeyOf,
): TableDefinition {
  const tokens = tokensOf(sql);
  const body = tokens.findIndex(({ inner }) => inner !== undefined);
  const options = tokens.slice(body + 1).map(({ word }) => word);
  const items = itemsOf(tokens[body]?.inner ?? []);
  const declared = items.filter((item) => !isTableConstraint(item)).map(declaredColumn);
  const stored = declared.filter(({ constraints }) => {
    const generation = behind(constraints, 'AS');
    return generation.length === 0 || generation[1]?.word === 'STORED';
  });
  const terms = declaredKey(stored, items.filter(isTableConstraint).flat());
  const key = [...new Set(terms)];
  const only = terms.length === 1 ? stored[key[0] ?? -1] : undefined;
  const hasRowids = !options.includes('WITHOUT');
  const order = hasRowids ? undefined : storedKeyOf(table, sql);
  if (!hasRowids && order === undefined)
    throw new DamagedDatabaseError(`SQLite cannot read the definition of ${table}`);
  const leading =
    order?.map(({ column }) => stored.indexOf(declared[column] as DeclaredColumn)) ?? [];
  const fields = [...leading, ...[...stored.keys()].filter((index) => !leading.includes(index))];
  const columns = stored.map(({ name, type, constraints }, index): Column => {
    const isAny = options.includes('STRICT') && isType(type, 'any');
    const affinity = isAny ? 'blob' : affinityOf(type);
    // In a foreign key, SET DEFAULT is an action.
    const own = constraints.filter((_, at) => constraints[at - 1]?.word !== 'SET');
    const value = defaultValue(behind(own, 'DEFAULT'), affinity);
    return { name, affinity, defaultValue: value, field: fields.indexOf(index) };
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

/** The values that a SELECT gives for a record. */
export function rowOf(table: TableDefinition, record: Buffer, rowid: bigint): SqlValue[] {
  const fields = valuesOf(record);
  return table.columns.map((column) => {
    if (column === table.rowidColumn) return rowid;
    const value = fields[column.field];
    if (value === undefined) return column.defaultValue;
    // SQLite stores whole REAL numbers as integers, which are shorter.
    return column.affinity === 'real' && typeof value === 'bigint' ? Number(value) : value;
  });
}

/** The columns of the primary key as it is written, as indexes of `columns`. A key may name a column twice. */
function declaredKey(
  columns: readonly DeclaredColumn[],
  tableConstraints: readonly Token[],
): number[] {
  const own = columns.findIndex(({ constraints }) => behind(constraints, 'PRIMARY').length > 0);
  if (own >= 0) return [own];
  const terms = itemsOf(behind(tableConstraints, 'PRIMARY')[1]?.inner ?? []);
  return terms.flatMap(([first]) => {
    let token = first;
    while (token?.inner !== undefined) [token] = token.inner;
    const wanted = foldedName(token?.text ?? '');
    const column = columns.findIndex(({ name }) => foldedName(name) === wanted);
    return column < 0 ? [] : [column];
  });
}

/** For the only column of a key. DESC in the column's own constraint makes an ordinary key: https://www.sqlite.org/lang_createtable.html#rowid */
function isRowid(column: DeclaredColumn | undefined): boolean {
  if (column === undefined || !isType(column.type, 'integer')) return false;
  return behind(column.constraints, 'PRIMARY')[1]?.word !== 'DESC';
}

function isType(type: readonly Token[], name: string): boolean {
  return type.length === 1 && foldedName(type[0]?.text ?? '') === name;
}
