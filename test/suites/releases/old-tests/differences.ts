// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the strings are source code

/**
 * The expectations of old tests that today's build deliberately does not meet. Each entry replaces
 * every occurrence of `before` in a file under the release's `test/`, so that the rest of the test
 * still runs. The reason is 'corrected wrong result' or 'reworded message'. Any other failure is a
 * break, and must be fixed in the product.
 */
export const differences = [
  {
    release: '0.3.0',
    file: 'multi-server/http-failover.test.ts',
    reason: 'corrected wrong result',
    why: 'A pragma kept a script from being atomic. One with its own BEGIN still runs as written.',
    before: "plain(url, texts.join(';'))",
    after: "plain(url, [...texts, 'BEGIN', 'COMMIT'].join(';'))",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/dialects.test.ts',
    reason: 'corrected wrong result',
    why: 'Text such as (1) and 2019- became negative numbers. 0.2.0 kept it.',
    before: 'row > 0 && chance(30)',
    after: "(negative === '-#' || /\\D/.test(grouped(String(size)))) && chance(30)",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/dialects.test.ts',
    reason: 'corrected wrong result',
    why: 'Blank lines were loaded as rows. 0.2.0 skipped them.',
    before: "isPadded && quoting === 'all' ? [blank] : []",
    after: '[]',
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Bare hex digits were refused for a BLOB column. 0.2.0 stored them as written.',
    before: "00ff\\n', {}, blob), /--blobs hex/",
    after: "00ff\\n', {}, blob), /^'00ff'$/",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Bare hex digits were refused for a BLOB column. 0.2.0 stored them as written.',
    before: '/--blobs hex/, file',
    after: "file.includes('0x') ? /--blobs hex/ : /^'(DEADBEEF|00112233deadbeef)'$/, file",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Text such as (1) and 2019- became negative numbers. 0.2.0 kept it.',
    before:
      '[[-125n], [950n]],\n    said: /read as negative: 1 value, first "\\(125\\)" in line 2/',
    after: "[['(125)'], ['950']], said: /a has cells like/",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Text such as (1) and 2019- became negative numbers. 0.2.0 kept it.',
    before: '.rows[0][0], -1n',
    after: ".rows[0][0], '(1)'",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'reworded message',
    why: 'The note also applies to a column that has other cells.',
    before: 'a has only cells like',
    after: 'a has cells like',
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'A file with a short title was refused. 0.2.0 skipped the title.',
    before: 'rowsOf(sparse), /--skip 0 or --skip 1/',
    after: 'rowsOf(sparse), /^Bob\\|Oslo\\|y$/',
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'A file with a short title was refused. 0.2.0 skipped the title.',
    before: '/--skip/, first',
    after: "first.startsWith('a,b,c,d') ? /--skip/ : /^2026-01-11/, first",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'An empty column held empty strings. 0.2.0 stored NULL.',
    before: "[1n, ''],\n    [2n, ''],",
    after: '[1n, null], [2n, null],',
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Blank lines were loaded as rows. 0.2.0 skipped them.',
    before: '${row} / z|w',
    after: 'z|w',
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Blank lines were loaded as rows. 0.2.0 skipped them.',
    before: '`${row} / x|y / ${row}`',
    after: "'x|y'",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Blank lines were loaded as rows. 0.2.0 skipped them.',
    before:
      "loaded as rows, first line 3\\n.*first line 4 \\(--null '' loads.*\\nskipped lines 4-5",
    after: "first line 4 \\(--null '' loads.*\\nskipped lines 3-5",
  },
  {
    release: '0.3.0',
    file: 'cli/table-import/guesses.test.ts',
    reason: 'corrected wrong result',
    why: 'Blank lines were loaded as rows. 0.2.0 skipped them.',
    before: '"Total","1"\\n\'), /--skip-footer 2 or/',
    after: '"Total","1"\\n\'), /--skip-footer 1 or/',
  },
  ...reworded({ '0.3.0': 'cli/database.test.ts' }, 'no write is lost/', 'no write was lost/'),
  ...reworded({ '0.3.0': 'cli/dump.test.ts' }, '/504 bytes at most/', '/longer than 504 bytes/'),
  ...reworded({ '0.3.0': 'cli/import.test.ts' }, '/cut off/', '/truncated/'),
  ...reworded(
    { '0.3.0': 'cli/program.test.ts' },
    'no server answers at',
    'no server is responding at',
  ),
  ...reworded({ '0.3.0': 'cli/program.test.ts' }, 'no server runs on', 'no server is running on'),
  ...reworded({ '0.3.0': 'client/queries.test.ts' }, '/give null, a/', '/pass null, a/'),
  ...reworded(
    { '0.3.0': 'client/queries.test.ts' },
    'it can have tls',
    'the supported options are tls',
  ),
  ...reworded(
    { '0.3.0': 'client/refused-values.test.ts' },
    'a text with a NUL character cannot be sent',
    'cannot send a string that contains a NUL character',
  ),
  ...reworded(
    { '0.3.0': 'frontends/http/http-values.test.ts' },
    '/no integer with 64 bits/',
    '/not a 64-bit integer/',
  ),
  ...reworded(
    { '0.3.0': 'frontends/http/http-values.test.ts' },
    'is no base64',
    'is not valid base64',
  ),
  ...reworded({ '0.3.0': 'frontends/http/http-values.test.ts' }, '/no JSON:', '/not valid JSON:'),
  ...reworded(
    { '0.3.0': 'frontends/http/http-values.test.ts' },
    '/packed with gzip',
    '/compressed with gzip',
  ),
  ...reworded({ '0.3.0': 'frontends/http/http-values.test.ts' }, 'no UTF-8/', 'not valid UTF-8/'),
  ...reworded(
    { '0.3.0': 'frontends/http/http-values.test.ts' },
    '/no line ends',
    '/no line breaks',
  ),
  ...reworded(
    { '0.3.0': 'frontends/http/http-values.test.ts' },
    '/no valid UTF-16',
    '/not valid UTF-16',
  ),
  ...reworded({ '0.3.0': 'frontends/http/websocket.test.ts' }, '.*no JSON/', '.*not valid JSON/'),
  ...reworded(
    { '0.3.0': 'frontends/http/websocket.test.ts' },
    '1001 the server stops',
    '1001 the server is stopping',
  ),
  ...reworded(
    { '0.3.0': 'storage/damage-rows.ts' },
    'cut off beside version',
    'truncated, next to version',
  ),
  ...reworded(
    { '0.3.0': 'cli/table-import/guesses.test.ts' },
    'is there more than once',
    'appears more than once',
  ),
  ...reworded({ '0.3.0': 'client/client.test.ts' }, ': no answer/', ': no response/'),
  ...reworded({ '0.3.0': 'client/client.test.ts' }, '/is no address/', '/is not an address/'),
  ...reworded(
    { '0.3.0': 'frontends/http/one-port.test.ts' },
    '--no-http switches off',
    '--no-http disables',
  ),
  ...reworded(
    { '0.3.0': 'cli/dump.test.ts' },
    '/not those that .* has sent/',
    '/differ from those that .* sent/',
  ),
  ...reworded(
    { '0.3.0': 'cli/import.test.ts' },
    '/not those that were sent/',
    '/differ from those that were sent/',
  ),
  {
    release: '0.4.0',
    file: 'client/queries.test.ts',
    reason: 'corrected wrong result',
    why: 'A savepoint could not undo a write that it had asked other code for. 0.3.0 undid it.',
    before: `await t.rejects(beside("INSERT INTO notes (text) VALUES ('parallel')"), /await each savepoint/);`,
    after: `await beside("INSERT INTO notes (text) VALUES ('parallel')");
  t.strictSame(await database.query('DELETE FROM notes RETURNING text'), [{ text: 'first' }]);`,
  },
];

/** Lists an unidiomatic message that was reworded, for the file of each release that expects it. */
function reworded(files, before, after) {
  const why = 'The wording was unidiomatic.';
  return Object.entries(files).map(([release, file]) => ({
    release,
    file,
    reason: 'reworded message',
    why,
    before,
    after,
  }));
}
