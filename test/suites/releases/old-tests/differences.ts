/**
 * The expectations of old tests that today's build deliberately does not meet. Each entry replaces
 * every occurrence of `before` in a file under the release's `test/`, so that the rest of the test
 * still runs. The reason is 'corrected wrong result' or 'reworded message'. Any other failure is a
 * break, and must be fixed in the product.
 */
export const differences = [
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
