/**
 * The expectations of old tests that today's build deliberately does not meet. Each entry replaces
 * every occurrence of `before` in a file under the release's `test/`, so that the rest of the test
 * still runs. The reason is 'corrected wrong result' or 'reworded message'. Any other failure is a
 * break, and must be fixed in the product.
 */
export const differences = [
  {
    release: '0.6.0',
    file: 'cli/remote.test.ts',
    reason: 'corrected wrong result',
    why: 'A ./data in which no server has run does not hide DQLITED_SERVERS.',
    before: 'server: { data: {} }',
    after: "server: { data: { 'dqlite-lock': '' } }",
  },
];
