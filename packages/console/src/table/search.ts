import { type Fragment, joined, textFragment } from './values.ts';

/** The highest code point of any letter that has case variants. */
const lastCasedCodePoint = 0x1e943;

/** All cased letters, grouped by their case-folded form. Built on the first search. */
let lettersByFold: ReadonlyMap<string, readonly string[]> | undefined;

/**
 * Returns an SQL condition for a case-insensitive substring match. SQLite's LIKE and lower() fold
 * only ASCII letters, so this uses a GLOB pattern that lists each letter's variants.
 */
export function containsSql(valueSql: string, text: string): Fragment {
  const pattern = `*${Array.from(text, globOf).join('')}*`;
  const containsInAsciiCase = (part: string): Fragment =>
    joined([`instr(lower(${valueSql}), lower(`, textFragment(part), ')) > 0']);
  const part = longestPlainPart(text);
  if (part === text) return containsInAsciiCase(text);
  const matches = joined([
    `(CAST(${valueSql} AS TEXT) GLOB`,
    textFragment(pattern),
    // GLOB ignores everything after the first NUL in a value, so also search with instr(), which
    // does not.
    'OR',
    containsInAsciiCase(text),
    ')',
  ]);
  if (part === '') return matches;
  // GLOB is slow, so first run a cheap instr() check for `part`, a substring of the search text.
  // Use CASE rather than AND, because AND would evaluate the GLOB even if that check fails.
  return joined(['CASE WHEN', containsInAsciiCase(part), 'THEN', matches, 'ELSE 0 END']);
}

/**
 * Returns the longest substring whose case variants can all be matched with SQLite's ASCII-only
 * lower().
 */
function longestPlainPart(text: string): string {
  let longest = '';
  let part = '';
  for (const character of text) {
    const isPlain = variantsOf(character)?.every((variant) => variant < '\x80') ?? true;
    part = isPlain ? part + character : '';
    if (part.length > longest.length) longest = part;
  }
  return longest;
}

function globOf(character: string): string {
  const variants = variantsOf(character);
  if (variants !== undefined) return `[${variants.join('')}]`;
  return '*?['.includes(character) ? `[${character}]` : character;
}

/** Returns a character's case variants, or undefined if it has none. */
function variantsOf(character: string): readonly string[] | undefined {
  lettersByFold ??= groupLetters();
  return lettersByFold.get(folded(character));
}

/**
 * Case-folds a letter. Converting to upper case unifies σ with ς, and i with ı. Removing the
 * combining dot also unifies Turkish İ with i.
 */
function folded(letter: string): string {
  return letter.toLowerCase().toUpperCase().replace('I\u0307', 'I');
}

function groupLetters(): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (let code = 0; code <= lastCasedCodePoint; code++) {
    const letter = String.fromCodePoint(code);
    if (!/\p{Changes_When_Casemapped}/u.test(letter)) continue;
    const fold = folded(letter);
    groups.set(fold, [...(groups.get(fold) ?? []), letter]);
  }
  return groups;
}
