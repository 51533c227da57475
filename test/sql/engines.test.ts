// Plan: long

import t from 'tap';
import { engineNames, loadEngine } from '../../src/runtime/sql-threads/engine-loader.ts';
import { engineConformance } from '../suites/conformance/engine.ts';

for (const name of engineNames) {
  t.test(`the build ${name} passes the tests for engines`, (t) => {
    engineConformance(t, {
      make: loadEngine(name),
      makeLimited: (limits) => loadEngine(name, limits)(),
      declaresTypes: name === 'sqlite-wasm',
    });
    t.end();
  });
}

t.test('both builds report the order in which they store a key', (t) => {
  const sql = 'CREATE TABLE t (v, k COLLATE NOCASE UNIQUE, PRIMARY KEY (k DESC)) WITHOUT ROWID';
  for (const name of engineNames) {
    const key = loadEngine(name)().storedKeyOf('t', sql);
    t.strictSame(key, [{ column: 1, collation: 'nocase', isDescending: false }], name);
  }
  t.end();
});
