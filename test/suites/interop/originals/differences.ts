import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Original } from './engines.ts';

/** A row of the tables of differences in README.md. */
export interface Difference {
  readonly name: string;
  readonly example: readonly string[];
  /** The result of the example's last statement, or `error` if any statement fails. */
  readonly ours: string;
  readonly original: Original;
  /** Undefined if the original does not define a result. */
  readonly theirs: string | undefined;
}

const page = readFileSync(join(import.meta.dirname, 'README.md'), 'utf8');
const section = page.slice(page.indexOf('\n## Differences from the originals'));

const statementsOf = (sql: string): string[] => sql.split(/;\s+/).filter(Boolean);
const codeIn = (cell: string): string | undefined =>
  /`(.*)`/.exec(cell)?.[1] ?? /error$/.exec(cell)?.[0];

/** The statements that precede each example. */
export const exampleSetup = statementsOf(/```sql\n([^`]*)```/.exec(section)?.[1] ?? '');

export const differences: readonly Difference[] = [...section.matchAll(/^\| \*\*(.*) \|$/gm)].map(
  ([, row = '']) => {
    const [description = '', example = '', ours = '', theirs = ''] = row
      .split(/ +\| +/)
      .map((cell) => cell.trim());
    return {
      name: description.slice(0, description.indexOf('.**')).replaceAll('`', ''),
      example: statementsOf(codeIn(example)?.replaceAll('\\|', '|') ?? ''),
      ours: codeIn(ours) ?? '',
      original: theirs.slice(0, theirs.indexOf(':')) as Original,
      theirs: codeIn(theirs),
    };
  },
);

/** Returns true if README.md lists a difference under this name. */
export function isListed(name: string): boolean {
  return differences.some((difference) => difference.name === name);
}

/** Returns inputs on which the server differs from the original, unless README.md says so. */
export function unlessListed<Input>(name: string, ...inputs: Input[]): Input[] {
  return isListed(name) ? [] : inputs;
}
