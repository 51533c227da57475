import { isSameValue, type SchemaChange, type Scope, type SqlValue } from './change.ts';
import type { SchemaEntry } from './schema.ts';
import { rowOf, type TableDefinition } from './table-definition.ts';

/** One table in two versions. */
export interface TablePair {
  readonly name: string;
  /** 0: the table has no rows in that version. */
  readonly oldRoot: number;
  readonly newRoot: number;
  readonly oldDefinition: TableDefinition;
  readonly definition: TableDefinition;
  /** For each new column the index of the old one, or -1 if it was added. Undefined: the definition has not changed. */
  readonly sources: readonly number[] | undefined;
  /** The same record means the same row in both versions. */
  readonly hasSameLayout: boolean;
  readonly scope: Scope | undefined;
}

/** The pair of a table whose definition stays. */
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

/** The pair of a table that ALTER TABLE has changed. Returns undefined if the key has changed, so that rows cannot be matched. */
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

/** The changes of a table's columns between two versions. */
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

/** A row of the old version, with the columns of the new one. */
export function oldRowOf(pair: TablePair, record: Buffer, rowid: bigint): SqlValue[] {
  const row = rowOf(pair.oldDefinition, record, rowid);
  const { sources } = pair;
  if (sources === undefined) return row;
  return pair.definition.columns.map(({ defaultValue }, index) => {
    const value = row[sources[index] ?? -1];
    return value === undefined ? defaultValue : value;
  });
}

/** All that decides which row a key means, as a text. */
function keyOf(table: TableDefinition, oldIndexOf: (index: number) => number | undefined): string {
  return JSON.stringify([
    table.key.map((index) => [oldIndexOf(index), table.columns[index]?.affinity]),
    table.order?.map(({ collation, isDescending }) => [collation, isDescending]),
    table.rowidColumn === undefined,
  ]);
}
