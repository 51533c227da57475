import { isSameValue, type SchemaChange, type SqlValue } from './change.ts';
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
}

/** The pair of a table whose definition stays. */
export function unalteredPair(table: SchemaEntry, oldRoot: number, newRoot: number): TablePair {
  const { name, definition } = table;
  return {
    name,
    oldRoot,
    newRoot,
    oldDefinition: definition,
    definition,
    sources: undefined,
    hasSameLayout: true,
  };
}

/**
 * The pages do not say which statements have altered a table, so the columns are matched by their names and places. A wrong guess costs only
 * changes of rows, because these are found under the same guess. Undefined: the key has changed, so rows cannot be matched.
 */
export function alteredPair(before: SchemaEntry, after: SchemaEntry): TablePair | undefined {
  const [old, now] = [before.definition, after.definition];
  const sources = now.columns.map(({ name, affinity }, index) => {
    const named = old.columnNames.indexOf(name);
    const inPlace = old.columns[index];
    if (named >= 0 || before.root !== after.root || inPlace?.affinity !== affinity) return named;
    return now.columnNames.includes(inPlace.name) ? -1 : index;
  });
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
