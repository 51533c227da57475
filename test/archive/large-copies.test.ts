// Plan: long

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';

// Set LARGE_MEGABYTES=600 to test a database that is larger than any log entry can be.
// Every default exceeds the 16 MiB that a restore caches.
const megabytes = numberSetting('LARGE_MEGABYTES', { short: 18, full: 18, nightly: 24 });

t.setTimeout(120_000 + 1000 * megabytes);

t.test('copies and restored databases have no largest size', async (t) => {
  const directory = await temporaryDirectory(t);
  const to = join(directory, 'archive');
  const daemon = await daemonFor(t, ['--backup-to', to, '--backup-interval', '100']);
  const run = async (...args: string[]): Promise<string> => {
    const { code, err, out } = await dqlited([...args, '-s', daemon.address]);
    if (code !== 0) throw new Error(err);
    return out;
  };
  const file = join(directory, 'app.db');
  const rows = `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${megabytes * 250})`;
  const fill = `CREATE TABLE t AS ${rows} SELECT i, randomblob(3900) AS v FROM n`;
  execFileSync('sqlite3', [file, 'PRAGMA synchronous=OFF', fill]);
  await run('import', 'app', file);
  await run('database', 'copy', 'app', 'copy');
  const restore = ['restore', '--from', to, '--database', 'app', '--as', 'restored'];
  await until(
    () =>
      run(...restore).then(
        () => true,
        () => false,
      ),
    () => 'the database is in the archive',
  );
  const sums = 'SELECT count(*), sum(i), sum(unicode(hex(v)) * i) FROM t';
  const expected = execFileSync('sqlite3', ['-csv', file, sums], { encoding: 'utf8' }).trim();
  for (const name of ['app', 'copy', 'restored']) {
    t.match(await run('sql', name, sums, '--format', 'csv'), expected, name);
  }
});
