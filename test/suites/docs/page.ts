import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The root of the repository. */
export const root = join(import.meta.dirname, '../../..');

/** A fenced code block, with the heading that precedes it. */
export interface CodeBlock {
  readonly section: string;
  readonly language: string;
  readonly code: string;
}

/** Returns all code blocks of a page, in order. */
export function codeBlocksOf(page: string): CodeBlock[] {
  const parts = readFileSync(join(root, page), 'utf8').matchAll(
    /^#+ ([^\n]*)$|^```(\w*)\n(.*?)^```$/gms,
  );
  const blocks: CodeBlock[] = [];
  let section = '';
  for (const [, title, language, code = ''] of parts) {
    section = title ?? section;
    if (language !== undefined) blocks.push({ section, language, code });
  }
  return blocks;
}

/**
 * Returns the code blocks between a heading and the next one.
 * @throws Error if the section has no block in this language
 */
export function blocksOf(page: string, heading: string, language = 'sh'): string[] {
  const blocks = codeBlocksOf(page)
    .filter((block) => block.section === heading && block.language === language)
    .map(({ code }) => code);
  if (blocks.length === 0) throw new Error(`${page} has no ${language} block under "${heading}"`);
  return blocks;
}
