import { foldedName, quotedName } from '../base/sql-names.ts';
import { itemsOf, type Token, tokensAfter, tokensOf } from '../base/sql-tokens.ts';
import { mentions, TableText } from '../base/table-text.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { tableIn } from './version-diff.ts';

/** The columns by which SQL locates and writes the rows of a table. */
export interface TableShape {
  readonly name: string;
  /** The columns that an INSERT can set, each with its position in a `RowChange`. */
  readonly columns: readonly { readonly name: string; readonly at: number; isKey: boolean }[];
  /** The columns that locate a row: its primary key if `isLocatedByKey`, and otherwise its rowid. */
  readonly locator: readonly { readonly name: string; readonly collation?: string | undefined }[];
  readonly isLocatedByKey: boolean;
  /** The name of the rowid, if the table has one that is not among `columns`. */
  readonly hiddenRowid: string | undefined;
  /** Whether the table declares no key, so that VACUUM may renumber its rows. */
  readonly isKeyless: boolean;
}

/** Returns the shape of an ordinary table, whose rows are located as in its b-tree. */
export function shapeOf({ definition, name, sql }: SchemaEntry): TableShape {
  const { columns, key, order, rowidColumn, rowidNames } = definition;
  const generated = new TableText(sql).columns
    .filter(({ tokens }) => tokens.some(({ word }) => word === 'AS'))
    .map((column) => column.name);
  return {
    name,
    columns: columns
      .map((column, at) => ({ name: column.name, at, isKey: key.includes(at) }))
      .filter((column) => !generated.includes(column.name)),
    locator:
      order === undefined
        ? [{ name: rowidColumn?.name ?? rowidNames[0] ?? 'rowid' }]
        : key.map((at) => ({
            name: columns[at]?.name ?? '',
            collation: order[columns[at]?.field ?? 0]?.collation,
          })),
    isLocatedByKey: order !== undefined,
    hiddenRowid: order === undefined && rowidColumn === undefined ? rowidNames[0] : undefined,
    isKeyless: key.length === 0,
  };
}

/**
 * Locates rows by their declared primary key instead of their hidden rowid, so that a restored row
 * can take a new rowid if its own is in use. Returns `shape` itself if the rowid may matter to the
 * schema: a virtual table names the table, or a view or trigger names both it and a rowid.
 */
export function locatedByKey(
  shape: TableShape,
  { definition: { keyNames }, name, sql }: SchemaEntry,
  schema: readonly SchemaEntry[],
  queries: SchemaQueries,
): TableShape {
  if (shape.hiddenRowid === undefined || shape.isKeyless) return shape;
  const usesRowid = (entry: SchemaEntry): boolean => {
    if (entry.hasRows) return false;
    const tokens = tokensOf(entry.sql);
    return (
      mentions(tokens, [name]) && (entry.isVirtual || mentions(tokens, ['rowid', '_rowid_', 'oid']))
    );
  };
  if (schema.some(usesRowid)) return shape;
  // The key's collations can differ from those of its columns, and are the same without rowids.
  const separator = new TableText(sql).isStrict ? ',' : '';
  const fields = queries.storedKeyOf(name, `${sql}\n${separator} WITHOUT ROWID`);
  if (fields?.length !== keyNames.length) return shape;
  const locator = keyNames.map((key, at) => ({ name: key, collation: fields[at]?.collation }));
  return { ...shape, locator, isLocatedByKey: true };
}

/** Returns whether a UNIQUE constraint or index of a table may depend on one of these columns. */
export function mayBeUnique(
  names: readonly string[],
  table: SchemaEntry,
  schema: readonly SchemaEntry[],
): boolean {
  const { columns, constraints } = new TableText(table.sql);
  const hasWord = (tokens: readonly Token[], wanted: string): boolean =>
    tokens.some(({ word }) => word === wanted);
  const generated = columns.filter(({ tokens }) => hasWord(tokens, 'AS')).map(({ name }) => name);
  const indexes = schema
    .filter((entry) => entry.type === 'index' && foldedName(entry.table) === foldedName(table.name))
    .map(({ sql }) => tokensOf(sql));
  return [constraints, ...columns.map(({ tokens }) => tokens), ...indexes].some(
    (tokens) => hasWord(tokens, 'UNIQUE') && mentions(tokens, [...names, ...generated]),
  );
}

