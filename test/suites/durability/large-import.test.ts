// Plan: long, alone

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';

t.setTimeout(180_000);

const kills = numberSetting('IMPORT_KILLS', { short: 1, full: 1, nightly: 4 });
const seed = testSeed;

const memoryMib = numberSetting('IMPORT_MEMORY_MIB', { short: 4, full: 4, nightly: 16 });
/** The rows are page-sized, so the file to import is about four times as large as the memory. */
const rows = 1000 * memoryMib;
const flags = ['--memory', `${memoryMib}MiB`];
const summary = 'SELECT count(*), sum(length(v)), sum(unicode(substr(v, -1))) FROM t';

t.test('a file larger than the memory becomes a database, or nothing changes', async (t) => {
  t.comment(`seed ${seed}`);
  const random = seededRandom(seed);
  const dir = await temporaryDirectory(t);
  const file = join(dir, 'large.db');
  const content = `CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t(v) WITH RECURSIVE n(i) AS
    (VALUES(1) UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) SELECT hex(randomblob(1950)) FROM n`;
  execFileSync('sqlite3', [file, content]);
  const [expected] = JSON.parse(execFileSync('sqlite3', ['-json', file, summary]).toString());
  const newContent = Object.values(expected).join();

  const directory = join(dir, 'data');
  const port = await lastingPort();
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  const load = (name: string, ...more: string[]) =>
    dqlited(['import', '-s', server.address, ...more, name, file, '--yes']);
  const contentOf = async (name: string): Promise<string> => {
    const connection = await SqlConnection.open(port, name);
    const [values = []] = await connection.query(summary);
    t.same(await connection.query('PRAGMA integrity_check'), [['ok']]);
    connection.close();
    return values.join();
  };
  const begin = performance.now();
  t.match(await load('first'), { code: 0 });
  const takesMs = performance.now() - begin;
  t.equal(await contentOf('first'), newContent);

  const connection = await SqlConnection.open(port, 'second');
  await connection.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)');
  await connection.exec("INSERT INTO t(v) VALUES ('old')");
  connection.close();
  const oldContent = await contentOf('second');
  let wholes = 0;
  for (let kill = 0; kill < kills; kill++) {
    const killAfterMs = random.int(0, Math.ceil(takesMs * 1.1));
    // Without a timeout, an interrupted import would wait 15 s for the server to come back.
    const loading = load('second', '--timeout', String(killAfterMs + 1000));
    await pause(killAfterMs);
    await server.kill();
    const { code } = await loading;
    server = await startDaemon({ directory, port, flags });
    const found = await contentOf('second');
    if (found === newContent) wholes++;
    else t.equal(found, oldContent, 'the old content, or the new one');
    // Once an import has been acknowledged, or the imported content has been seen in any round
    // (`wholes` counts these), the old content must never come back.
    if (code === 0 || wholes > 0) t.equal(found, newContent);
  }
  const last = await load('second');
  t.equal(last.code, 0, last.err);
  t.equal(await contentOf('second'), newContent);
});
