import { foldedName } from '../base/sql-names.ts';
import type { RowChange, SchemaChange } from '../changes/diff/change.ts';
import { ChangeFinder, contentOf } from '../changes/diff/change-finder.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { itemsOf, type Versions } from './page-journal.ts';
import { RecreatedRows } from './recreated-rows.ts';
import { fullTextOf } from './table-shape.ts';
import { cookieOf, has, schemaOf, VersionDiff } from './version-diff.ts';

/** The number of rows of one table that were inserted, updated and deleted. */
export type RowCounts = Record<RowChange['op'], number>;

/** A commit's schema changes and row counts. */
export interface CommitSummary {
  readonly schema: readonly SchemaChange[];
  readonly tables: ReadonlyMap<string, RowCounts>;
  readonly rows: number;
}

/** Returns a filter that accepts these tables, in any case, or all tables if there are none. */
export function tableFilter(names: readonly string[] = []): (table: string) => boolean {
  const folded = names.map(foldedName);
  return (table) => folded.length === 0 || folded.includes(foldedName(table));
}

/**
 * Yields a commit's changes as a user thinks of them. A dropped table's rows count as deleted, and
 * SQLite's own bookkeeping is left out, as are the new rowids after a VACUUM. A full-text table
 * is reported instead of the shadow table that holds its text.
 * @param onIndex called for each change to the other shadow tables of a virtual table
 */
function* visibleChanges(
  finder: ChangeFinder,
  queries: SchemaQueries,
  versions: Versions,
  onIndex: (table: string) => void = () => {},
): Generator<RowChange | SchemaChange> {
  const { after, before } = versions;
  const hidden = ['sqlite_sequence', ...renumberedTables(versions, queries)];
  const dropped = new Set<string>();
  const recreated = new RecreatedRows(versions, () => schemaOf(before, queries), false);
  function* visible(change: RowChange): Generator<RowChange> {
    const owner = change.scope?.tables[1];
    if (owner === undefined) {
      if (!hidden.includes(change.table)) yield change;
    } else if (change.table === `${owner}_content`) yield { ...change, table: owner };
    else onIndex(owner);
  }
  for (const change of itemsOf(
    finder.between(before, after, recreated.pages, undefined, recreated.of),
  )) {
    if ('key' in change) yield* visible(change);
    else if ('type' in change && change.shadowOf === undefined) {
      if (change.op === 'drop' && change.type === 'table') dropped.add(change.name);
      yield change;
    }
  }
  if (dropped.size === 0) return;
  for (const row of itemsOf(contentOf(before, queries, (table) => dropped.has(table)))) {
    if ('key' in row) yield* visible({ ...row, op: 'delete', old: row.new, new: undefined });
  }
}

function renumberedTables(versions: Versions, queries: SchemaQueries): string[] {
  if (cookieOf(versions.before) === cookieOf(versions.after)) return [];
  const diff = new VersionDiff(versions, queries);
  return diff.after
    .filter((table) => table.hasRows && has(diff.before, table) && diff.isRenumbered(table))
    .map(({ name }) => name);
}

/**
 * Yields the visible changes, with the declared column names of full-text tables.
 * @param finder is faster if it has seen the previous commit
 */
export function* shownChanges(
  queries: SchemaQueries,
  versions: Versions,
  finder = new ChangeFinder(queries),
): Generator<RowChange | SchemaChange> {
  let declared: ReturnType<typeof fullTextColumns> | undefined;
  for (const change of visibleChanges(finder, queries, versions)) {
    if ('key' in change && change.scope) {
      declared ??= fullTextColumns(queries, versions);
      yield { ...change, ...declared.get(change.table) };
    } else yield change;
  }
}

function fullTextColumns(
  queries: SchemaQueries,
  versions: Versions,
): Map<string, Pick<RowChange, 'columns' | 'keyColumns'>> {
  const declared = new Map<string, Pick<RowChange, 'columns' | 'keyColumns'>>();
  for (const pages of [versions.before, versions.after]) {
    for (const entry of schemaOf(pages, queries)) {
      const names = fullTextOf(entry)?.shape.columns.map(({ name }) => name);
      if (names) declared.set(entry.name, { columns: ['rowid', ...names], keyColumns: ['rowid'] });
    }
  }
  return declared;
}

/** Counts a commit's changes to the wanted tables. */
export function summarize(
  finder: ChangeFinder,
  queries: SchemaQueries,
  versions: Versions,
  isWanted: (table: string) => boolean,
): CommitSummary {
  const schema: SchemaChange[] = [];
  const tables = new Map<string, RowCounts>();
  const indexes = new Set<string>();
  let rows = 0;
  for (const change of visibleChanges(finder, queries, versions, (table) => indexes.add(table))) {
    if ('type' in change) {
      if (isWanted(change.table) || isWanted(change.oldName ?? change.table)) schema.push(change);
    } else if (isWanted(change.table)) {
      const counts = tables.get(change.table) ?? noRows();
      counts[change.op]++;
      tables.set(change.table, counts);
      rows++;
    }
  }
  // A commit that changed nothing but a virtual table's index must not go unnoticed.
  if (rows + schema.length === 0) {
    for (const table of indexes) if (isWanted(table)) tables.set(table, noRows());
  }
  return { schema, tables, rows };
}

/** Returns counters that start at zero. */
export function noRows(): RowCounts {
  return { insert: 0, update: 0, delete: 0 };
}
