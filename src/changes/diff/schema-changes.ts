import { foldedName } from '../../base/sql-names.ts';
import { tokensOf } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import type { SchemaChange, Scope } from './change.ts';
import { type Evidence, type KeptTable, keptTables } from './kept-tables.ts';
import type { Wait } from './pages.ts';
import type { SchemaEntry } from './schema.ts';
import { columnChangesOf, type TablePair, unalteredPair } from './table-pair.ts';

/**
 * The steps that migrate one schema to another, in an order in which a downstream copy of the
 * database can apply them.
 */
export interface SchemaPlan {
  /** The changes to apply before the row changes: drops, table alterations and new tables. */
  readonly beforeRows: readonly SchemaChange[];
  /** The tables whose rows must be compared. */
  readonly pairs: readonly TablePair[];
  /**
   * New indexes, views and triggers. They come last because the old rows might violate a new unique
   * index.
   */
  readonly afterRows: readonly SchemaChange[];
}

/** The object types in dependency order. */
const types = ['table', 'index', 'view', 'trigger'] as const;

/** Plans the creation of these objects in an empty database. */
export function* planCreation(entries: readonly SchemaEntry[]): Generator<Wait, SchemaPlan> {
  const creates = entries
    .filter(({ isInternal }) => !isInternal)
    .map((one) => changeOf('create', one));
  const pairs: TablePair[] = [];
  for (const table of entries.filter(({ hasRows }) => hasRows)) {
    pairs.push(unalteredPair(table, 0, table.root));
    yield;
  }
  return ordered(creates, pairs);
}

/**
 * Plans the schema migration between two versions of a database. The plan includes fallbacks, which
 * recreate a table in downstream copies that lack the other tables needed to alter it (see
 * `Scope`).
 */
export function* planSchemaChanges(
  before: readonly SchemaEntry[],
  after: readonly SchemaEntry[],
  evidence: Evidence,
): Generator<Wait, SchemaPlan> {
  const tables = yield* keptTables(before.filter(isOrdinary), after.filter(isOrdinary), evidence);
  const previous = keptEntries(before, after, tables);
  const kept = new Set(previous.values());
  const keptByEntry = new Map(tables.map((table) => [table.after, table]));
  const gone = before.filter((entry) => !kept.has(entry));
  const changes = gone.filter(({ isInternal }) => !isInternal).map((one) => changeOf('drop', one));
  const pairs: TablePair[] = [];
  for (const entry of after) {
    const [old, table] = [previous.get(entry), keptByEntry.get(entry)];
    if (old === undefined && !entry.isInternal) changes.push(changeOf('create', entry));
    if (table !== undefined) {
      const plan = planForKept(table, previous);
      changes.push(...plan.changes);
      pairs.push(...plan.pairs);
    } else if (entry.hasRows) {
      pairs.push(unalteredPair(entry, old?.root ?? 0, entry.root));
      yield;
    }
  }
  // Drops of SQLite's internal tables are not reported, so delete their rows instead.
  for (const entry of gone) {
    if (entry.isInternal && entry.hasRows) pairs.push(unalteredPair(entry, entry.root, 0));
  }
  return ordered(changes, pairs);
}

function isOrdinary({ hasRows, isInternal, shadowOf }: SchemaEntry): boolean {
  return hasRows && !isInternal && shadowOf === undefined;
}

/**
 * Finds the schema objects that a downstream copy can keep rather than drop and recreate. Returns a
 * map from each object's new schema entry to its old one.
 */
