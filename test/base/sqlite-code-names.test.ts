import t from 'tap';
import { extendedCode } from '../../src/base/sqlite-code-names.ts';

t.test('extended codes have the names that SQLite gives them', async (t) => {
  t.equal(extendedCode(517), 'SQLITE_BUSY_SNAPSHOT');
  t.equal(extendedCode(769), 'SQLITE_ERROR_SNAPSHOT');
  t.equal(extendedCode(2067), 'SQLITE_CONSTRAINT_UNIQUE');
});

t.test('the codes of dqlite itself are plain errors', async (t) => {
  for (const code of [1001, 1002, 1005]) t.equal(extendedCode(code), 'SQLITE_ERROR');
});