/** The declaration of an FTS5 table. */
export interface FullTextTable {
  /** The shape's positions refer to the rows of the shadow table `NAME_content`. */
  readonly shape: TableShape;
  /** The table that holds the text. Empty if none does, and undefined if this table does. */
  readonly content: string | undefined;
  /** The column of the content that supplies the rowid. */
  readonly idColumn: string;
}

/** Returns the case-folded module of a virtual table and its arguments. Other objects have neither. */
export function declarationOf({ isVirtual, sql }: SchemaEntry): {
  module: string;
  items: Token[][];
} {
  const [module, list] = isVirtual ? tokensAfter(tokensOf(sql), 'USING') : [];
  const items = itemsOf(list?.inner ?? []).filter(({ length }) => length > 0);
  return { module: foldedName(module?.text ?? ''), items };
}

/** Returns whether this is a table of FTS3, FTS4 or FTS5. */
export function isFullText(table: SchemaEntry): boolean {
  return /^fts\d$/.test(declarationOf(table).module);
}

/** Returns the value of a virtual table's argument `name = value`. */
export function optionOf(table: SchemaEntry, name: string): string | undefined {
  return declarationOf(table).items.find(
    ([key, sign]) => sign?.word === '=' && foldedName(key?.text ?? '') === name,
  )?.[2]?.text;
}

/** Returns undefined for anything but an FTS5 table. */
export function fullTextOf(table: SchemaEntry): FullTextTable | undefined {
  const { items, module } = declarationOf(table);
  if (module !== 'fts5') return undefined;
  const names = items.filter(([, sign]) => sign?.word !== '=').map(([first]) => first?.text ?? '');
  return {
    shape: {
      name: table.name,
      columns: names.map((column, at) => ({ name: column, at: at + 1, isKey: false })),
      locator: [{ name: 'rowid' }],
      isLocatedByKey: false,
      hiddenRowid: 'rowid',
      isKeyless: false,
    },
    content: optionOf(table, 'content'),
    idColumn: optionOf(table, 'content_rowid') ?? 'rowid',
  };
}

/** A foreign key. */
export interface ForeignKey {
  readonly child: string;
  readonly from: readonly string[];
  readonly parent: string;
  /** The parent's columns, or undefined if the parent table does not exist. */
  readonly to: readonly string[] | undefined;
}

/** Returns whether the parent has a key's columns, which SQLite checks only if it enforces the key. */
export function isWellFormed(
  { from, parent, to }: ForeignKey,
  schema: readonly SchemaEntry[],
): boolean {
  if (to?.length !== from.length) return false;
  const columns = tableIn(schema, parent)?.definition.columnNames.map(foldedName);
  return to.every((name) => columns?.includes(foldedName(name)));
}

/** Lists the foreign keys between these tables. */
export function foreignKeysOf(tables: readonly SchemaEntry[]): ForeignKey[] {
  const byName = new Map(tables.map((table) => [foldedName(table.name), table]));
  const namesIn = (group: Token | undefined): string[] | undefined =>
    group?.inner && itemsOf(group.inner).map(([first]) => first?.text ?? '');
  return tables.flatMap(({ name: child, sql }) => {
    const { columns, constraints } = new TableText(sql);
    return [...columns, { name: undefined, tokens: constraints }].flatMap(({ name, tokens }) =>
      tokens.flatMap(({ word }, at): ForeignKey[] => {
        if (word !== 'REFERENCES') return [];
        const from = name === undefined ? (namesIn(tokens[at - 1]) ?? []) : [name];
        const parent = tokens[at + 1]?.text ?? '';
        const table = byName.get(foldedName(parent));
        const to = table && (namesIn(tokens[at + 2]) ?? table.definition.keyNames);
        return [{ child, from, parent, to }];
      }),
    );
  });
}

/**
 * The condition that these values refer to a parent row `p`. As in SQLite's own check, the parent's
 * affinity and collation apply.
 */
export function hasParent(
  { parent, to }: ForeignKey,
  values: readonly string[],
  ...more: string[]
): string {
  if (to === undefined) return '0';
  const matches = [...to.map((name, at) => `p.${quotedName(name)} = +${values[at]}`), ...more];
  return `EXISTS (SELECT 1 FROM main.${quotedName(parent)} p WHERE ${matches.join(' AND ')})`;
}
