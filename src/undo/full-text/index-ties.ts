import { foldedName, itemsOf, type Token, tokensAfter, tokensOf } from '../../base/sql-tokens.ts';
import { mentions, TableText } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import type { TableReversal } from '../table-reversal.ts';
import { tableIn } from '../version-diff.ts';
import type { IndexTrigger } from './index-trigger.ts';

/** The declaration of any virtual table. */
export interface VirtualTable {
  /** The case-folded name of the module. */
  readonly module: string;
  /** The table or view that a full-text index with external content reads. */
  readonly content: string | undefined;
  /** Whether an FTS5 index records where in its column each token is. */
  readonly hasOffsets: boolean;
  readonly options: readonly Token[];
}

export function virtualTableOf({ sql }: SchemaEntry): VirtualTable {
  const [name, list] = tokensAfter(tokensOf(sql), 'USING');
  const [module, options] = [foldedName(name?.text ?? ''), list?.inner ?? []];
  const option = (wanted: string): string | undefined =>
    itemsOf(options).find(
      ([key, sign]) => sign?.word === '=' && foldedName(key?.text ?? '') === wanted,
    )?.[2]?.text;
  const content = /^fts[45]$/.test(module) ? option('content') || undefined : undefined;
  // FTS5 accepts any prefix of `full`.
  const hasOffsets = /^f/i.test(option('detail') ?? 'full');
  return { module, content, hasOffsets, options };
}

/** Returns the definitions of the view with this name, if there is one, and of the views that it reads. */
export function viewsBehind(name: string, schema: readonly SchemaEntry[]): Token[] {
  const views = schema.filter(({ type }) => type === 'view');
  const found = new Set(views.filter((view) => foldedName(view.name) === foldedName(name)));
  for (const { sql } of found) {
    const tokens = tokensOf(sql);
    for (const view of views) if (mentions(tokens, [view.name])) found.add(view);
  }
  return [...found].flatMap(({ sql }) => tokensOf(sql));
}

/** Returns whether a reversal adds or removes rows, or may change a column that these tokens name. */
export function changesAny(
  rows: TableReversal,
  tokens: readonly Token[],
  schema: readonly SchemaEntry[],
): boolean {
  return rows.counts.insert + rows.counts.delete > 0 || updatesAny(rows, tokens, schema);
}

/** Returns whether each write of a reversal that matters to these triggers fires one of them. */
export function firesTriggers(
  rows: TableReversal,
  triggers: readonly IndexTrigger[],
  schema: readonly SchemaEntry[],
): boolean {
  const { counts, updatesInPlace } = rows;
  const own = triggersOn(rows, triggers, schema);
  const reinserts = counts.update > 0 && !updatesInPlace;
  const needs = {
    INSERT: counts.delete > 0 || reinserts,
    DELETE: counts.insert > 0 || reinserts,
    UPDATE: updatesInPlace && updatesAny(rows, tokensOfTriggers(own.all), schema),
  };
  return Object.entries(needs).every(
    ([wanted, isNeeded]) => !isNeeded || own.firing.some(({ event }) => event === wanted),
  );
}

/** Returns whether a reversal updates rows, and no trigger can be relied on to index them again. */
export function missesUpdates(
  rows: TableReversal,
  triggers: readonly IndexTrigger[],
  schema: readonly SchemaEntry[],
): boolean {
  const { all, firing } = triggersOn(rows, triggers, schema);
  const matters = rows.updatesInPlace && updatesAny(rows, tokensOfTriggers(all), schema);
  return (
    rows.counts.update > 0 && !(matters ? firing : all).some(({ event }) => event === 'UPDATE')
  );
}

/**
 * An index that still has its earlier entries for a reversal's rows has either missed the range, or
 * has been filled again by a rule that happens to give the same entries. Returns how many of those
 * rows it must hold in order to rule out the latter, which is infinite if no number does. Returns
 * undefined if the triggers do not give the documents the ids of the rows.
 * @param storesText whether the index also stores text, which its entries do not fully reflect
 */
export function documentsThatShowMiss(
  rows: TableReversal,
  triggers: readonly IndexTrigger[],
  storesText: boolean,
  schema: readonly SchemaEntry[],
): number | undefined {
  const { counts, shape } = rows;
  const writes = triggers.flatMap(({ writes }) => writes);
  const rowids = shape.isLocatedByKey ? [] : ['rowid', foldedName(shape.locator[0]?.name ?? '')];
  if (!writes.every(({ idColumn }) => idColumn && rowids.includes(idColumn))) return undefined;
  // No rule indexes a row that has been deleted, so one such document is enough.
  if (counts.delete > 0) return counts.update + rows.replacedCount + 1;
  if (counts.update === 0) return 0;
  const conditions = writes.flatMap(({ conditions }) => conditions);
  return storesText || updatesAny(rows, conditions, schema) ? Number.POSITIVE_INFINITY : 1;
}

/** Returns the triggers on a reversal's table, with and without those whose UPDATE OF it misses. */
function triggersOn(
  rows: TableReversal,
  triggers: readonly IndexTrigger[],
  schema: readonly SchemaEntry[],
): Record<'all' | 'firing', IndexTrigger[]> {
  const all = triggers.filter(({ table }) => foldedName(table) === foldedName(rows.shape.name));
  const firing = all.filter(
    ({ firingColumns }) => firingColumns.length === 0 || updatesAny(rows, firingColumns, schema),
  );
  return { all, firing };
}

/** Triggers that leave out an indexed column of an FTS5 table are not the rule that has filled it. */
export function writeEveryColumn(
  triggers: readonly IndexTrigger[],
  options: readonly Token[],
): boolean {
  const written = tokensOfTriggers(triggers);
  const indexed = itemsOf(options).filter(({ length }) => length === 1);
  return indexed.flat().every(({ text }) => mentions(written, [text]));
}

export function tokensOfTriggers(triggers: readonly IndexTrigger[]): Token[] {
  return triggers.flatMap(({ definition }) => tokensOf(definition));
}

/** A virtual generated column is never among the untouched ones. */
function updatesAny(
  { counts, shape, untouched }: TableReversal,
  tokens: readonly Token[],
  schema: readonly SchemaEntry[],
): boolean {
  const table = tableIn(schema, shape.name);
  if (counts.update === 0 || table === undefined) return false;
  const names = new TableText(table.sql).columns.map(({ name }) => name);
  return mentions(
    tokens,
    names.filter((name) => !untouched.has(foldedName(name))),
  );
}
