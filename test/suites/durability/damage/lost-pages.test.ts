// Plan: long

/** A server that has lost every copy of a page stays up, whichever of its parts needs the page. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dataFingerprintStep } from '../../../../src/protocol/report.ts';
import { dqlited } from '../../../support/command-line.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { numberSetting, sampleOf } from '../../../support/settings.ts';
import { until } from '../../../support/until.ts';
import { ask } from '../../../support/web-client.ts';
import { fillAndCompact, filledOnce, flip, named, sql } from './single-server.ts';

t.setTimeout(600_000);

/** Each page, by a text that compression leaves as it is, and that no other page has. */
const pages = { 'a page of rows': 'Qz7#unique', 'the first page': 'Jw9@k%Vb' };
const scan = 'SELECT sum(length(text)) FROM lines';
const fingerprints = numberSetting('LOST_PAGE_FINGERPRINTS', { short: 1, full: 1, nightly: 2 });

/**
 * Returns the first answer to a query. A server that meets a lost page restarts itself once, and the
 * change feed can meet one without a request, as it replays the log.
 */
async function onceServing(port: number, database: string, query: string) {
  let answer: string | Error;
  await until(
    async () => {
      answer = await sql(port, database, query).catch((error) => error);
      return typeof answer === 'string';
    },
    () => `the server answers: ${answer}`,
  );
  return answer;
}

const compacted = await filledOnce(t, async (port, directory) => {
  await sql(port, 'logs', `CREATE TABLE marked (v /* ${pages['the first page']} */)`, 'SELECT 1');
  const set = ['database', 'set', 'logs', 'changes', 'on', '--servers', `127.0.0.1:${port}`];
  assert.equal((await dqlited(set)).code, 0);
  await fillAndCompact(port, directory);
  // Write enough to push the last copy of the first page out of the log.
  const writes = Array.from({ length: 12 }, () => 'REPLACE INTO t VALUES (1, randomblob(300000))');
  await sql(port, 'app', 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)', ...writes, 'SELECT 1');
});

/** Starts a server that has lost the page of `logs` with this text, and has found that out. */
async function afterLoss(t, text: string) {
  const { directory, port, root, start } = await compacted(t);
  const address = `127.0.0.1:${port}`;
  const command = (...args: string[]) => dqlited([...args, '--servers', address]);
  for (const path of named(directory, /^(checkpoint|snapshot-[\d-]+)$/)) flip(path, text);

  const server = await start(['--fingerprint-interval', '10ms']);
  await until(
    async () => {
      await sql(port, 'logs', scan).catch(() => {});
      return !server.running || server.log().includes('a lost page was needed');
    },
    () => `the server has given up on the page: ${server.log()}`,
  );
  await onceServing(port, 'app', 'SELECT count(*) FROM t');
  return { address, command, port, root, server, start };
}

for (const [page, text] of sampleOf('LOST_PAGES', Object.entries(pages), 1)) {
  await t.test(`${page} is lost`, async (t) => {
    const { address, command, port, root, server, start } = await afterLoss(t, text);
    const dumped = join(root, 'logs.db');
    const readers = {
      dump: ['dump', 'logs', dumped],
      copy: ['database', 'copy', 'logs', 'copy'],
      vacuum: ['database', 'vacuum', 'logs'],
      feed: ['watch', 'logs', '--initial', 'all'],
      transaction: ['sql', 'logs', 'BEGIN CONCURRENT; UPDATE lines SET text = 1; COMMIT'],
    };
    for (const [name, args] of Object.entries(readers)) {
      t.equal((await command(...args)).code, 1, `${name} fails`);
      t.equal(await sql(port, 'app', 'SELECT count(*) FROM t'), '1', `the server survives ${name}`);
    }
    t.match((await command(...readers.dump)).err, 'lost a page', 'the dump names the cause');
    t.notOk(existsSync(dumped), 'no partial dump is left');
    t.match(
      (await ask(`http://${address}/logs/live`, { body: scan })).body,
      /I\/O error|cannot be read/,
    );
    t.match((await command('database', 'list')).out, /^app /m);
    t.match((await command('status')).out, 'data_lost');

    const rows = Array.from(
      { length: fingerprints * dataFingerprintStep },
      () => 'INSERT INTO t (v) VALUES (1)',
    );
    t.equal(await sql(port, 'app', ...rows, 'SELECT count(*) FROM t'), String(rows.length + 1));
    t.ok(server.running, 'the server survives its fingerprints');

    t.match(await command('database', 'drop', 'logs', '--yes'), { code: 0 }, 'it can be dropped');
    t.notMatch((await command('database', 'list')).out, /^logs /m);
    const objects = 'SELECT group_concat(name) FROM sqlite_schema';
    t.equal(await sql(port, 'logs', 'CREATE TABLE anew (v)', objects), 'anew', 'its name is free');
    await server.stop();
    await start();
    t.equal(await onceServing(port, 'logs', objects), 'anew', 'the drop outlasts a restart');
    t.equal(await onceServing(port, 'app', 'SELECT count(*) FROM t'), String(rows.length + 1));
  });
}

await t.test('an import replaces a database whose first page is lost', async (t) => {
  const { command, port, root, server, start } = await afterLoss(t, pages['the first page']);
  const file = join(root, 'new.db');
  sqlite(file, "CREATE TABLE lines (text); INSERT INTO lines VALUES ('abc')");
  t.match(await command('import', 'logs', file, '--yes'), { code: 0 });
  t.equal(await sql(port, 'logs', "INSERT INTO lines VALUES ('d')", scan), '4');
  await server.stop();
  await start();
  t.equal(await onceServing(port, 'logs', 'PRAGMA integrity_check'), 'ok');
  t.equal(await onceServing(port, 'logs', scan), '4');
});
