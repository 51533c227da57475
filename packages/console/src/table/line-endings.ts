// A textarea turns every CRLF and CR into LF. This file maps its edits back onto the original text.

const lineEnding = /\r\n?|\n/g;

/** Returns the text as a textarea holds it. */
export function withLineFeeds(text: string): string {
  return text.replace(lineEnding, '\n');
}

export function hasMixedLineEndings(text: string): boolean {
  return new Set(text.match(lineEnding)).size > 1;
}

/** One change to the contents of a textarea. */
export interface TextEdit {
  /** The text before the change, with its real line endings. */
  readonly before: string;
  /** The contents of the textarea after the change. */
  readonly typed: string;
  /**
   * The caret's position after the change. If several adjacent lines look alike, it shows which of
   * them was edited.
   */
  readonly caret: number;
}

/**
 * Applies a textarea edit to the text, and preserves the line endings outside the changed range.
 * `stored` is the value in the database. Lines that the edit adds get the same line ending as
 * `stored` uses, or LF if `stored` mixes several kinds.
 */
export function editedText({ before, typed, caret }: TextEdit, stored: string): string {
  // If the user has undone every edit, return the stored text, so that deleted and retyped line
  // breaks get their original line endings back.
  if (typed === withLineFeeds(stored)) return stored;
  const shown = withLineFeeds(before);
  const shorter = Math.min(shown.length, typed.length);
  const commonSuffix = (limit: number): number =>
    countWhile(limit, (at) => shown.at(-1 - at) === typed.at(-1 - at));
  const afterCaret = commonSuffix(Math.min(shorter, typed.length - caret));
  const prefix = countWhile(shorter - afterCaret, (at) => shown[at] === typed[at]);
  const suffix = commonSuffix(shorter - prefix);

  const endings = before.match(lineEnding) ?? [];
  const newEnding = hasMixedLineEndings(stored) ? '\n' : (stored.match(lineEnding)?.[0] ?? '\n');
  const lineFeeds = (text: string): number => text.split('\n').length - 1;
  const result = [
    ...endings.slice(0, lineFeeds(typed.slice(0, prefix))),
    ...Array<string>(lineFeeds(typed.slice(prefix, typed.length - suffix))).fill(newEnding),
    ...endings.slice(endings.length - lineFeeds(typed.slice(typed.length - suffix))),
  ];
  const lines = typed.split('\n');
  for (const [at, ending] of result.entries()) {
    // End this empty line with CRLF if the previous line ends with a CR. A plain LF would merge
    // with that CR into one CRLF, and the empty line would vanish.
    if (ending === '\n' && lines[at] === '' && result[at - 1] === '\r') result[at] = '\r\n';
  }
  return lines.map((line, at) => line + (result[at] ?? '')).join('');
}

function countWhile(limit: number, holds: (at: number) => boolean): number {
  let count = 0;
  while (count < limit && holds(count)) count++;
  return count;
}
