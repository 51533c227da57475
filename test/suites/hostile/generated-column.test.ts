// Plan: long, both-engines

import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { SqlConnection } from '../../support/sql-connection.ts';

t.test('an endless call in a generated column times out, and the server lives', async (t) => {
  const { port } = await daemonFor(t, ['--statement-timeout', '2s']);
  const client = await SqlConnection.open(port, 'app');
  t.teardown(() => client.close());
  const document = (key) => `{${Array.from({ length: 35_000 }, (_, i) => `"${key}${i}":1`)}}`;
  await client.exec("CREATE TABLE texts (a, b); INSERT INTO texts VALUES ('{}', '{}')");
  await client.exec('INSERT INTO texts VALUES (?, ?)', [document('a'), document('b')]);
  // Repeat the call, so that no machine finishes in time.
  const merged = `${'json_patch('.repeat(200)}a${', b)'.repeat(200)}`;
  await client.exec(`ALTER TABLE texts ADD COLUMN merged AS (${merged})`);
  const select = 'SELECT merged FROM texts WHERE rowid = ?';
  t.same(await client.query(select, [1n]), [['{}']]);
  await t.rejects(client.query(select, [2n]), /statement-timeout/);
  t.same(await client.query(select, [1n]), [['{}']]);
});
