import type { SchemaChange } from './change.ts';
import type { SchemaEntry } from './schema.ts';
import { alteredPair, columnChangesOf, type TablePair, unalteredPair } from './table-pair.ts';
import { foldedName } from './tokens.ts';

/** The way from one schema to another, in an order in which a copy can follow it. */
export interface SchemaPlan {
  /** Drops, altered tables and new tables. */
  readonly beforeRows: readonly SchemaChange[];
  /** The tables whose rows are to be compared. */
  readonly pairs: readonly TablePair[];
  /** New indexes, views and triggers: the old rows may not fit a new unique index. */
  readonly afterRows: readonly SchemaChange[];
}

/** Each may depend on those before it. */
const types = ['table', 'index', 'view', 'trigger'] as const;

export function planSchemaChanges(
  before: readonly SchemaEntry[],
  after: readonly SchemaEntry[],
): SchemaPlan {
  const oldEntries = new Map(before.map((entry) => [idOf(entry), entry]));
  const newIds = new Set(after.map(idOf));
  const gone = before.filter((entry) => !newIds.has(idOf(entry)));
  /** The entries of both versions that are neither dropped nor created. */
  const kept = new Set<SchemaEntry>();
  const alters: SchemaChange[] = [];
  const pairs: TablePair[] = [];
  for (const entry of after) {
    const old = oldEntries.get(idOf(entry)) ?? gone.find((one) => wasRenamed(one, entry));
    if (old?.sql === entry.sql) {
      kept.add(old).add(entry);
      if (entry.hasRows) pairs.push(unalteredPair(entry, old.root, entry.root));
    } else if (entry.hasRows) {
      const pair = old?.hasRows ? alteredPair(old, entry) : undefined;
      pairs.push(pair ?? unalteredPair(entry, 0, entry.root));
      if (old === undefined || pair === undefined) continue;
      kept.add(old).add(entry);
      const renaming = old.name === entry.name ? {} : { oldName: old.name };
      alters.push({ ...changeOf('alter', entry), ...renaming, ...columnChangesOf(pair) });
    }
  }
  // No drop is reported for a table of SQLite, so its rows are deleted.
  for (const entry of gone) {
    if (entry.isInternal && entry.hasRows) pairs.push(unalteredPair(entry, entry.root, 0));
  }
  // A dropped table or view takes its indexes and triggers along, even if the new one has the same.
  const droppedOwners = new Set(
    before
      .filter((entry) => !kept.has(entry) && (entry.type === 'table' || entry.type === 'view'))
      .map(({ name }) => foldedName(name)),
  );
  const isReported = (entry: SchemaEntry): boolean =>
    !entry.isInternal &&
    (!kept.has(entry) || (entry.type !== 'table' && droppedOwners.has(foldedName(entry.table))));
  const drops = inOrder(before.filter(isReported)).map((entry) => changeOf('drop', entry));
  const creates = inOrder(after.filter(isReported)).map((entry) => changeOf('create', entry));
  return {
    beforeRows: [...drops.reverse(), ...alters, ...creates.filter(({ type }) => type === 'table')],
    pairs,
    afterRows: creates.filter(({ type }) => type !== 'table'),
  };
}

function idOf({ type, name }: SchemaEntry): string {
  return `${type} ${name}`;
}

/** A new table can get the root of a dropped one, so the columns must fit, too. */
function wasRenamed(old: SchemaEntry, entry: SchemaEntry): boolean {
  if (old.root !== entry.root || !old.hasRows || !entry.hasRows) return false;
  if (old.isInternal || entry.isInternal) return false;
  const names = entry.definition.columnNames;
  return old.definition.columnNames.every((name, index) => name === names[index]);
}

function inOrder(entries: readonly SchemaEntry[]): SchemaEntry[] {
  return entries.toSorted((a, b) => types.indexOf(a.type) - types.indexOf(b.type));
}

function changeOf(op: SchemaChange['op'], { type, name, table, sql }: SchemaEntry): SchemaChange {
  return { op, type, name, table, sql };
}
