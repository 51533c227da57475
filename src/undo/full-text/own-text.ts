import { mentions } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import type { TableReversal } from '../table-reversal.ts';
import { tableIn } from '../version-diff.ts';
import { changesAny, tokensOfTriggers, viewsBehind, virtualTableOf } from './index-ties.ts';
import { triggersOf } from './index-trigger.ts';

/** Returns whether this is an FTS5 table that stores its text. */
export function hasOwnText(entry: SchemaEntry, schema: readonly SchemaEntry[]): boolean {
  const isFts5 = entry.isVirtual && virtualTableOf(entry).module === 'fts5';
  return isFts5 && tableIn(schema, `${entry.name}_content`) !== undefined;
}

/**
 * An index with its own text is reversed like a table. Its triggers do not run, because they could
 * overwrite text that is stored nowhere else. Whether it still matches its sources then depends on what
 * later writes would have made of the restored rows. Nothing shows that, so there is always a warning.
 * @param schema the schema after the undo
 */
export function ownTextWarnings(
  schema: readonly SchemaEntry[],
  reversals: readonly TableReversal[],
): string[] {
  const mayOutdate = ({ name }: SchemaEntry): boolean => {
    const triggers = triggersOf(name, schema);
    if (triggers.every(({ isLog }) => isLog)) return false;
    const tokens = tokensOfTriggers(triggers);
    const views = schema.filter((one) => one.type === 'view' && mentions(tokens, [one.name]));
    const read = [...tokens, ...views.flatMap((view) => viewsBehind(view.name, schema))];
    return reversals.some(
      (rows) =>
        rows.shape.name === name ||
        (mentions(read, [rows.shape.name]) && changesAny(rows, read, schema)),
    );
  };
  return schema
    .filter((entry) => hasOwnText(entry, schema) && mayOutdate(entry))
    .map(
      ({ name }) =>
        `the full-text index ${name} may not match the restored rows if it or its tables have been written to since the commit, or if you undo only a part of the commit: compare them afterwards`,
    );
}