function keptEntries(
  before: readonly SchemaEntry[],
  after: readonly SchemaEntry[],
  tables: readonly KeptTable[],
): Map<SchemaEntry, SchemaEntry> {
  const previous = new Map(tables.map((table) => [table.after, table.before]));
  const idOf = ({ name, shadowOf, sql, type }: SchemaEntry): string =>
    JSON.stringify([type, name, shadowOf, sql]);
  const oldEntries = new Map(before.map((entry) => [idOf(entry), entry]));
  /** The tables and views that are kept under the same name, each with its renamed columns. */
  const owners = new Map<string, readonly string[]>();
  for (const {
    after: { name },
    alteration,
    before: old,
  } of tables) {
    const renamed = alteration?.renamedColumns.map(({ oldName }) => oldName) ?? [];
    if (old.name === name) owners.set(foldedName(name), renamed);
  }
  // Renaming a table, or renaming or dropping a column, makes SQLite check the whole schema. The
  // ALTER TABLE then fails if any view or trigger refers to a missing object, which can happen in a
  // downstream copy that has only some of the tables.
  const checksSchema = tables.some(
    ({ alteration, needs }) =>
      needs.length > 0 ||
      (alteration && alteration.renamedColumns.length + alteration.droppedColumns.length > 0),
  );
  for (const entry of inOrder(after.filter((one) => !isOrdinary(one)))) {
    const { name, shadowOf, sql, table, type } = entry;
    const old = oldEntries.get(idOf(entry));
    if (old === undefined || (checksSchema && (type === 'view' || type === 'trigger'))) continue;
    // An index, trigger or shadow table can be kept only if the table or view that owns it is kept.
    // Dropping the owner drops these objects too, so they must be recreated even if their
    // definitions are unchanged.
    const owner = type === 'index' || type === 'trigger' ? table : shadowOf;
    const renamed = owner === undefined ? [] : owners.get(foldedName(owner));
    if (renamed === undefined || (renamed.length > 0 && mentions(tokensOf(sql), renamed))) continue;
    previous.set(entry, old);
    if (type === 'table' || type === 'view') owners.set(foldedName(name), []);
  }
  return previous;
}

function planForKept(
  { after, alteration, before, needs, pair }: KeptTable,
  previous: ReadonlyMap<SchemaEntry, SchemaEntry>,
): { changes: SchemaChange[]; pairs: TablePair[] } {
  if (alteration === undefined || before.sql === after.sql) return { changes: [], pairs: [pair] };
  const alter = {
    ...changeOf('alter', after),
    ...(before.name !== after.name && { oldName: before.name }),
    ...columnChangesOf(pair),
    statements: alteration.statements,
  };
  if (needs.length === 0) return { changes: [alter], pairs: [pair] };
  const scope: Scope = { tables: [after.name], needs };
  const [leaving, entering] = [before, after].map(
    ({ name }): Scope => ({ tables: [name], needs, isFallback: true }),
  );
  const indexes = [...previous.keys()].filter(
    ({ isInternal, table, type }) =>
      type === 'index' && !isInternal && foldedName(table) === foldedName(after.name),
  );
  return {
    changes: [
      { ...alter, scope },
      ...[before, ...indexes].map((entry) => changeOf('drop', entry, leaving)),
      ...[after, ...indexes].map((entry) => changeOf('create', entry, entering)),
    ],
    pairs: [
      { ...pair, scope },
      { ...unalteredPair(after, 0, after.root), scope: entering },
    ],
  };
}

function ordered(changes: readonly SchemaChange[], pairs: readonly TablePair[]): SchemaPlan {
  const all = (wanted: SchemaChange['op']) => inOrder(changes.filter(({ op }) => op === wanted));
  const creates = all('create');
  // Drop shadow tables last, because a virtual table cannot be dropped once they are gone.
  const drops = all('drop')
    .reverse()
    .sort((a, b) => Number('shadowOf' in a) - Number('shadowOf' in b));
  return {
    beforeRows: [...drops, ...all('alter'), ...creates.filter(({ type }) => type === 'table')],
    pairs,
    afterRows: creates.filter(({ type }) => type !== 'table'),
  };
}

/**
 * Sorts objects into creation order. A shadow table must be created after the virtual table that
 * owns it. The order in `sqlite_schema` does not guarantee this, because VACUUM moves virtual
 * tables to the end.
 */
function inOrder<T extends Pick<SchemaEntry, 'type'> & { readonly shadowOf?: string | undefined }>(
  items: readonly T[],
): T[] {
  const rank = ({ shadowOf, type }: T): number =>
    2 * types.indexOf(type) + Number(shadowOf !== undefined);
  return items.toSorted((a, b) => rank(a) - rank(b));
}

function changeOf(op: SchemaChange['op'], entry: SchemaEntry, scope = entry.scope): SchemaChange {
  const { name, shadowOf, sql, table, type } = entry;
  const change = { op, type, name, table, sql, ...(scope && { scope }) };
  if (shadowOf === undefined) return change;
  // Add IF NOT EXISTS, because in a downstream SQLite database CREATE VIRTUAL TABLE will already
  // have created the shadow table.
  return { ...change, shadowOf, sql: sql.replace(/^CREATE TABLE /, '$&IF NOT EXISTS ') };
}
