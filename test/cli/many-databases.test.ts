// Plan: long

import { readdirSync } from 'node:fs';
import t from 'tap';
import { DatabaseConnection } from '../../src/client/database-connection.ts';
import { Connection } from '../../src/wire/connection.ts';
import { builtDqlited } from '../support/built-program.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { numberSetting } from '../support/settings.ts';

t.setTimeout(300_000);

const count = numberSetting('DATABASES', { short: 60, full: 60, nightly: 2000 });
const daemon = await daemonFor(t);

async function create(name: string, schema: string): Promise<void> {
  const database = await DatabaseConnection.open(await Connection.open(daemon.address), name);
  await database.exec(schema, []);
  database.close();
}

const numbers = Array.from({ length: count }).keys();
await Promise.all(
  Array.from({ length: 24 }, async () => {
    for (const i of numbers) await create(`d${i}`, 'CREATE TABLE t(a)');
  }),
);
// Create a schema that spans many pages. It includes definitions that overflow a page, and objects
// such as a view that must not be counted as tables.
const tables = Array.from(
  { length: 300 },
  (_, i) => `CREATE TABLE t${i}(a UNIQUE /* ${'x'.repeat(20 * i)} */)`,
);
await create(
  'wide',
  `BEGIN; ${tables.join(';')}; CREATE TABLE sqlite(id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE VIEW v AS SELECT 1; COMMIT`,
);

t.test('the list takes a few requests, however many databases there are', async (t) => {
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  const { out } = await builtDqlited([
    'database',
    'list',
    '--json',
    '-s',
    proxy.addresses.join(),
    '--timeout',
    '120000',
  ]);
  const listed = JSON.parse(out).map(({ tables }) => tables);
  t.strictSame(listed, [...Array(count).fill(1), 301]);
  t.ok(proxy.counts.requests < 20, `${proxy.counts.requests} requests`);
});

t.test('all dumps share one connection', async (t) => {
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  const directory = await temporaryDirectory(t);
  t.match(await builtDqlited(['dump', '--all', directory, '-s', proxy.addresses.join()]), {
    code: 0,
  });
  t.equal(readdirSync(directory).length, count + 1);
  t.ok(proxy.counts.connections < 10, `${proxy.counts.connections} connections`);
});
