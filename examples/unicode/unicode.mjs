// Unicode-aware sorting and case conversion: dqlited start --extension unicode.mjs
// See docs/guides/extensions.md.

/** @type {import('dqlited/server').Extension} */
// biome-ignore lint/style/noDefaultExport: the server calls the default export
export default function unicode(sqlite) {
  // SQLite's own lower() and upper() convert only ASCII letters.
  const options = { deterministic: true, useBigIntArguments: true };
  sqlite.function('lower', options, (value) => textOf(value)?.toLowerCase());
  sqlite.function('upper', options, (value) => textOf(value)?.toUpperCase());

  // Always name a locale, because the default one depends on the server's environment.
  sqlite.collation('unicode', new Intl.Collator('en').compare);
  sqlite.collation('unicode_nocase', new Intl.Collator('en', { sensitivity: 'accent' }).compare);
}

/** Like the built-in functions, the replacements return text for any value but NULL. */
function textOf(value) {
  if (value instanceof Uint8Array) return new TextDecoder().decode(value);
  // Integers arrive as BigInts, so a number is a REAL, which SQLite writes with a decimal point.
  return Number.isInteger(value) ? value.toFixed(1) : value?.toString();
}
