import type { Change } from './change.ts';
import { DatabaseFile } from './database-file.ts';
import { PageParents } from './page-parents.ts';
import type { Pages, Wait } from './pages.ts';
import { type Comparison, rowChanges } from './row-changes.ts';
import { readSchema, type SchemaEntry, schemaTable } from './schema.ts';
import { planSchemaChanges, type SchemaPlan } from './schema-changes.ts';
import { unalteredPair } from './table-pair.ts';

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
  #known: Known | undefined;

  /**
   * The net changes, in an order in which a copy can apply them: see `SchemaPlan`.
   * @param changed at least the pages of `after` that are not the same in `before`
   * @throws DamagedDatabaseError
   */
  *between(before: Pages, after: Pages, changed: Iterable<number>): Generator<Change | Wait, void> {
    const last = this.#known;
    // The parents fit neither version until the generator has ended.
    this.#known = undefined;
    const oldFile = yield* DatabaseFile.open(before);
    const newFile = yield* DatabaseFile.open(after);
    const known = last?.version === before.version ? last : yield* learn(oldFile, before.version);
    const { marks } = known;
    let { schema } = known;
    const marked = yield* marks.mark(oldFile, newFile, changed, schema.roots);
    const versions = { before: oldFile, after: newFile, marks };
    if (marks.isMarked(schemaTable.root) && (yield* hasSchemaChanged(versions))) {
      schema = yield* schemaOf(newFile);
      yield* follow(planSchemaChanges(known.schema.entries, schema.entries), versions);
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
  isWanted: (table: string) => boolean = () => true,
): Generator<Change | Wait, void> {
  const file = yield* DatabaseFile.open(pages);
  const entries = (yield* readSchema(file)).filter(({ table }) => isWanted(table));
  yield* follow(planSchemaChanges([], entries), { before: file, after: file, marks: undefined });
}

function* learn(file: DatabaseFile, version: number): Generator<Wait, Known> {
  const schema = yield* schemaOf(file);
  return { version, schema, marks: yield* PageParents.of(file, schema.roots.keys()) };
}

function* schemaOf(file: DatabaseFile): Generator<Wait, Schema> {
  const entries = yield* readSchema(file);
  const roots = new Map([[schemaTable.root, -1]]);
  for (const [index, { hasRows, root }] of entries.entries()) if (hasRows) roots.set(root, index);
  return { entries, roots };
}

/** The schema cookie would miss what is written with `PRAGMA writable_schema`. */
function* hasSchemaChanged(versions: Comparison): Generator<Wait, boolean> {
  const { root } = schemaTable;
  let hasChanged = false;
  // The comparison runs to its end, because it also notes the parents of the schema's pages.
  for (const step of rowChanges(versions, unalteredPair(schemaTable, root, root))) {
    if (step === undefined || step instanceof Promise) yield step;
    else hasChanged = true;
  }
  return hasChanged;
}

function* follow(plan: SchemaPlan, versions: Comparison): Generator<Change | Wait, void> {
  yield* plan.beforeRows;
  for (const pair of plan.pairs) yield* rowChanges(versions, pair);
  yield* plan.afterRows;
}
