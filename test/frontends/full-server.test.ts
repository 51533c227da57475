// Plan: long

import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect, connectCluster, type Database, signToken } from '../../src/client/index.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { execute, statement } from '../support/libsql.ts';
import { ask, HranaSocket } from '../support/web-client.ts';

t.setTimeout(300_000);

const limit = 20;
const { privateKey: key, publicKey } = generateKeyPairSync('ed25519');
const keyFile = join(await temporaryDirectory(t), 'jwt.pub');
writeFileSync(keyFile, publicKey.export({ type: 'spki', format: 'pem' }));
const flags = ['--jwt-key-file', keyFile, '--max-connections', String(limit)];
const { address } = await daemonFor(t, flags);
const tokenOf = (...databases: string[]): string => signToken({ key, databases });

function open(database: string): Promise<Database> {
  return connect({ servers: [address], database, authToken: tokenOf(database), connections: 1 });
}

/** Opens connections until one is refused. */
async function leak(database: string): Promise<{ held: Database[]; message: string }> {
  for (const held: Database[] = []; ; ) {
    try {
      held.push(await open(database));
    } catch (error) {
      return { held, message: (error as Error).message };
    }
  }
}

/** Returns the status with which each HTTP front end answers a query. */
async function statuses(database: string): Promise<Record<string, number>> {
  const sql = 'SELECT 1';
  const bodies = {
    '': sql,
    '/v1/execute': { stmt: statement(sql) },
    '/v1/batch': { batch: { steps: [{ stmt: statement(sql) }] } },
    '/v2/pipeline': { requests: [execute(sql), { type: 'close' }] },
    '/v3/pipeline': { requests: [execute(sql), { type: 'close' }] },
    '/dump': undefined,
  };
  const token = tokenOf(database);
  const found: Record<string, number> = {};
  for (const [path, body] of Object.entries(bodies))
    found[path] = (await ask(`http://${address}/${database}${path}`, { body, token })).status;
  return found;
}

const distinct = (found: object): unknown[] => [...new Set(Object.values(found))];

t.test(
  'a call to a database that the token may not open never reaches the previous one',
  async (t) => {
    const authToken = tokenOf('a', 'b', 'c', 'd');
    const cluster = await connectCluster({ servers: [address], authToken, connections: 1 });
    t.teardown(() => cluster.close());
    for (const name of ['d', 'c', 'b', 'a'])
      await cluster.database(name).exec('CREATE TABLE t (x)');
    const other = cluster.database('other');
    const calls = [
      () => other.exec('INSERT INTO t VALUES (1)'),
      () => other.query('SELECT * FROM t').all(),
      () => other.batch(['INSERT INTO t VALUES (1)']),
      () => other.transaction((tx) => tx.exec('INSERT INTO t VALUES (1)')),
      () => other.check(),
    ];
    for (const call of calls) {
      await t.rejects(call, { code: 'refused', message: /may not open/ });
      t.strictSame(await cluster.database('a').query('SELECT * FROM t'), []);
    }
  },
);

t.test('one tenant cannot take all connections, and a full server answers 503', async (t) => {
  const { held, message } = await leak('a');
  t.teardown(() => {
    for (const database of held) database.close();
  });
  t.equal(held.length, 0.9 * limit);
  t.match(message, /reserved for other databases/);
  t.strictSame(distinct(await statuses('a')), [503]);
  t.strictSame(distinct(await statuses('b')), [200]);

  held.push(await open('b'), await open('c'));
  await t.rejects(open('d'), { message: 'too many connections: see --max-connections' });
  const found = await statuses('d');
  t.strictSame(distinct(found), [503], JSON.stringify(found));
  const token = tokenOf('d');
  const body = { batch: { steps: [{ stmt: statement('SELECT 1') }] } };
  t.match(await ask(`http://${address}/d/v3/cursor`, { body, token }), { status: 503 });
  t.match(await ask(`http://${address}/d/live`, { body: 'SELECT 1', token }), { status: 503 });
  await t.rejects(HranaSocket.withStream(`ws://${address}/d`, token), /503/);
  t.match(await ask(`http://${address}/readyz`), { status: 200 });
  for (const database of held) await database.query('SELECT * FROM t');
});
