// Plan: long

import t from 'tap';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { engineConformance } from '../suites/conformance/engine.ts';
import { builtEngines } from '../support/engines.ts';
import { sampleOf } from '../support/settings.ts';

for (const name of sampleOf('ENGINE_BUILDS', builtEngines, 1)) {
  t.test(`the build ${name} passes the tests for engines`, (t) => {
    engineConformance(t, {
      make: loadEngine(name),
      makeLimited: (limits) => loadEngine(name, limits)(),
      declaresTypes: name !== 'wa-sqlite',
    });
    t.end();
  });
}

t.test('all builds report the order in which they store a key', (t) => {
  const sql = 'CREATE TABLE t (v, k COLLATE NOCASE UNIQUE, PRIMARY KEY (k DESC)) WITHOUT ROWID';
  for (const name of builtEngines) {
    const key = loadEngine(name)().storedKeyOf('t', sql);
    t.strictSame(key, [{ column: 1, collation: 'nocase', isDescending: false }], name);
  }
  t.end();
});
