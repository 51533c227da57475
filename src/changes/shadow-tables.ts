import { mentions } from './table-text.ts';
import { behind, foldedName, tokensOf } from './tokens.ts';

const ftsSuffixes = ['content', 'docsize', 'segdir', 'segments', 'stat'];
const rtreeSuffixes = ['node', 'parent', 'rowid'];

/** The modules that keep their data in ordinary tables, and the endings of those tables' names. */
const suffixesByModule = new Map([
  ['fts3', ftsSuffixes],
  ['fts4', ftsSuffixes],
  ['fts5', ['config', 'content', 'data', 'docsize', 'idx']],
  ['geopoly', rtreeSuffixes],
  ['rtree', rtreeSuffixes],
  ['rtree_i32', rtreeSuffixes],
]);

/** The name of the virtual table that owns each shadow table, by the folded name of the shadow table. */
export function shadowOwners(
  entries: readonly { isVirtual: boolean; name: string; sql: string }[],
): Map<string, string> {
  const owners = new Map<string, string>();
  for (const { isVirtual, name, sql } of entries) {
    if (!isVirtual) continue;
    const [module, options] = behind(tokensOf(sql), 'USING');
    for (const suffix of suffixesByModule.get(foldedName(module?.text ?? '')) ?? []) {
      const shadow = `${name}_${suffix}`;
      // With content=notes_content, that table belongs to the application.
      const isExternal = suffix === 'content' && mentions(options?.inner ?? [], [shadow]);
      if (!isExternal) owners.set(foldedName(shadow), name);
    }
  }
  return owners;
}
