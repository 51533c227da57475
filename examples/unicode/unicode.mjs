// Unicode-aware sorting and case conversion: dqlited start --extension unicode.mjs
// See docs/guides/extensions.md.

/** @type {import('dqlited/server').Extension} */
// biome-ignore lint/style/noDefaultExport: the server calls the default export
export default function unicode(sqlite) {
  // SQLite's own lower() and upper() convert only ASCII letters.
  const options = { deterministic: true, useBigIntArguments: true };
  sqlite.function('lower', options, (value) => (isText(value) ? value.toLowerCase() : value));
  sqlite.function('upper', options, (value) => (isText(value) ? value.toUpperCase() : value));

  // Always name a locale, because the default one depends on the server's environment.
  sqlite.collation('unicode', new Intl.Collator('en').compare);
  sqlite.collation('unicode_nocase', new Intl.Collator('en', { sensitivity: 'accent' }).compare);
}

function isText(value) {
  return typeof value === 'string';
}
