import type { SchemaChange, Scope } from './change.ts';
import { type Evidence, type KeptTable, keptTables } from './kept-tables.ts';
import type { Wait } from './pages.ts';
import type { SchemaEntry } from './schema.ts';
import { columnChangesOf, type TablePair, unalteredPair } from './table-pair.ts';
import { mentions } from './table-text.ts';
import { foldedName, tokensOf } from './tokens.ts';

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

/** The plan that fills an empty database. */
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

/** The plan between two versions. It includes the fallbacks for copies that have only some of the tables: see `Scope`. */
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
  // No drop is reported for a table of SQLite, so its rows are deleted.
  for (const entry of gone) {
    if (entry.isInternal && entry.hasRows) pairs.push(unalteredPair(entry, entry.root, 0));
  }
  return ordered(changes, pairs);
}

function isOrdinary({ hasRows, isInternal, shadowOf }: SchemaEntry): boolean {
  return hasRows && !isInternal && shadowOf === undefined;
}

/** The old entry for each new one that a copy neither drops nor creates. */
function keptEntries(
  before: readonly SchemaEntry[],
  after: readonly SchemaEntry[],
  tables: readonly KeptTable[],
): Map<SchemaEntry, SchemaEntry> {
  const previous = new Map(tables.map((table) => [table.after, table.before]));
  const idOf = ({ name, shadowOf, sql, type }: SchemaEntry): string =>
    JSON.stringify([type, name, shadowOf, sql]);
  const oldEntries = new Map(before.map((entry) => [idOf(entry), entry]));
  /** The renamed columns of each table or view that stays under its name. */
  const owners = new Map<string, readonly string[]>();
  for (const {
    after: { name },
    alteration,
    before: old,
  } of tables) {
    const renamed = alteration?.renamedColumns.map(({ oldName }) => oldName) ?? [];
    if (old.name === name) owners.set(foldedName(name), renamed);
  }
  // SQLite refuses these alterations while any view or trigger refers to something that is missing, as it may be in a copy.
  const checksSchema = tables.some(
    ({ alteration, needs }) =>
      needs.length > 0 ||
      (alteration && alteration.renamedColumns.length + alteration.droppedColumns.length > 0),
  );
  for (const entry of inOrder(after.filter((one) => !isOrdinary(one)))) {
    const { name, shadowOf, sql, table, type } = entry;
    const old = oldEntries.get(idOf(entry));
    if (old === undefined || (checksSchema && (type === 'view' || type === 'trigger'))) continue;
    // A dropped table or view takes along its indexes, triggers and shadow tables, even if the new one has the same.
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
  // A virtual table cannot be dropped once its shadow tables are gone, so those come last here, too.
  const drops = all('drop')
    .reverse()
    .sort((a, b) => Number('shadowOf' in a) - Number('shadowOf' in b));
  return {
    beforeRows: [...drops, ...all('alter'), ...creates.filter(({ type }) => type === 'table')],
    pairs,
    afterRows: creates.filter(({ type }) => type !== 'table'),
  };
}

/** Shadow tables follow the virtual tables, which VACUUM moves to the end of the schema. */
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
  // In SQLite, creating the virtual table has already created its shadow tables.
  return { ...change, shadowOf, sql: sql.replace(/^CREATE TABLE /, '$&IF NOT EXISTS ') };
}
