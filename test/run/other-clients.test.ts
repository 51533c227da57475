// Plan: long, both-nodes

import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { smallFileSystem } from '../support/small-file-system.ts';
import { Subscriber } from '../support/subscriber.ts';
import { TokenSigner } from '../support/tokens.ts';
import { until } from '../support/until.ts';
import { Application } from './application.ts';

t.test('an application beside the other features', async (t) => {
  const directory = await temporaryDirectory(t);
  const archive = join(directory, 'archive');
  const daemon = await daemonFor(t, ['--backup-to', archive]);
  const command = (...args: string[]) => dqlited([...args, '--servers', daemon.address]);
  const app = await Application.start(t, [daemon.address]);
  await app.run('CREATE TABLE old (a, b)', 'SELECT * FROM old');

  await t.test('it notices a new database with the same schema cookie', async (t) => {
    t.match(await command('database', 'drop', 'app', '--yes'), { code: 0 });
    await command('sql', 'app', 'CREATE TABLE t (v)');
    await t.rejects(app.run('SELECT * FROM old'), /no such table/);
  });

  await t.test('the feed and live queries report its commits', async (t) => {
    t.match(await command('database', 'set', 'app', 'changes', 'on'), { code: 0 });
    const base = `http://${daemon.address}/app`;
    const feed = await Subscriber.open(t, `${base}/changes`);
    const live = await Subscriber.open(t, `${base}/live`, 'SELECT v FROM t');
    await Promise.all([feed.until(/./), live.until(/./)]);
    await app.run("INSERT INTO t VALUES ('from pages')");
    await t.resolves(Promise.all([feed.until(/from pages/), live.until(/from pages/)]));
  });

  await t.test('the ledger is hidden', async (t) => {
    t.notMatch((await command('database', 'list')).out, /commits/);
    t.match(await command('sql', '.dqlited-commits', 'SELECT 1'), { err: /reserved/ });
  });

  await t.test('the archive restores its commits', async (t) => {
    await until(
      async () => (await dqlited(['backup', 'list', '--from', archive])).code === 0,
      () => 'the server has begun an archive',
    );
    await daemon.stop();
    const file = join(directory, 'restored.db');
    const restored = await dqlited(['restore', '--from', archive, '--database', 'app', file]);
    t.match(restored, { code: 0 }, restored.err);
    t.equal(sqlite(file, 'PRAGMA integrity_check', 'SELECT v FROM t'), 'ok\nfrom pages\n');
  });
});

t.test('a transaction that does not fit on the disk is refused for that reason', async (t) => {
  const directory = await smallFileSystem(t, 64);
  if (directory === undefined) return;
  const daemon = await startDaemon({ directory, flags: ['--memory', '4MiB'] });
  t.teardown(() => daemon.kill());
  const app = await Application.start(t, [daemon.address]);
  await app.run('CREATE TABLE t (v)');
  const body = `WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 900)
      INSERT INTO t SELECT randomblob(100000) FROM c`;
  await t.rejects(app.run(body), { code: 13 });
  await app.untilWarning(/disk/);
  t.equal((await fetch(`http://${daemon.address}/app`, { method: 'POST', body })).status, 503);
  t.equal(await app.value('SELECT count(*) FROM t'), 0);
});

t.test('a token needs its own claim to write pages', async (t) => {
  const signer = new TokenSigner();
  const daemon = await daemonFor(t, signer.flagsWith(join(await temporaryDirectory(t), 'key')));
  const start = (claims: object) =>
    Application.start(t, [daemon.address], { flags: ['--auth-token', signer.token(claims)] });
  const [writer, other] = await Promise.all([start({ dqlited_pages: true }), start({ a: 'rw' })]);
  await writer.run('CREATE TABLE t AS SELECT 1 AS v');
  await t.rejects(other.run('DELETE FROM t'), { code: 8 });
  await other.untilWarning(/needs the permission "pages"/);
  t.equal(await other.value('SELECT v FROM t'), 1);
});
