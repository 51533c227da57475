/**
 * Detects an encoding from a byte order mark, or from the zero bytes that UTF-16 has in every ASCII
 * character. PowerShell's `>` writes UTF-16. Returns undefined if the first bytes give no
 * indication.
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
 * Decodes a small text file saved by any editor, in UTF-8 or UTF-16 and with any line endings. The
 * result has LF line endings and no byte order mark. Invalid UTF-8 is replaced with U+FFFD rather
 * than rejected, because the bad bytes may be in one of the file's comments, where they are
 * harmless.
 * @throws Error, naming the encoding, if the file is in UTF-32
 */
export function textOfFile(bytes: Uint8Array): string {
  const encoding = markedEncoding(bytes) ?? 'utf-8';
  if (encoding === 'utf-32') throw new Error('the file is in UTF-32, save it as UTF-8');
  return new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, '\n');
}
