import { foldedName } from '../../base/sql-names.ts';
import { tokensAfter, tokensOf } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';

const ftsSuffixes = ['content', 'docsize', 'segdir', 'segments', 'stat'];
const rtreeSuffixes = ['node', 'parent', 'rowid'];
/** sqlite-vec has tables for each of up to 16 vector columns and 16 metadata columns. */
const vectorSuffixes = ['auxiliary', 'chunks', 'info', 'rowids'].concat(
  ['metadatachunks', 'metadatatext', 'vector_chunks'].flatMap((suffix) =>
    Array.from({ length: 16 }, (_, column) => suffix + String(column).padStart(2, '0')),
  ),
);

/**
 * The virtual table modules that store their data in shadow tables, with the name suffixes of those
 * tables.
 */
const suffixesByModule = new Map([
  ['fts3', ftsSuffixes],
  ['fts4', ftsSuffixes],
  ['fts5', ['config', 'content', 'data', 'docsize', 'idx']],
  ['geopoly', rtreeSuffixes],
  ['rtree', rtreeSuffixes],
  ['rtree_i32', rtreeSuffixes],
  ['vec0', vectorSuffixes],
]);

interface Owner {
  readonly name: string;
  readonly module: string;
}

/** Maps the case-folded name of each shadow table to the virtual table that owns it. */
export function shadowOwners(
  entries: readonly { isVirtual: boolean; name: string; sql: string }[],
): Map<string, Owner> {
  const owners = new Map<string, Owner>();
  for (const { isVirtual, name, sql } of entries) {
    if (!isVirtual) continue;
    const [using, options] = tokensAfter(tokensOf(sql), 'USING');
    const module = foldedName(using?.text ?? '');
    for (const suffix of suffixesByModule.get(module) ?? []) {
      const shadow = `${name}_${suffix}`;
      // An FTS table can read its text from an existing table, as in `content=notes_content`. That
      // table belongs to the application, even if it is named like a shadow table.
      const isExternal = suffix === 'content' && mentions(options?.inner ?? [], [shadow]);
      if (!isExternal) owners.set(foldedName(shadow), { name, module });
    }
  }
  return owners;
}
