import type { SqlValue } from './change.ts';
import { type Affinity, affinityOf, defaultValue } from './default-value.ts';
import { type FieldOrder, valuesOf } from './record.ts';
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

interface DeclaredColumn {
  readonly name: string;
  readonly type: readonly Token[];
  readonly constraints: readonly Token[];
}

interface KeyTerm extends FieldOrder {
  readonly column: number;
}

const tableConstraint = /^(CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN)$/;
const columnConstraint =
  /^(CONSTRAINT|PRIMARY|UNIQUE|CHECK|NOT|NULL|DEFAULT|COLLATE|REFERENCES|DEFERRABLE|GENERATED|AS)$/;

/** Reads a statement that SQLite has accepted. Any other text gives some definition, and no error. */
export function tableDefinitionOf(sql: string): TableDefinition {
  const tokens = tokensOf(sql);
  const body = tokens.findIndex(({ inner }) => inner !== undefined);
  const options = tokens.slice(body + 1).map(({ word }) => word);
  const items = itemsOf(tokens[body]?.inner ?? []);
  const isConstraint = (item: Token[]): boolean => tableConstraint.test(item[0]?.word ?? '');
  const declared = items.filter((item) => !isConstraint(item)).map(declaredColumn);
  const stored = declared.filter(({ constraints }) => {
    const generation = behind(constraints, 'AS');
    return generation.length === 0 || generation[1]?.word === 'STORED';
  });
  const terms = keyTerms(stored, items.filter(isConstraint).flat());
  const key = [...new Set(terms.map(({ column }) => column))];
  const order = options.includes('WITHOUT') ? withoutRepetitions(terms) : undefined;
  const leading = order?.map(({ column }) => column) ?? [];
  const fields = [...leading, ...[...stored.keys()].filter((index) => !leading.includes(index))];
  const columns = stored.map(({ name, type, constraints }, index): Column => {
    const isAny = options.includes('STRICT') && isType(type, 'any');
    const affinity = isAny ? 'blob' : affinityOf(type);
    // In a foreign key, SET DEFAULT is an action.
    const own = constraints.filter((_, at) => constraints[at - 1]?.word !== 'SET');
    const value = defaultValue(behind(own, 'DEFAULT'), affinity);
    return { name, affinity, defaultValue: value, field: fields.indexOf(index) };
  });
  const only = order === undefined && terms.length === 1 ? key[0] : undefined;
  const taken = declared.map(({ name }) => foldedName(name));
  return {
    columns,
    columnNames: columns.map(({ name }) => name),
    key,
    keyNames: key.map((index) => columns[index]?.name ?? ''),
    rowidColumn: only !== undefined && isRowid(stored[only]) ? columns[only] : undefined,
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

function declaredColumn([name, ...rest]: readonly Token[]): DeclaredColumn {
  const found = rest.findIndex(({ word }) => columnConstraint.test(word));
  const typeEnd = found < 0 ? rest.length : found;
  return { name: name?.text ?? '', type: rest.slice(0, typeEnd), constraints: rest.slice(typeEnd) };
}

function keyTerms(columns: readonly DeclaredColumn[], constraints: readonly Token[]): KeyTerm[] {
  const term = (column: number, tokens: readonly Token[], direction?: Token): KeyTerm => {
    const [collation] = behind([...(columns[column]?.constraints ?? []), ...tokens], 'COLLATE');
    const isDescending = direction?.word === 'DESC';
    return { column, collation: foldedName(collation?.text ?? 'binary'), isDescending };
  };
  for (const [index, column] of columns.entries()) {
    const [keyword, direction] = behind(column.constraints, 'PRIMARY');
    if (keyword !== undefined) return [term(index, [], direction)];
  }
  const list = behind(constraints, 'PRIMARY')[1]?.inner;
  const terms = (list === undefined ? [] : itemsOf(list)).map((item) => {
    const [first, ...rest] = withoutParentheses(item);
    const wanted = foldedName(first?.text ?? '');
    const column = columns.findIndex(({ name }) => foldedName(name) === wanted);
    return term(column, rest, rest.at(-1));
  });
  return terms.filter(({ column }) => column >= 0);
}

function withoutParentheses(tokens: readonly Token[]): Token[] {
  return tokens.flatMap((token) => (token.inner ? withoutParentheses(token.inner) : [token]));
}

/** A column that the key names twice is stored twice only with another collation. */
function withoutRepetitions(terms: readonly KeyTerm[]): KeyTerm[] {
  return terms.filter(
    (term, at) =>
      at ===
      terms.findIndex((one) => one.column === term.column && one.collation === term.collation),
  );
}

/** For the only column of a key. DESC in the column's own constraint makes an ordinary key: https://www.sqlite.org/lang_createtable.html#rowid */
function isRowid(column: DeclaredColumn | undefined): boolean {
  if (column === undefined || !isType(column.type, 'integer')) return false;
  return behind(column.constraints, 'PRIMARY')[1]?.word !== 'DESC';
}

function isType(type: readonly Token[], name: string): boolean {
  return type.length === 1 && foldedName(type[0]?.text ?? '') === name;
}
