// Plan: long, both-engines

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { until } from '../support/until.ts';

const directory = await temporaryDirectory(t);
const archive = join(directory, 'archive');
const { address } = await daemonFor(t, ['--backup-to', archive, '--backup-interval', '100']);
const run = async (...args: string[]): Promise<string> => {
  const { code, err, out } = await dqlited([...args, '-s', address]);
  if (code !== 0) throw new Error(err);
  return out;
};
const download = async (name: string): Promise<Buffer> =>
  Buffer.from(await (await fetch(`http://${address}/v1/namespaces/${name}/file`)).arrayBuffer());
const secretsIn = (bytes: Buffer): number => bytes.toString('latin1').split('SECRET').length - 1;
const table = (name: string, rows: number, repeats: number): string =>
  `CREATE TABLE ${name} AS WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
    SELECT replace(hex(zeroblob(${repeats})), '00', 'SECRET') || i AS v FROM n; CREATE INDEX ${name}_v ON ${name} (v);`;

t.test('no file of a database has the values that were deleted from it', async (t) => {
  const tables = [table('few', 3, 1), table('many', 50_000, 1), table('wide', 200, 3000)];
  await run('sql', 'app', `${tables.join('')} ${table('changed', 100, 2000)}`);
  t.ok(secretsIn(await download('app')) > 50_000, 'the search finds stored values');
  // The last statement reuses freed pages, and fills them only in part.
  await run(
    ...['sql', 'app'],
    `DELETE FROM few WHERE rowid > 0; DROP TABLE many; DELETE FROM wide; UPDATE changed SET v = 'short';
      CREATE TABLE last AS SELECT randomblob(4200) FROM changed`,
  );
  t.equal(secretsIn(await download('app')), 0, 'a download');
  await run('database', 'copy', 'app', 'copy');
  t.equal(secretsIn(await download('copy')), 0, 'a copy');

  const [dumped, restored] = [join(directory, 'dumped.db'), join(directory, 'restored.db')];
  await run('dump', 'app', dumped);
  await until(
    async () => {
      const restore = ['restore', '--from', archive, '--database', 'app', '--yes', restored];
      const { code } = await dqlited(restore);
      return code === 0 && sqlite(restored, '.tables').includes('last');
    },
    () => 'the archive has the last commit',
  );
  for (const file of [dumped, restored]) {
    t.equal(secretsIn(readFileSync(file)), 0, file);
    t.match(sqlite(file, 'PRAGMA integrity_check', 'SELECT count(*) FROM last'), /^ok\s+100\s*$/);
  }
});

t.test('a vacuum removes what other programs have left, or a client with the pragma', async (t) => {
  const file = join(directory, 'imported.db');
  const leave = `${table('t', 3, 1)} PRAGMA secure_delete=OFF; DELETE FROM t WHERE rowid > 0`;
  sqlite(file, leave);
  await run('import', 'imported', file);
  await run('sql', 'chosen', leave);
  for (const name of ['imported', 'chosen']) {
    t.ok(secretsIn(await download(name)) > 0, name);
    await run('database', 'vacuum', name);
    t.equal(secretsIn(await download(name)), 0);
  }
  t.match(await run('sql', 'chosen', '--format', 'csv', 'PRAGMA secure_delete'), /\s1\s*$/);
});

t.test('a dump keeps every page if the freelist is corrupt', async (t) => {
  await run('sql', 'sound', `${table('kept', 1, 1)} ${table('gone', 1000, 1)} DROP TABLE gone`);
  const bytes = await download('sound');
  // Add the root page of `kept` to the first trunk page.
  const trunk = (bytes.readUInt32BE(32) - 1) * 4096;
  const leaves = bytes.readUInt32BE(trunk + 4);
  bytes.writeUInt32BE(leaves + 1, trunk + 4);
  bytes.writeUInt32BE(2, trunk + 8 + 4 * leaves);
  const file = join(directory, 'corrupt.db');
  writeFileSync(file, bytes);
  await run('import', '--skip-check', 'corrupt', file);
  t.equal(secretsIn(await download('corrupt')), 2, 'the row and its index entry');
});

t.test('a small deletion needs no vacuum before the files are compacted', async (t) => {
  const data = await temporaryDirectory(t);
  let server = await startDaemon({ directory: data });
  t.teardown(() => server.kill());
  const command = (...args: string[]) => dqlited([...args, '-s', server.address]);
  const secrets = () =>
    readdirSync(data, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .reduce(
        (sum, { name, parentPath }) => sum + secretsIn(readFileSync(join(parentPath, name))),
        0,
      );
  await command('sql', 'app', `${table('t', 1, 2000)} DELETE FROM t WHERE rowid = 1`);
  // A running server renames files, so search only while it is stopped.
  t.equal(await server.stop(), 0);
  t.ok(secrets() > 0, 'the log has the value');
  server = await startDaemon({ directory: data });
  t.match(await command('cluster', 'compact'), { code: 0 });
  t.equal(await server.stop(), 0);
  t.equal(secrets(), 0);
});
