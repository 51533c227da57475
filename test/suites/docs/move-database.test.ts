// Plan: long

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { connectCluster } from '../../../src/client/index.ts';
import { daemonFor, program } from '../../support/daemon.ts';
import { textSetting } from '../../support/settings.ts';
import { ask } from '../../support/web-client.ts';

t.setTimeout(300_000);

const script = join(import.meta.dirname, '../../../examples/move-database/move.mjs');
const [from, to] = await Promise.all([daemonFor(t), daemonFor(t)]);
const [old, fresh] = await Promise.all(
  [from, to].map(({ address }) => connectCluster({ servers: [address] })),
);
t.teardown(() => {
  old.close();
  fresh.close();
});

function move(name: string) {
  const env = {
    LD_PRELOAD: textSetting('LD_PRELOAD', ''),
    PATH: [dirname(program), dirname(process.execPath), textSetting('PATH', '')].join(delimiter),
  };
  const args = [script, name, '--from', from.address, '--to', to.address];
  const child = spawn(process.execPath, args, { env });
  const ended = Promise.all([once(child, 'exit'), text(child.stderr)]);
  return { child, ended: ended.then(([[code], err]) => ({ code, err })) };
}

t.test('no write is lost, and a stale client can neither write nor create it anew', async (t) => {
  const stale = old.database('acme');
  await stale.exec('CREATE TABLE t (n)');
  await old.configure('acme', { 'max-size': '10MB' });
  const { child, ended } = move('acme');
  const asked = Promise.race([once(child.stdout, 'data'), ended]);
  let written = 0;
  const writeUntilRefused = async (): Promise<void> => {
    for (; child.exitCode === null; written++)
      await stale.exec('INSERT INTO t VALUES (?)', [written]);
  };
  await t.rejects(writeUntilRefused, { message: /read-only/ });
  t.match(String(await asked), /Point the application/);
  const count = 'SELECT count(*) AS n FROM t';
  t.strictSame(await stale.query(count), [{ n: written }], 'reads go on');
  t.strictSame(await fresh.database('acme').query(count), [{ n: written }]);
  t.match(await fresh.configure('acme'), { 'max-size': '10MB', access: 'read-write' });
  await fresh.database('acme').exec('INSERT INTO t VALUES (-1)');
  child.stdin.end('\n');
  t.strictSame(await ended, { code: 0, err: '' });

  const create = 'CREATE TABLE IF NOT EXISTS t (n)';
  await t.rejects(stale.exec(create), { message: /suspended/ });
  t.match(await ask(`http://${from.address}/acme`, { body: create }), { status: 403 });
  const { body } = await ask(`http://${from.address}/acme/dump`);
  t.notMatch(body, /CREATE TABLE/, 'the old copy is empty');
  t.match(body, /COMMIT/);
});

t.test('a database of the same name is kept, and the old one stays writable', async (t) => {
  await old.database('taken').exec('CREATE TABLE mine (n)');
  await fresh.database('taken').exec('CREATE TABLE theirs (n)');
  t.match(await move('taken').ended, { code: 1, err: /exists/ });
  await old.database('taken').exec('INSERT INTO mine VALUES (1)');
  await fresh.database('taken').exec('INSERT INTO theirs VALUES (1)');
});
