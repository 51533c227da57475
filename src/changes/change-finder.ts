import { type Change, type Scope, sizeOfRow } from './change.ts';
import { DatabaseFile } from './database-file.ts';
import { PageParents } from './page-parents.ts';
import type { Pages, Wait } from './pages.ts';
import { type Comparison, rowChanges } from './row-changes.ts';
import { readSchema, type SchemaEntry, schemaTable } from './schema.ts';
import { planCreation, planSchemaChanges, type SchemaPlan } from './schema-changes.ts';
import type { StoredKeyOf } from './table-definition.ts';
import { type TablePair, unalteredPair } from './table-pair.ts';

/** The state that `ChangeFinder` keeps for one version. */
interface Known {
  readonly version: number;
  readonly schema: Schema;
  readonly marks: PageParents;
}

interface Schema {
  readonly entries: readonly SchemaEntry[];
  /** For each root of a table with rows the index of its entry. -1 for the schema itself. */
  readonly roots: ReadonlyMap<number, number>;
}

/**
 * Finds the changes between versions of one database from their pages alone, whoever has written them. When each call goes on from the version at
 * which the last one has ended, its work depends only on the changed pages. Any other call first reads the interior pages of the tables.
 */
export class ChangeFinder {
  readonly #storedKeyOf: StoredKeyOf;
  #known: Known | undefined;

  constructor(storedKeyOf: StoredKeyOf) {
    this.#storedKeyOf = storedKeyOf;
  }

  /**
   * The net changes, in an order in which a copy can apply them: see `SchemaPlan`.
   * @param changed at least the pages of `after` that are not the same in `before`
   * @param maxFallbackBytes about how many bytes of rows the fallbacks may have together: see `Scope`. Without it there are no fallbacks
   * @throws DamagedDatabaseError
   */
  *between(
    before: Pages,
    after: Pages,
    changed: Iterable<number>,
    maxFallbackBytes?: number,
  ): Generator<Change | Wait, void> {
    const last = this.#known;
    // The parents fit neither version until the generator has ended.
    this.#known = undefined;
    const oldFile = yield* DatabaseFile.open(before);
    const newFile = yield* DatabaseFile.open(after);
    const known =
      last?.version === before.version
        ? last
        : yield* learn(oldFile, before.version, this.#storedKeyOf);
    const { marks } = known;
    let { schema } = known;
    const marked = yield* marks.mark(oldFile, newFile, changed, schema.roots);
    const versions = { before: oldFile, after: newFile, marks };
    const { root } = schemaTable;
    const haveRowsChanged = (pair: TablePair) => hasChanges(versions, pair);
    // The schema cookie would miss what is written with `PRAGMA writable_schema`.
    if (marks.isMarked(root) && (yield* haveRowsChanged(unalteredPair(schemaTable, root, root)))) {
      schema = yield* schemaOf(newFile, this.#storedKeyOf, schema.entries);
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
 * The changes that make this version out of an empty database.
 * @param isWanted says which tables are read
 * @throws DamagedDatabaseError
 */
export function* contentOf(
  pages: Pages,
  storedKeyOf: StoredKeyOf,
  isWanted: (table: string) => boolean = () => true,
): Generator<Change | Wait, void> {
  const file = yield* DatabaseFile.open(pages);
  const entries = (yield* readSchema(file, storedKeyOf)).filter(({ scope, table }) =>
    (scope?.tables ?? [table]).some(isWanted),
  );
  yield* follow(yield* planCreation(entries), { before: file, after: file, marks: undefined });
}

/** The names of the tables and views. @throws DamagedDatabaseError */
export function* tableNamesOf(pages: Pages): Generator<Wait, string[]> {
  const entries = yield* readSchema(yield* DatabaseFile.open(pages), () => undefined);
  return entries.map(({ table }) => table);
}

function* learn(
  file: DatabaseFile,
  version: number,
  storedKeyOf: StoredKeyOf,
): Generator<Wait, Known> {
  const schema = yield* schemaOf(file, storedKeyOf, []);
  return { version, schema, marks: yield* PageParents.of(file, schema.roots.keys()) };
}

function* schemaOf(
  file: DatabaseFile,
  storedKeyOf: StoredKeyOf,
  earlier: readonly SchemaEntry[],
): Generator<Wait, Schema> {
  const entries = yield* readSchema(file, storedKeyOf);
  const byName = new Map(earlier.map((entry) => [entry.name, entry]));
  for (const entry of entries) entry.reuseDefinition(byName.get(entry.name));
  const roots = new Map([[schemaTable.root, -1]]);
  for (const [index, { hasRows, root }] of entries.entries()) if (hasRows) roots.set(root, index);
  return { entries, roots };
}

function* hasChanges(versions: Comparison, pair: TablePair): Generator<Wait, boolean> {
  let hasChanged = false;
  // The comparison runs to its end, because it also notes the parents of the pages.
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
