// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the strings are source code

/**
 * The expectations of old tests that today's build deliberately does not meet. Each entry replaces
 * every occurrence of `before` in a file under the release's `test/`, so that the rest of the test
 * still runs. The reason is 'corrected wrong result' or 'reworded message'. Any other failure is a
 * break, and must be fixed in the product.
 */
export const differences = [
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
