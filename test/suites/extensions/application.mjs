/** The definitions that native.py gives native SQLite. */
// biome-ignore lint/style/noDefaultExport: the server calls the default export
export default function application(sqlite) {
  const deterministic = true;
  sqlite.function('slug', { deterministic }, (text) => text.toLowerCase().replaceAll(' ', '-'));
  sqlite.function('lower', { deterministic }, (text) => text.toLowerCase());
  sqlite.collation(
    'by_length',
    (left, right) => left.length - right.length || Number(left > right) - Number(left < right),
  );
}
