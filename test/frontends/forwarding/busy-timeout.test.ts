// Plan: long

import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor } from '../../support/daemon.ts';
import { databaseFor } from '../../support/database.ts';
import { execute, LibsqlStream } from '../../support/libsql.ts';
import { until } from '../../support/until.ts';

const { address } = await daemonFor(t, ['--busy-timeout', '0']);
const url = `http://${address}/app`;
const pragma = 'PRAGMA busy_timeout = 600000';
const insert = 'INSERT INTO t VALUES (1)';

async function open(connections, setup) {
  const database = await databaseFor(t, [address], 'app', { connections });
  await database.exec(setup);
  return database;
}

const holder = await open(1, 'CREATE TABLE t (v)');
const [single, pool] = [await open(1, pragma), await open(4, pragma)];

const writers = {
  'one connection': () => single.exec(insert),
  'a pool': () => pool.exec(insert),
  "a pool's transaction": () => pool.transaction((tx) => tx.exec(insert)),
  "a pool's session": () => pool.session((session) => session.exec(insert)),
  'an HTTP script': () => fetch(url, { method: 'POST', body: `${pragma}; ${insert}; SELECT 1` }),
  'the command line': () => dqlited(['sql', '--servers', address, 'app', `${pragma}; ${insert}`]),
  async 'a libSQL stream'() {
    const stream = new LibsqlStream(url);
    await stream.send(execute(pragma));
    await stream.send(execute(insert));
  },
};

for (const [name, write] of Object.entries(writers)) {
  t.test(`PRAGMA busy_timeout makes ${name} wait for the lock`, async (t) => {
    await holder.exec('BEGIN IMMEDIATE; DELETE FROM t');
    const written = write();
    const sessions = async () => (await fetch(`http://${address}/api/sessions`)).text();
    await until(async () => (await sessions()).includes('the write lock'), 'a waiting writer');
    const other = await fetch(url, { method: 'POST', body: insert });
    t.match(await other.json(), { code: 'SQLITE_BUSY' }, 'other clients do not wait');
    await holder.exec('COMMIT');
    await written;
    t.equal(await holder.query('SELECT count(*) FROM t').value(), 1);
  });
}
