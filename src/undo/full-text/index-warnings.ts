import { foldedName } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import type { TableReversal } from '../table-reversal.ts';
import { tableIn } from '../version-diff.ts';
import { changesAny, tokensOfTriggers, viewsBehind, virtualTableOf } from './index-ties.ts';
import { triggersOf } from './index-trigger.ts';

function isFts5(entry: SchemaEntry): boolean {
  return entry.isVirtual && virtualTableOf(entry).module === 'fts5';
}

/** Returns whether this is an FTS5 table that stores its text. */
export function hasOwnText(entry: SchemaEntry, schema: readonly SchemaEntry[]): boolean {
  return isFts5(entry) && tableIn(schema, `${entry.name}_content`) !== undefined;
}

/**
 * Warns about each FTS5 index for which later writes may have used what the undo takes back: the triggers
 * themselves, or the rows that they read. Nothing shows what those writes would have indexed otherwise.
 *
 * An `IndexPlan` covers the rows that fire the triggers, except in an index with its own text. That one
 * is only reversed like a table, because its triggers could overwrite text that is stored nowhere else.
 * @param schema the schema after the undo
 * @param redefined the objects that the undo creates or drops
 */
export function indexWarnings(
  schema: readonly SchemaEntry[],
  redefined: readonly SchemaEntry[],
  reversals: readonly TableReversal[],
): string[] {
  const mayOutdate = (index: SchemaEntry): boolean => {
    if (!triggersOf(index.name, redefined).every(({ isLog }) => isLog)) return true;
    const triggers = triggersOf(index.name, schema);
    if (triggers.every(({ isLog }) => isLog)) return false;
    const planned = hasOwnText(index, schema) ? [] : triggers.map(({ table }) => foldedName(table));
    const tokens = tokensOfTriggers(triggers);
    const views = schema.filter((one) => one.type === 'view' && mentions(tokens, [one.name]));
    const read = [...tokens, ...views.flatMap((view) => viewsBehind(view.name, schema))];
    return reversals.some((rows) => {
      const { name } = rows.shape;
      if (planned.includes(foldedName(name))) return false;
      return name === index.name || (mentions(read, [name]) && changesAny(rows, read, schema));
    });
  };
  return schema
    .filter((entry) => isFts5(entry) && mayOutdate(entry))
    .map(
      ({ name }) =>
        `the full-text index ${name} may not match the restored rows if it or its tables have been written to since the commit, or if you undo only a part of the commit: compare them afterwards`,
    );
}
