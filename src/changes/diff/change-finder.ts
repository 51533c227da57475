import { type Change, type Scope, sizeOfRow } from './change.ts';
import { DatabaseFile } from './database-file.ts';
import { PageParents } from './page-parents.ts';
import type { Pages, Wait } from './pages.ts';
import { type Comparison, rowChanges } from './row-changes.ts';
import { readSchema, type SchemaEntry, schemaTable } from './schema.ts';
import { planCreation, planSchemaChanges, type SchemaPlan } from './schema-changes.ts';
import { noQueries, type SchemaQueries } from './table-definition.ts';
import { type TablePair, unalteredPair } from './table-pair.ts';

/** The state that `ChangeFinder` caches for one version of a database. */
interface CachedState {
  readonly version: number;
  readonly schema: Schema;
  readonly marks: PageParents;
}

interface Schema {
  readonly entries: readonly SchemaEntry[];
  /**
   * Maps the root page of each table that stores rows to the table's position in the list of schema
   * entries. The root page of `sqlite_schema` itself maps to -1.
   */
  readonly roots: ReadonlyMap<number, number>;
}

/**
 * Computes the changes between two versions of a database from their pages alone, regardless of how
 * the pages were written. If a call starts at the version where the previous call ended, its cost
 * depends only on the number of changed pages. Otherwise it first has to read the interior pages of
 * all tables.
 */
export class ChangeFinder {
  readonly #schemaQueries: SchemaQueries;
  #known: CachedState | undefined;

  constructor(schemaQueries: SchemaQueries) {
    this.#schemaQueries = schemaQueries;
  }

  /**
   * Yields the net changes between two versions of a database, in an order in which a downstream
   * copy of the database can apply them (see `SchemaPlan`).
   * @param changed page numbers that include at least every page of `after` that differs from
   * `before`
   * @param maxFallbackBytes the approximate limit on the size of fallbacks. A fallback resends a
   * whole table for the benefit of downstream copies that cannot apply a rename (see `Scope`). If
   * this is omitted, no fallbacks are generated
   * @param recreatedIn see `Comparison`
   * @throws DamagedDatabaseError
   */
  *between(
    before: Pages,
    after: Pages,
    changed: Iterable<number>,
    maxFallbackBytes?: number,
    recreatedIn?: Comparison['recreatedIn'],
  ): Generator<Change | Wait, void> {
    const last = this.#known;
    // Invalidate the cache. The comparison updates the map of parent pages as it goes, so the map
    // matches neither version until this generator completes.
    this.#known = undefined;
    const oldFile = yield* DatabaseFile.open(before);
    const newFile = yield* DatabaseFile.open(after);
    const known =
      last?.version === before.version
        ? last
        : yield* buildCachedState(oldFile, before.version, this.#schemaQueries);
    const { marks } = known;
    let { schema } = known;
    const marked = yield* marks.mark(oldFile, newFile, changed, schema.roots);
    const versions = { before: oldFile, after: newFile, marks, recreatedIn };
    const { root } = schemaTable;
    const haveRowsChanged = (pair: TablePair) => hasChanges(versions, pair);
    // Detect schema changes by comparing the rows of `sqlite_schema`. Checking SQLite's schema
    // cookie (its schema version counter) would miss writes made with `PRAGMA writable_schema`.
    if (marks.isMarked(root) && (yield* haveRowsChanged(unalteredPair(schemaTable, root, root)))) {
      schema = yield* schemaOf(newFile, this.#schemaQueries, schema.entries);
      const evidence = { writtenRoots: marks.writtenRoots, haveRowsChanged };
      const plan = yield* planSchemaChanges(known.schema.entries, schema.entries, evidence);
      yield* follow(plan, versions, maxFallbackBytes);
    } else {
      const indexes = marked.map((root) => known.schema.roots.get(root) ?? -1);
      for (const index of indexes.sort((a, b) => a - b)) {
        const table = index < 0 ? undefined : schema.entries[index];
        if (table) yield* rowChanges(versions, unalteredPair(table, table.root, table.root));
      }
    }
    this.#known = { version: after.version, schema, marks };
  }
}

/**
 * Yields the changes that build this version from an empty database.
 * @param isWanted selects the tables to read
 * @throws DamagedDatabaseError
 */
export function* contentOf(
  pages: Pages,
  schemaQueries: SchemaQueries,
  isWanted: (table: string) => boolean = () => true,
): Generator<Change | Wait, void> {
  const file = yield* DatabaseFile.open(pages);
  const entries = (yield* readSchema(file, schemaQueries)).filter(({ scope, table }) =>
    (scope?.tables ?? [table]).some(isWanted),
  );
  yield* follow(yield* planCreation(entries), { before: file, after: file, marks: undefined });
}

/**
 * Returns the names of the tables and views.
 * @throws DamagedDatabaseError
 */
export function* tableNamesOf(pages: Pages): Generator<Wait, string[]> {
  const entries = yield* readSchema(yield* DatabaseFile.open(pages), noQueries);
  return entries.map(({ table }) => table);
}

function* buildCachedState(
  file: DatabaseFile,
  version: number,
  schemaQueries: SchemaQueries,
): Generator<Wait, CachedState> {
  const schema = yield* schemaOf(file, schemaQueries, []);
  return { version, schema, marks: yield* PageParents.of(file, schema.roots.keys()) };
}

function* schemaOf(
  file: DatabaseFile,
  schemaQueries: SchemaQueries,
  earlier: readonly SchemaEntry[],
): Generator<Wait, Schema> {
  const entries = yield* readSchema(file, schemaQueries);
  const byName = new Map(earlier.map((entry) => [entry.name, entry]));
  for (const entry of entries) entry.reuseDefinition(byName.get(entry.name));
  const roots = new Map([[schemaTable.root, -1]]);
  for (const [index, { hasRows, root }] of entries.entries()) if (hasRows) roots.set(root, index);
  return { entries, roots };
}

function* hasChanges(versions: Comparison, pair: TablePair): Generator<Wait, boolean> {
  let hasChanged = false;
  // Do not stop at the first change, because the comparison also has to finish updating the map of
  // parent pages.
  for (const step of rowChanges(versions, pair)) {
    if (step === undefined || step instanceof Promise) yield step;
    else hasChanged = true;
  }
  return hasChanged;
}

function* follow(
  plan: SchemaPlan,
  versions: Comparison,
  maxFallbackBytes?: number,
): Generator<Change | Wait, void> {
  const isIncluded = ({ scope }: { readonly scope?: Scope | undefined }): boolean =>
    maxFallbackBytes !== undefined || !scope?.isFallback;
  let bytesLeft = maxFallbackBytes ?? 0;
  yield* plan.beforeRows.filter(isIncluded);
  for (const pair of plan.pairs.filter(isIncluded)) {
    const { name, scope } = pair;
    if (!scope?.isFallback) {
      yield* rowChanges(versions, pair);
      continue;
    }
    for (const step of rowChanges({ ...versions, marks: undefined }, pair)) {
      const isRow = step !== undefined && !(step instanceof Promise);
      if (isRow) bytesLeft -= sizeOfRow(step.key) + sizeOfRow(step.new);
      if (isRow && bytesLeft < 0) {
        yield { op: 'omitted', table: name, scope };
        break;
      }
      yield step;
    }
  }
  yield* plan.afterRows.filter(isIncluded);
}
