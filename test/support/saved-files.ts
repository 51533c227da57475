const utf16 = (text) => Buffer.from(text, 'utf16le');

/**
 * Returns `text` in the encodings and line endings that editors, Windows and PowerShell produce.
 */
export function savedForms(text: string): Record<string, Buffer> {
  const crlf = text.replaceAll('\n', '\r\n');
  return {
    'UTF-8': Buffer.from(text),
    'UTF-8 with a byte order mark and CRLF': Buffer.from(`\ufeff${crlf}`),
    'without the last line end': Buffer.from(text.trimEnd()),
    'UTF-16 of PowerShell': utf16(`\ufeff${crlf}`),
    'UTF-16 without a mark': utf16(text),
    'UTF-16, big-endian': utf16(`\ufeff${text}`).swap16(),
    'UTF-16, big-endian, without a mark': utf16(text).swap16(),
  };
}
