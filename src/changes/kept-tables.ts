import { type Alteration, alterationOf, newSpellingOf } from './alteration.ts';
import type { Wait } from './pages.ts';
import type { SchemaEntry } from './schema.ts';
import { alteredPair, type TablePair, unalteredPair } from './table-pair.ts';
import { foldedName } from './tokens.ts';

/** The information about a commit's tables that is read from its pages. */
export interface Evidence {
  /** The roots of the old version that the commit has written. A new table that gets the root of a dropped one always writes it. */
  readonly writtenRoots: ReadonlySet<number>;
  readonly haveRowsChanged: (pair: TablePair) => Generator<Wait, boolean>;
}

/** An ordinary table that a copy can keep from one version to the next. */
export interface KeptTable {
  readonly before: SchemaEntry;
  readonly after: SchemaEntry;
  readonly pair: TablePair;
  /** Undefined if the table is the same, and no renaming can affect it. */
  readonly alteration: Alteration | undefined;
  /** The names, old and new, of the tables that a copy must have for the alteration to work. Empty if the table itself is enough. */
  readonly needs: readonly string[];
}

type Candidate = Omit<KeptTable, 'needs'>;

/** Finds the tables that have stayed the same, or were certainly altered. A copy has to drop and create all others. */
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
    // A renaming must not take the name that another one gives up, because their order is unknown.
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
  while (removeMisfits(tables)) yield;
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
  // To drop the last column and add another looks like a renaming in the schema, but it rewrites the rows.
  const needsSameRows = alteration.checksRows || alteration.renamedColumns.length > 0;
  if (needsSameRows && (writtenRoots.has(before.root) || (yield* haveRowsChanged(pair)))) {
    return undefined;
  }
  return { before, after, pair, alteration };
}

/**
 * A renaming rewrites the foreign keys of other tables, in a copy as well. Removes each table whose foreign keys have changed in another way,
 * and each renamed table whose children have not followed it. Returns whether any was removed.
 * @param tables by their old folded names
 */
function removeMisfits(tables: Map<string, Candidate>): boolean {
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
  // The loop also visits the tables that it adds, so it finds the parents of parents.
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
