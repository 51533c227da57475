// Plan: long, alone

import { statSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing, startCNode } from '../interop/c-node.ts';
import {
  fillUntilCheckpoint,
  fingerprint,
  residentFlags as flags,
  residentSteps,
} from './large-data.ts';

t.setTimeout(120_000);

/** Builds a query that scans the rows much more slowly than the server loads them. */
const slowly = (result: string): string => `SELECT ${result} FROM t WHERE (WITH RECURSIVE n(i) AS
  (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 350 + t.id % 2) SELECT max(i) FROM n) > 0`;

t.test('a large database is there after kill -9, and C dqlite can read it, too', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  const sizeOf = (name: string): number =>
    statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  let connection = await SqlConnection.open(server.port, 'large');
  await fillUntilCheckpoint(connection, directory);
  // Make a write after the checkpoint, so that the restart must also replay the log.
  await connection.exec('UPDATE t SET a = randomblob(3900) WHERE id < 9');
  const expected = await connection.query(fingerprint);
  connection.close();
  await server.kill();

  server = await startDaemon({ directory, port, flags });
  t.match(server.log(), /the databases come from the checkpoint/);
  connection = await SqlConnection.open(server.port, 'large');
  // This slow query is still running when the server finishes loading all pages into memory and
  // stops using the checkpoint. It must return the right result regardless.
  const client = await connect({ servers: [server.address], database: 'large', timeoutMs: 90_000 });
  t.same(await client.query(slowly('sum(length(a)) AS bytes')).all(), [
    { bytes: residentSteps * 2048 * 3900 },
  ]);
  client.close();
  t.same(await connection.query(fingerprint), expected);
  t.same(await connection.query('PRAGMA integrity_check'), [['ok']]);

  await t.test('C dqlite', { skip: cNodeMissing() ?? false }, async (t) => {
    connection.close();
    await server.kill();
    const conversion = await dqlited(['convert', directory, '--to', 'c']);
    t.match(conversion.err, /is ready: start C dqlite with it, with the id 1/);
    t.equal(sizeOf('checkpoint'), 0);
    const node = await startCNode({ directory, port });
    const reader = await SqlConnection.open(node.port, 'large');
    t.same(await reader.query(fingerprint), expected);
    reader.close();
    await node.stop();
    server = await startDaemon({ directory, port, flags });
    connection = await SqlConnection.open(server.port, 'large');
    t.same(await connection.query(fingerprint), expected);
  });

  await t.test('a database that has shrunk loses its checkpoint', async () => {
    await connection.exec('DELETE FROM t WHERE id > 10');
    await connection.exec('VACUUM');
    const rowBytes = residentSteps * 800_000;
    await until(
      async () => {
        // Rewrite a tenth of the data until the server takes its next snapshot, which drops the
        // checkpoint. The previous snapshot covered the large database, so the next is due only
        // once the log has grown by a fraction of that size.
        await connection.exec(`INSERT OR REPLACE INTO t VALUES (11, randomblob(${rowBytes}))`);
        return sizeOf('checkpoint') === 0;
      },
      () => 'the checkpoint stays',
    );
  });
  connection.close();
});
