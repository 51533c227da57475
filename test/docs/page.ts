import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The root of the repository. */
export const root = join(import.meta.dirname, '../..');

/** The blocks of code between a heading of a page and the next heading. @throws Error when there are none in this language */
export function blocksOf(page: string, heading: string, language = 'sh'): string[] {
  const parts = readFileSync(join(root, page), 'utf8').matchAll(
    /^#+ ([^\n]*)$|^```(\w*)\n(.*?)^```$/gms,
  );
  const blocks: string[] = [];
  let section = '';
  for (const [, title, kind, code = ''] of parts) {
    section = title ?? section;
    if (section === heading && kind === language) blocks.push(code);
  }
  if (blocks.length === 0) throw new Error(`${page} has no ${language} block under "${heading}"`);
  return blocks;
}
