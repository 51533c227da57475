import { isSameValue, type SchemaChange, type Scope, type SqlValue } from './change.ts';
import type { SchemaEntry } from './schema.ts';
import { rowOf, type TableDefinition } from './table-definition.ts';

/** The old and new versions of one table. */
export interface TablePair {
  readonly name: string;
  /**
   * The table's root pages in the old and new versions of the database. A root of 0 means that the
   * table has no rows in that version.
   */
  readonly oldRoot: number;
  readonly newRoot: number;
  readonly oldDefinition: TableDefinition;
  readonly definition: TableDefinition;
  /**
   * For each column of the new version, its index in the old version, or -1 if the column was
   * added. Undefined if the table definition is unchanged.
   */
  readonly sources: readonly number[] | undefined;
  /** Whether identical records decode to identical rows in both versions. */
  readonly hasSameLayout: boolean;
  readonly scope: Scope | undefined;
}

/** Pairs the old and new versions of a table whose definition is unchanged. */
export function unalteredPair(table: SchemaEntry, oldRoot: number, newRoot: number): TablePair {
  const { name, definition, scope } = table;
  return {
    name,
    oldRoot,
    newRoot,
    oldDefinition: definition,
    definition,
    sources: undefined,
    hasSameLayout: true,
    scope,
  };
}

/**
 * Pairs the old and new versions of a table that was changed by ALTER TABLE. Returns undefined if
 * the primary key changed, because the rows cannot be matched in that case.
 */
export function alteredPair(
  before: SchemaEntry,
  after: SchemaEntry,
  renamed: readonly { readonly oldName: string; readonly name: string }[],
): TablePair | undefined {
  const [old, now] = [before.definition, after.definition];
  const oldNames = new Map(renamed.map(({ name, oldName }) => [name, oldName]));
  const oldIndexes = new Map(old.columnNames.map((name, index) => [name, index]));
  const sources = now.columnNames.map((name) => oldIndexes.get(oldNames.get(name) ?? name) ?? -1);
  if (keyOf(old, (index) => index) !== keyOf(now, (index) => sources[index])) return undefined;
  const hasSameLayout = now.columns.every((column, index) => {
    const source = old.columns[sources[index] ?? -1];
    if (source === undefined) return old.columns.every(({ field }) => field < column.field);
    const isInPlace = source.field === column.field && source.affinity === column.affinity;
    return isInPlace && isSameValue(source.defaultValue, column.defaultValue);
  });
  return {
    name: after.name,
    oldRoot: before.root,
    newRoot: after.root,
    oldDefinition: old,
    definition: now,
    sources,
    hasSameLayout,
    scope: undefined,
  };
}

/** Lists the columns that were renamed, added or dropped between the two versions. */
export function columnChangesOf({
  oldDefinition,
  definition,
  sources = [],
}: TablePair): Pick<SchemaChange, 'renamedColumns' | 'addedColumns' | 'droppedColumns'> {
  const renamed: [string, string][] = [];
  const added: [string, SqlValue][] = [];
  for (const [index, { name, defaultValue }] of definition.columns.entries()) {
    const oldName = oldDefinition.columnNames[sources[index] ?? -1];
    if (oldName === undefined) added.push([name, defaultValue]);
    else if (oldName !== name) renamed.push([oldName, name]);
  }
  const dropped = oldDefinition.columnNames.filter((_, index) => !sources.includes(index));
  return {
    ...(renamed.length > 0 && { renamedColumns: renamed }),
    ...(added.length > 0 && { addedColumns: added }),
    ...(dropped.length > 0 && { droppedColumns: dropped }),
  };
}

/** Decodes a record of the old version and maps it to the columns of the new one. */
export function oldRowOf(pair: TablePair, record: Buffer, rowid: bigint): SqlValue[] {
  const row = rowOf(pair.oldDefinition, record, rowid);
  const { sources } = pair;
  if (sources === undefined) return row;
  return pair.definition.columns.map(({ defaultValue }, index) => {
    const value = row[sources[index] ?? -1];
    return value === undefined ? defaultValue : value;
  });
}

/**
 * Serializes the parts of a table definition that determine row identity, so that the keys of two
 * versions can be compared.
 */
function keyOf(table: TableDefinition, oldIndexOf: (index: number) => number | undefined): string {
  return JSON.stringify([
    table.key.map((index) => [oldIndexOf(index), table.columns[index]?.affinity]),
    table.order?.map(({ collation, isDescending }) => [collation, isDescending]),
    table.rowidColumn === undefined,
  ]);
}
