import t from 'tap';
import { SchemaCopy } from '../../src/schema/schema-copy.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';

t.test('a view that does not survive the rewriting does not prevent that of others', async (t) => {
  const objects = [
    ['table', 't', 'CREATE TABLE t (a)'],
    ['view', 'plain', 'CREATE VIEW plain AS SELECT "cat" AS c, a FROM t'],
    ['view', 'odd', `CREATE VIEW odd AS SELECT * FROM (SELECT "dog") WHERE "dog" = 'dog'`],
  ].map(([type, name, sql]) => ({ type, name, table: name, sql }));
  const copy = new SchemaCopy(loadEngine('sqlite-wasm', {})(), { objects, statistics: [] }, false);
  t.equal(
    copy.requote().find(({ name }) => name === 'plain')?.sql,
    "CREATE VIEW plain AS SELECT 'cat' AS c, a FROM t",
  );
});
