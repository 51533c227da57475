// Plan: long

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import t, { type Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { lastingPort } from '../support/ports.ts';
import { fill, smallFileSystem } from '../support/small-file-system.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ask } from '../support/web-client.ts';
import {
  assertEqualsDump,
  clientOf,
  followCommand,
  positionOf,
  startFollowing,
  untilCurrent,
} from './following.ts';
import { asOtherUser } from './readers.ts';

const server = await daemonFor(t, ['--query-stall-timeout', '2s']);
const servers = [server.address];
const command = (...args: string[]) => dqlited([...args, '--servers', server.address]);
const manyRows = (count: number) =>
  `INSERT INTO notes SELECT hex(randomblob(1500)) FROM generate_series(1, ${count})`;

/** Gives the database `app` one table with one row, and returns a path for its file. */
async function fresh(t: Test, directory?: string) {
  await command('database', 'drop', 'app', '--yes');
  const database = await clientOf(t, servers);
  await database.batch(['CREATE TABLE notes (text)', "INSERT INTO notes VALUES ('first')"]);
  return { database, path: join(directory ?? (await temporaryDirectory(t)), 'app.db') };
}

/** Opens a connection in another process. The function returns the first line of a result. */
function openReader(t: Test, path: string): (sql: string) => Promise<string> {
  const shell = spawn('sh', ['-c', 'exec sqlite3 "$0" 2>&1', path]);
  t.teardown(() => void shell.kill());
  const lines = createInterface({ input: shell.stdout })[Symbol.asyncIterator]();
  return async (sql) => {
    shell.stdin.write(`${sql};\n`);
    return (await lines.next()).value;
  };
}

function refusalOf(path: string, database = 'app') {
  const { args, command } = followCommand(servers, path, '--timeout', '100');
  const { status, stderr } = spawnSync(command, args.with(1, database), { encoding: 'utf8' });
  return `${status} ${stderr}`;
}

const untilLogged = (follower, pattern: RegExp) =>
  until(
    () => pattern.test(follower.log()),
    () => `${pattern} in ${follower.log()}`,
  );

t.test('an application can wait for its own write, and operators see the command', async (t) => {
  const { path } = await fresh(t);
  const follower = await startFollowing(t, servers, path);
  const read = openReader(t, path);
  for (let count = 2; count < 30; count++) {
    const { headers } = await ask(`http://${server.address}/app`, { body: manyRows(1) });
    await until(
      () => positionOf(path).index >= Number(headers['dqlited-seen']),
      () => 'the position reaches the write',
    );
    t.equal(await read('SELECT count(*) FROM notes'), String(count));
  }
  t.match((await command('sessions')).out, /app .*\(dqlited follow\)/);
  t.match(await read('DELETE FROM notes'), /readonly database/);
  t.equal(await follower.stop(), 0);
  t.match(await read('DELETE FROM notes'), /readonly database/, 'also while nobody follows');
  t.equal(await read('SELECT count(*) FROM notes'), '29');
});

t.test('a reader without write permission can read after the command has ended', async (t) => {
  const { path } = await fresh(t);
  chmodSync(dirname(path), 0o755);
  for (const end of ['stop', 'kill']) {
    await (await startFollowing(t, servers, path))[end]();
    const [program, ...args] = [...asOtherUser, 'sqlite3', '-readonly', path];
    const read = spawnSync(program, [...args, 'SELECT * FROM notes'], { encoding: 'utf8' });
    t.equal(read.stdout + read.stderr, 'first\n', end);
  }
});

t.test('an open reader follows a drop, a new database and an import', async (t) => {
  const { database, path } = await fresh(t);
  const follower = await startFollowing(t, servers, path);
  const read = openReader(t, path);
  t.equal(await read('SELECT * FROM notes'), 'first');
  // The command misses the drop, and the new database has the same schema cookie and root page.
  await follower.kill();
  await command('database', 'drop', 'app', '--yes');
  await database.batch(['CREATE TABLE other (text)', "INSERT INTO other VALUES ('second')"]);
  const resumed = await startFollowing(t, servers, path);
  t.match(await read('SELECT * FROM notes'), /no such table/);
  t.equal(await read('SELECT * FROM other'), 'second');

  await command('database', 'drop', 'app', '--yes');
  await untilLogged(resumed, /app was dropped/);
  t.equal(await read('SELECT count(*) FROM sqlite_schema'), '0');

  const imported = join(dirname(path), 'imported.db');
  sqlite(imported, "CREATE TABLE third (text); INSERT INTO third VALUES ('third')");
  await command('import', 'app', imported);
  await untilCurrent(path);
  t.equal(await read('SELECT * FROM third'), 'third');
});

t.test('no file of another program is overwritten, and a typo creates none', async (t) => {
  const { path } = await fresh(t);
  t.match(refusalOf(path, 'apq'), /^1 waiting: .*\ndqlited: there is no database apq/);
  t.match(refusalOf(join(path, 'a.db')), /^2 dqlited: there is no directory /);
  t.strictSame(readdirSync(dirname(path)), []);
  await command('dump', 'app', path);
  const before = readFileSync(path);
  t.match(refusalOf(path), /^2 dqlited: .* exists, and dqlited follow did not create it/);
  t.ok(before.equals(readFileSync(path)));
  rmSync(path);
  await startFollowing(t, servers, path);
  t.match(refusalOf(path), /^2 dqlited: another dqlited follow is already writing/);
});

t.test('a file that has changed is copied anew', async (t) => {
  const { database, path } = await fresh(t);
  await database.exec(manyRows(50));
  await (await startFollowing(t, servers, path)).stop();
  copyFileSync(path, `${path}.old`);
  const damages = {
    'a changed byte': () => writeSync(openSync(path, 'r+'), '!', 30_000),
    'an older file under a newer WAL': () => copyFileSync(`${path}.old`, path),
  };
  for (const [name, damage] of Object.entries(damages)) {
    damage();
    const follower = await startFollowing(t, servers, path);
    t.match(follower.log(), /changed by another program\ncopying all of app/, name);
    await assertEqualsDump(t, servers, path);
    // The first write causes a checkpoint, and the second one stays in the WAL.
    await database.exec(manyRows(1500));
    const { headers } = await ask(`http://${server.address}/app`, { body: manyRows(1) });
    await until(
      () => positionOf(path).index >= Number(headers['dqlited-seen']),
      () => 'the write arrives',
    );
    await follower.kill();
  }
});

t.test('the command ends if its file is deleted', async (t) => {
  const { path } = await fresh(t);
  const follower = await startFollowing(t, servers, path);
  rmSync(path);
  await untilLogged(follower, /app\.db was deleted or replaced/);
});

t.test('a first copy has no deleted values', async (t) => {
  const { database, path } = await fresh(t);
  await database.exec("INSERT INTO notes SELECT 'secret' || value FROM generate_series(1, 20000)");
  await database.exec('DELETE FROM notes');
  await startFollowing(t, servers, path);
  t.notOk(readFileSync(path).includes('secret'));
  await database.exec(manyRows(200));
  await assertEqualsDump(t, servers, path);
});

t.test('a reader that stays in a transaction keeps its snapshot, and is reported', async (t) => {
  const { database, path } = await fresh(t);
  const follower = await startFollowing(t, servers, path);
  const read = openReader(t, path);
  t.equal(await read('BEGIN; SELECT count(*) FROM notes'), '1');
  await database.exec(manyRows(17_000));
  await untilLogged(follower, /warning: the WAL has \d+ MB/);
  t.equal(sqlite(`file:${path}?mode=ro`, 'SELECT count(*) FROM notes'), '17001\n');
  t.equal(await read('SELECT count(*) FROM notes'), '1');
  t.equal(await read('COMMIT; SELECT count(*) FROM notes'), '17001');
  await untilLogged(follower, /the WAL is small again/);
  t.ok(statSync(`${path}-wal`).size < 10e6);

  const slow = connect(server.port, '127.0.0.1').on('error', () => {});
  t.teardown(() => void slow.destroy());
  slow.write('GET /db/app/pages HTTP/1.0\r\n\r\n');
  await once(slow, 'readable');
  await follower.stop();
  await until(
    async () => !(await command('sessions')).out.includes('follow'),
    () => 'the server gives up on a client that reads nothing',
  );
});

t.test('a full disk leaves a committed state', async (t) => {
  const directory = await smallFileSystem(t, 4);
  if (directory === undefined) return;
  const { database, path } = await fresh(t, directory);
  await database.exec(manyRows(1500));
  t.match(refusalOf(path), /ENOSPC/);
  t.notOk(existsSync(path));
  await database.exec('DELETE FROM notes WHERE rowid > 1');
  await database.exec('VACUUM');
  const follower = await startFollowing(t, servers, path);
  fill(join(directory, 'filler'));
  await database.exec(manyRows(100));
  await untilLogged(follower, /ENOSPC/);
  await follower.kill();
  t.equal(sqlite(path, 'PRAGMA integrity_check', 'SELECT * FROM notes'), 'ok\nfirst\n');
  rmSync(join(directory, 'filler'));
  await startFollowing(t, servers, path);
  await assertEqualsDump(t, servers, path);
});

t.test('a server that was rolled back replaces what it no longer has', async (t) => {
  const base = await temporaryDirectory(t);
  const place = { directory: join(base, 'data'), port: await lastingPort() };
  const path = join(base, 'app.db');
  let only = await startDaemon(place);
  t.teardown(() => only.kill());
  const database = await clientOf(t, [only.address]);
  await database.exec('CREATE TABLE notes (text); CREATE TABLE other (text)');
  await only.stop();
  cpSync(place.directory, join(base, 'copy'), { recursive: true });
  only = await startDaemon(place);
  await database.exec(manyRows(1));
  await (await startFollowing(t, [only.address], path)).stop();
  await only.stop();
  only = await startDaemon({ ...place, directory: join(base, 'copy') });
  const later = await clientOf(t, [only.address]);
  for (let i = 0; i < 5; i++) await later.exec("INSERT INTO other VALUES ('later')");
  await startFollowing(t, [only.address], path);
  await assertEqualsDump(t, [only.address], path);
});

t.test('a rolling restart and an outage need no second copy', async (t) => {
  const cluster = await TestCluster.of(t, 3, ['--snapshot-threshold', '8']);
  const database = await clientOf(t, cluster.addresses);
  await database.exec('CREATE TABLE notes (text)');
  const path = join(await temporaryDirectory(t), 'app.db');
  const follower = await startFollowing(t, cluster.addresses.slice(2), path);
  for (const node of cluster.nodes.toReversed()) {
    await node.process.stop();
    for (let i = 0; i < 10; i++) await database.exec(manyRows(1));
    await untilCurrent(path);
    await cluster.start(node);
  }
  await untilCurrent(path);
  await cluster.kill();
  await untilLogged(follower, /lost contact[^\n]*\n$/);
  t.equal(sqlite(`file:${path}?mode=ro`, 'SELECT count(*) FROM notes'), '30\n');
  await Promise.all(cluster.nodes.map((node) => cluster.start(node)));
  await untilLogged(follower, /regained contact[^\n]*\n$/);
  t.equal(follower.log().match(/copying all/g).length, 1);
  await assertEqualsDump(t, cluster.addresses, path);
});
