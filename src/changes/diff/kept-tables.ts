import { foldedName } from '../../base/sql-names.ts';
import { type Alteration, alterationOf, newSpellingOf } from './alteration.ts';
import type { Wait } from './pages.ts';
import type { SchemaEntry } from './schema.ts';
import { alteredPair, type TablePair, unalteredPair } from './table-pair.ts';

/**
 * Facts gathered from a commit's pages that help to tell an altered table from one that was dropped
 * and recreated.
 */
export interface Evidence {
  /**
   * The root pages of the old version that the commit wrote to. If a new table reuses the root page
   * of a dropped table, that page is always in this set.
   */
  readonly writtenRoots: ReadonlySet<number>;
  readonly haveRowsChanged: (pair: TablePair) => Generator<Wait, boolean>;
}

/**
 * An ordinary table that a downstream copy of the database can keep, instead of dropping and
 * recreating it.
 */
export interface KeptTable {
  readonly before: SchemaEntry;
  readonly after: SchemaEntry;
  readonly pair: TablePair;
  /**
   * The ALTER TABLE statements and renames that lead from `before` to `after`. Undefined if the
   * table is unchanged and no rename can affect it.
   */
  readonly alteration: Alteration | undefined;
  /**
   * The tables that a downstream copy must subscribe to in order to apply the alteration, listed
   * under both their old and new names. Empty if the alteration involves only this table and does
   * not rename it.
   */
  readonly needs: readonly string[];
}

type Candidate = Omit<KeptTable, 'needs'>;

/**
 * Finds the tables that are unchanged or were provably altered in place. A downstream copy of the
 * database must drop and recreate all other tables.
 */
export function* keptTables(
  before: readonly SchemaEntry[],
  after: readonly SchemaEntry[],
  evidence: Evidence,
): Generator<Wait, KeptTable[]> {
  const unwritten = before.filter(({ root }) => !evidence.writtenRoots.has(root));
  const byRoot = new Map(unwritten.map((table) => [table.root, table]));
  const byName = new Map(before.map((table) => [table.name, table]));
  const renamed = new Set(
    after.flatMap(({ name, root }) => {
      const old = byRoot.get(root);
      return old === undefined || old.name === name ? [] : [foldedName(old.name)];
    }),
  );
  const candidates: Candidate[] = [];
  for (const table of after) {
    const old = byRoot.get(table.root) ?? byName.get(table.name);
    // Skip a table whose new name is the old name of another renamed table, because we cannot tell
    // in which order the renames must be applied.
    if (old === undefined || renamed.has(foldedName(table.name))) continue;
    const candidate = yield* candidateOf(old, table, evidence);
    if (candidate !== undefined) candidates.push(candidate);
  }
  if (candidates.every(({ alteration }) => alteration === undefined)) {
    return candidates.map((candidate) => ({ ...candidate, needs: [] }));
  }
  const tables = new Map<string, Candidate>();
  for (const candidate of candidates) {
    const { after: table, before: old } = candidate;
    const mayRefer = /REFERENCES/i.test(old.sql);
    const alteration = candidate.alteration ?? (mayRefer ? alterationOf(old, table) : undefined);
    tables.set(foldedName(old.name), { ...candidate, alteration });
    yield;
  }
  while (removeForeignKeyMismatches(tables)) yield;
  return Array.from(tables.values(), (table) => ({ ...table, needs: needsOf(table, tables) }));
}

function* candidateOf(
  before: SchemaEntry,
  after: SchemaEntry,
  { haveRowsChanged, writtenRoots }: Evidence,
): Generator<Wait, Candidate | undefined> {
  yield;
  if (before.sql === after.sql) {
    const pair = unalteredPair(after, before.root, after.root);
    return { before, after, pair, alteration: undefined };
  }
  const alteration = before.root === after.root ? alterationOf(before, after) : undefined;
  const pair = alteration && alteredPair(before, after, alteration.renamedColumns);
  if (alteration === undefined || pair === undefined) return undefined;
  // Judging by the schema alone, dropping the last column and adding another looks like a column
  // rename. Check the rows to tell them apart: DROP COLUMN rewrites them, whereas a rename does
  // not.
  const needsSameRows = alteration.checksRows || alteration.renamedColumns.length > 0;
  if (needsSameRows && (writtenRoots.has(before.root) || (yield* haveRowsChanged(pair)))) {
    return undefined;
  }
  return { before, after, pair, alteration };
}

/**
 * Removes two kinds of table from `tables`: those whose foreign keys changed in a way that no
 * rename of a parent explains, and renamed parents whose child tables were not updated to match.
 * Applying a rename to a downstream copy also rewrites the foreign keys of its other tables, so in
 * either case the copy's schema would end up different from the original's. Returns true if any
 * table was removed.
 * @param tables keyed by their old, case-folded names
 */
function removeForeignKeyMismatches(tables: Map<string, Candidate>): boolean {
  const { size } = tables;
  for (const [name, { alteration }] of tables) {
    for (const { isColumn, oldSpelling, parent, spelling, token } of alteration?.references ?? []) {
      const ofParent = tables.get(parent)?.alteration;
      const expected = (ofParent && newSpellingOf(token, isColumn, ofParent)) ?? oldSpelling;
      if (spelling !== expected) tables.delete(spelling === oldSpelling ? parent : name);
    }
  }
  return tables.size < size;
}

function needsOf(table: Candidate, tables: ReadonlyMap<string, Candidate>): string[] {
  // Collect the altered tables that this table's foreign keys refer to, directly or indirectly.
  // Iterating over a Set also visits the elements added during the loop.
  const needed = new Set([table]);
  for (const { alteration } of needed) {
    for (const { oldSpelling, parent, spelling } of alteration?.references ?? []) {
      const altered = spelling === oldSpelling ? undefined : tables.get(parent);
      if (altered !== undefined) needed.add(altered);
    }
  }
  const names = new Set([...needed].flatMap(({ after, before }) => [before.name, after.name]));
  return names.size > 1 ? [...names] : [];
}
