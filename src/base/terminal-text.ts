/**
 * Escapes control characters (as in \u001b), so that a string prints safely on one terminal line.
 * Use it for untrusted strings such as names, addresses and server messages, which could otherwise
 * move the cursor or hide other output.
 */
export function escaped(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the expression has to match control characters
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, escapeOf);
}

/** Like `escaped`, but preserves newlines and tabs. */
export function escapedLines(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the expression has to match control characters
  return text.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/g, escapeOf);
}

function escapeOf(character: string): string {
  const short = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }[character];
  return short ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}
