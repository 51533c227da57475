/**
 * The encoding that the first bytes of a text show: by a byte order mark, or by the zero bytes that UTF-16 has in every character
 * of ASCII. PowerShell writes UTF-16 with `>`. Undefined: the bytes show none.
 */
export function markedEncoding(
  bytes: Uint8Array,
): 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32' | undefined {
  const [a, b, c, d] = bytes;
  if (a === 0xef && b === 0xbb && c === 0xbf) return 'utf-8';
  if (a !== 0 && c === 0 && d === 0 && (b === 0 || b === 0xfe)) return 'utf-32';
  if (a === 0 && b === 0 && d !== undefined && d !== 0) return 'utf-32';
  if ((a === 0xff && b === 0xfe) || (a !== 0 && b === 0 && d === 0)) return 'utf-16le';
  if ((a === 0xfe && b === 0xff) || (a === 0 && b !== 0 && c === 0)) return 'utf-16be';
  return undefined;
}

/**
 * The text of a small file that somebody has saved with any editor: UTF-8 or UTF-16, with any line ends. The result has line feeds
 * and no byte order mark. Bytes that are no UTF-8 become U+FFFD, because they do no harm in a comment.
 * @throws Error that names the encoding, for UTF-32
 */
export function textOfFile(bytes: Uint8Array): string {
  const encoding = markedEncoding(bytes) ?? 'utf-8';
  if (encoding === 'utf-32') throw new Error('the file is in UTF-32, save it as UTF-8');
  return new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, '\n');
}
