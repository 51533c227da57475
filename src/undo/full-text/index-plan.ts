/**
 * Undo rebuilds a full-text index from its table if unchanged triggers have kept the two equal (see
 * `Mirror`). It reports any other affected index as a `Caveat`.
 */
import { foldedName } from '../../base/sql-names.ts';
import { type Token, tokensOf } from '../../base/sql-tokens.ts';
import { mentions, TableText } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import type { Caveat } from '../refusal.ts';
import type { TableReversal } from '../table-reversal.ts';
import { isFullText, optionOf } from '../table-shape.ts';
import { has, tableIn } from '../version-diff.ts';
import { unlessFailing, type VersionSql } from '../version-sql.ts';
import { type IndexStep, type Mirror, mirrorOf } from './mirror.ts';

/** How an undo keeps a mirror equal to its table. */
export interface IndexPlan extends Mirror {
  /** When to compare the two, relative to the undo's writes. A dropped index needs no comparison. */
  readonly compares: 'before' | 'after' | 'never';
}

/** What an undo does, as far as it matters to the indexes. */
export interface IndexContext {
  /** The schemas before the range, now, and after the undo. */
  readonly before: readonly SchemaEntry[];
  readonly live: readonly SchemaEntry[];
  readonly remaining: readonly SchemaEntry[];
  readonly tables: readonly TableReversal[];
  /** Returns whether the selected part of the range wrote to a virtual table. */
  readonly wasWritten: (table: SchemaEntry) => boolean;
  /** Reads the version before the range. */
  readonly sql: VersionSql;
}

/** Applies the rule to one virtual table. Returns undefined if the undo does not concern it. */
export function planIndex(
  index: SchemaEntry,
  context: IndexContext,
): IndexPlan | Caveat | undefined {
  const { before, live, remaining, sql } = context;
  const [old, now] = [definitionsOf(index, before), definitionsOf(index, remaining)];
  const isRedefined = old.length !== now.length || !now.every((entry) => has(old, entry));
  // The range cannot have written to a table of another module, because the undo refuses that.
  if (!(isFullText(index) || isRedefined) || !isConcerned(index, context)) return undefined;
  if (isRedefined) return caveatAbout(index, 'or its triggers have been defined since the commit');
  const triggers = old.filter(({ type }) => type === 'trigger');
  const mirror = mirrorOf(index, triggers, before);
  if (mirror === undefined)
    return caveatAbout(index, 'is not an FTS5 index to which plain triggers copy a table');
  if (!holds(mirror.comparison, sql))
    return caveatAbout(index, `did not equal the table ${mirror.table.name} before the commit`);
  if (!has(live, index)) return { ...mirror, compares: 'never' };
  if (tableIn(live, mirror.table.name)) return { ...mirror, compares: 'before' };
  // Dropping a table leaves its index as it was.
  return { ...mirror, compares: 'after', refill: [] };
}

/** @param problem continues a sentence that begins with the index */
export function caveatAbout(index: SchemaEntry, problem: string): Caveat {
  return {
    cause: `the ${isFullText(index) ? 'full-text index' : 'virtual table'} ${index.name} ${problem}`,
    check: `compare ${index.name} with the restored rows, or fill it again`,
  };
}

/** Errs on the side of true, because it looks only at the names that the definitions mention. */
function isConcerned(index: SchemaEntry, context: IndexContext): boolean {
  const { before, live, remaining, tables, wasWritten } = context;
  const definitions = [before, live, remaining].flatMap((schema) => definitionsOf(index, schema));
  // Nothing ties such an index to a table, so it is the application's to maintain.
  if (!optionOf(index, 'content') && definitions.every(({ isVirtual }) => isVirtual)) return false;
  // Dropping a table fires no triggers.
  const stays = (table: string): boolean =>
    remaining.some(({ name }) => foldedName(name) === foldedName(table));
  const tokens = definitions.flatMap(({ sql }) => tokensOf(sql));
  // Without triggers, the application may choose the rows by any column.
  const isManual = definitionsOf(index, remaining).every(({ type }) => type !== 'trigger');
  if (isManual) tokens.push(...tokensOf('*'));
  return (
    wasWritten(index) ||
    definitions.some((one) => stays(one.table) && has(live, one) !== has(remaining, one)) ||
    tables.some((rows) => changesAny(rows, tokens, tableIn(remaining, rows.shape.name)))
  );
}

/** Returns an index, the triggers that name it, and the views that any of these read or write through. */
function definitionsOf(index: SchemaEntry, schema: readonly SchemaEntry[]): SchemaEntry[] {
  const found = new Set(schema.filter((one) => one.isVirtual && one.name === index.name));
  const targets = [index.name];
  const names = ({ sql }: SchemaEntry, wanted: string[]): boolean =>
    mentions(tokensOf(sql), wanted);
  const [triggers = [], views = []] = ['trigger', 'view'].map((wanted) =>
    schema.filter(({ type }) => type === wanted),
  );
  for (const target of targets) {
    for (const trigger of triggers.filter((one) => !found.has(one) && names(one, [target]))) {
      found.add(trigger);
      if (!tableIn(schema, trigger.table)) targets.push(trigger.table);
    }
  }
  for (const entry of found)
    for (const view of views) if (names(entry, [view.name])) found.add(view);
  return [...found];
}

/** Returns whether a reversal may change anything that these tokens read from its table. */
function changesAny(
  { counts, shape, untouched }: TableReversal,
  tokens: readonly Token[],
  table: SchemaEntry | undefined,
): boolean {
  if (table === undefined || !mentions(tokens, [shape.name])) return false;
  if (counts.insert + counts.delete > 0 || table.isVirtual) return true;
  // A virtual generated column is never among the untouched ones.
  const updated = new TableText(table.sql).columns
    .map(({ name }) => name)
    .filter((name) => !untouched.has(foldedName(name)));
  return mentions(tokens, [...updated, '*', 'natural']);
}

function holds({ command, condition }: IndexStep, version: VersionSql): boolean {
  const value = unlessFailing(() => {
    if (command !== undefined) version.exec(command);
    return [...version.rows(`SELECT ${condition}`)][0]?.[0];
  });
  return value === 1n;
}
