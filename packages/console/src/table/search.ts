import { type Fragment, joined, textFragment } from './values.ts';

/** No letter with an upper and a lower case has a higher code point. */
const LAST_CASED_CODE_POINT = 0x1e943;

/** All letters that have a case, by their folded form. The first search builds the table. */
let lettersByFold: ReadonlyMap<string, readonly string[]> | undefined;

/**
 * A condition that holds when a value contains the text, in any case. SQLite's LIKE and lower() know only the case of ASCII
 * letters, so a GLOB pattern lists the variants of each letter.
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
    // GLOB stops at the first NUL, and instr() does not.
    'OR',
    containsInAsciiCase(text),
    ')',
  ]);
  if (part === '') return matches;
  // GLOB is slow, so it gets only the values that contain a part of the text. AND would evaluate both sides.
  return joined(['CASE WHEN', containsInAsciiCase(part), 'THEN', matches, 'ELSE 0 END']);
}

/** The longest part of the text whose every spelling lower() can match. */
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

/** Returns undefined for a character that has no case. */
function variantsOf(character: string): readonly string[] | undefined {
  lettersByFold ??= groupLetters();
  return lettersByFold.get(folded(character));
}

/** The round trip through upper case unites σ with ς, and i with ı. Turkish İ joins them by losing its dot. */
function folded(letter: string): string {
  return letter.toLowerCase().toUpperCase().replace('I\u0307', 'I');
}

function groupLetters(): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (let code = 0; code <= LAST_CASED_CODE_POINT; code++) {
    const letter = String.fromCodePoint(code);
    if (!/\p{Changes_When_Casemapped}/u.test(letter)) continue;
    const fold = folded(letter);
    groups.set(fold, [...(groups.get(fold) ?? []), letter]);
  }
  return groups;
}
