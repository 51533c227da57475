import { foldedName, itemsOf, type Token, tokensAfter, tokensOf } from '../base/sql-tokens.ts';
import { TableText } from '../base/table-text.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';

/** What SQL needs to know to address and to write the rows of a table. */
export interface TableShape {
  readonly name: string;
  /** The columns that an INSERT can set, each with its position in a `RowChange`. */
  readonly columns: readonly { readonly name: string; readonly at: number; isKey: boolean }[];
  /** The columns that locate a row: the rowid, or the primary key of a WITHOUT ROWID table. */
  readonly locator: readonly { readonly name: string; readonly collation?: string | undefined }[];
  readonly hasRowids: boolean;
  /** Whether the rowid is not among `columns`. */
  readonly hasHiddenRowid: boolean;
  /** Whether the table declares no key, so that VACUUM may renumber its rows. */
  readonly isKeyless: boolean;
}

/** Returns the shape of an ordinary table. */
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
    hasRowids: order === undefined,
    hasHiddenRowid: order === undefined && rowidColumn === undefined,
    isKeyless: key.length === 0,
  };
}

/** The declaration of an FTS5 table. */
export interface FullTextTable {
  /** Its positions refer to the rows of the shadow table `NAME_content`. */
  readonly shape: TableShape;
  /** The table that holds the text. Empty if none does, and undefined if this table does. */
  readonly content: string | undefined;
  /** The columns that the index is built from, including the one that supplies the rowid. */
  readonly sources: readonly string[];
}

/** Returns undefined for anything but an FTS5 table. */
export function fullTextOf({ isVirtual, name, sql }: SchemaEntry): FullTextTable | undefined {
  if (!isVirtual) return undefined;
  const [module, list] = tokensAfter(tokensOf(sql), 'USING');
  if (foldedName(module?.text ?? '') !== 'fts5') return undefined;
  const items = itemsOf(list?.inner ?? []).filter(({ length }) => length > 0);
  const option = (wanted: string): string | undefined =>
    items.find(([key, sign]) => sign?.word === '=' && foldedName(key?.text ?? '') === wanted)?.[2]
      ?.text;
  const names = items.filter(([, sign]) => sign?.word !== '=').map(([first]) => first?.text ?? '');
  return {
    shape: {
      name,
      columns: names.map((column, at) => ({ name: column, at: at + 1, isKey: false })),
      locator: [{ name: 'rowid' }],
      hasRowids: true,
      hasHiddenRowid: true,
      isKeyless: false,
    },
    content: option('content'),
    sources: [...names, option('content_rowid') ?? []].flat(),
  };
}

/** A foreign key. */
export interface ForeignKey {
  readonly child: string;
  readonly from: readonly string[];
  readonly parent: string;
  /** Undefined if the parent table does not exist. */
  readonly to: readonly string[] | undefined;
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
