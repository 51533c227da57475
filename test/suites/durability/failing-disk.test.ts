// Plan: long

import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { Database } from '../../../src/client/database.ts';
import { askControl } from '../../../src/observe/control.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { InjectedDaemon, noStrace } from '../../support/injected-daemon.ts';
import { freePort, type ServerProcess } from '../../support/server-process.ts';
import { sampleOf } from '../../support/settings.ts';
import { fill, smallFileSystem } from '../../support/small-file-system.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { noDiskHandover } from '../../support/test-cluster.ts';

t.setTimeout(240_000);

/** The disk size. A server's preallocated log segments take up half of it. */
const diskMib = 48;

const insert = 'INSERT INTO t (body) VALUES (randomblob(65536))';

/** Inserts up to `max` rows, stopping at the first failure. */
async function insertUntilRefused(
  connection: SqlConnection,
  max: number,
): Promise<{ acknowledged: number; refusal: WireFailure | undefined }> {
  for (let acknowledged = 0; acknowledged < max; acknowledged++) {
    try {
      await connection.exec(insert);
    } catch (error) {
      if (error instanceof WireFailure) return { acknowledged, refusal: error };
      throw error;
    }
  }
  return { acknowledged: max, refusal: undefined };
}

/** Kills the server at the end of the test. */
function killLater(t: Test, daemon: ServerProcess): ServerProcess {
  t.teardown(() => daemon.kill());
  return daemon;
}

t.test(
  'a server with a full disk refuses writes, answers reads, and recovers by itself',
  async (t) => {
    const place = await smallFileSystem(t, diskMib);
    if (place === undefined) return;
    const directory = join(place, 'data');
    mkdirSync(directory);
    const daemon = killLater(t, await startDaemon({ directory }));
    const connection = await SqlConnection.open(daemon.port, 'app');
    await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, body BLOB)');
    const before = await insertUntilRefused(connection, 10);
    fill(join(place, 'filler'));
    const full = await insertUntilRefused(connection, 1000);
    const acknowledged = BigInt(before.acknowledged + full.acknowledged);

    t.match(full.refusal, { code: 13, message: /no space left/ });
    t.same(await connection.query('SELECT count(*) FROM t'), [[acknowledged]]);
    t.match(await askControl(directory, 'status', 5000), { lacksSpace: true, state: 'leader' });
    const errors = errorLines(daemon);
    t.equal(errors.length, 1, errors.join('\n'));
    t.match(errors[0], /no space left on the device/);

    rmSync(join(place, 'filler'));
    await until('writes are accepted again', async () => {
      return (await insertUntilRefused(connection, 1)).acknowledged === 1;
    });
    t.match(await askControl(directory, 'status', 5000), { lacksSpace: false, state: 'leader' });
    connection.close();
    await daemon.kill();

    const again = killLater(t, await startDaemon({ directory, port: daemon.port }));
    const reader = await SqlConnection.open(again.port, 'app');
    t.same(await reader.query('SELECT count(*) FROM t'), [[acknowledged + 1n]]);
    reader.close();
    t.equal(await again.stop(), 0);
  },
);

/** Resolves when `check` returns true. `what` describes the condition. */
async function until(what: string, check: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + 60_000;
  while (!(await check())) {
    if (performance.now() > deadline) throw new Error(`waited too long until ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

t.test(
  'a follower with a full disk does not stop the others, can vote, and catches up by itself',
  async (t) => {
    const place = await smallFileSystem(t, diskMib);
    if (place === undefined) return;
    const full = join(place, 'data');
    const [first, second] = [await temporaryDirectory(t), await temporaryDirectory(t)];
    mkdirSync(full);
    const leader = killLater(
      t,
      await startDaemon({ directory: first, id: 1, flags: noDiskHandover }),
    );
    const join1 = ['--join', leader.address, ...noDiskHandover];
    const other = killLater(t, await startDaemon({ directory: second, id: 2, flags: join1 }));
    killLater(t, await startDaemon({ directory: full, id: 3, flags: join1 }));
    const voters = async (): Promise<number> => {
      const { servers } = await askControl(first, 'status', 5000);
      return servers.filter(({ role }) => role === 'voter').length;
    };
    await until('all three servers are voters', async () => (await voters()) === 3);
    const connection = await SqlConnection.open(leader.port, 'app');
    await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, body BLOB)');
    await insertUntilRefused(connection, 10);
    fill(join(place, 'filler'));
    const status = () => askControl(full, 'status', 5000);
    let rows = 10;
    for (; !(await status()).lacksSpace; rows += 10) {
      const { refusal } = await insertUntilRefused(connection, 10);
      if (refusal !== undefined) throw refusal;
    }
    const { refusal } = await insertUntilRefused(connection, 50);
    rows += 50;
    t.equal(refusal, undefined, 'the majority accepts writes');
    connection.close();

    // Kill the other follower, so that the leader needs the vote of the server with the full disk.
    // That server cannot become leader itself, because its log is out of date.
    await other.kill();
    const before = await status();
    await leader.kill();
    const again = killLater(
      t,
      await startDaemon({ directory: first, id: 1, port: leader.port, flags: noDiskHandover }),
    );
    await until('the full server has voted for a leader', async () => {
      const { leader, lacksSpace, term } = await status();
      return lacksSpace && leader?.id === 1n && term > before.term;
    });

    rmSync(join(place, 'filler'));
    await until('the server that was full has caught up', async () => {
      const [mine, theirs] = [await status(), await askControl(first, 'status', 5000)];
      return !mine.lacksSpace && mine.lastIndex === theirs.lastIndex && theirs.ready;
    });
    const reader = await SqlConnection.open(again.port, 'app');
    t.same(await reader.query('SELECT count(*) FROM t'), [[BigInt(rows)]]);
    reader.close();
  },
);

t.test('a leader with a full disk hands over to a server with space, once', async (t) => {
  const place = await smallFileSystem(t, diskMib);
  if (place === undefined) return;
  const full = join(place, 'data');
  mkdirSync(full);
  const first = killLater(t, await startDaemon({ directory: full, id: 1, flags: noDiskHandover }));
  const flags = ['--join', first.address, ...noDiskHandover];
  const [second, third] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const others = [
    killLater(t, await startDaemon({ directory: second, id: 2, flags })),
    killLater(t, await startDaemon({ directory: third, id: 3, flags })),
  ];
  const status = () => askControl(full, 'status', 5000);
  await until('all three servers are voters', async () => {
    return (await status()).servers.filter(({ role }) => role === 'voter').length === 3;
  });
  const connection = await SqlConnection.open(first.port, 'app');
  await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, body BLOB)');
  fill(join(place, 'filler'));
  const { acknowledged, refusal } = await insertUntilRefused(connection, 1000);
  t.match(refusal, { code: 10250 }, 'the client is told to find the new leader');
  connection.close();

  const servers = [first, ...others].map(({ address }) => address);
  const client = new Database({ servers, database: 'app' });
  t.teardown(() => client.close());
  for (let more = 0; more < 20; more++) await client.exec(insert);
  const { lacksSpace, leader, term } = await status();
  t.equal(lacksSpace, true);
  t.not(leader?.id, 1n);

  rmSync(join(place, 'filler'));
  await until('the server that was full has caught up', async () => {
    const mine = await status();
    const theirs = await askControl(second, 'status', 5000);
    return !mine.lacksSpace && mine.appliedIndex === theirs.lastIndex;
  });
  t.match(await status(), { term, leader }, 'the leader has not changed again');
  const rows = client.query('SELECT count(*) AS count FROM t');
  for await (const { count } of rows) t.equal(count, acknowledged + 20);
});

const injections: readonly [what: string, backend: string, injection: string][] = [
  ['a write of the log', 'thread', 'pwritev2:error=EIO:when=30+'],
  ['a sync', 'node', 'fsync:error=EIO:when=14+'],
  ['a write and its sync', 'node', 'pwrite64:error=EIO:when=60+'],
];

t.test(
  'an error of the disk ends the process with one line in the log',
  { skip: noStrace },
  async (t) => {
    for (const [what, backend, injection] of sampleOf('DISK_ERRORS', injections, 2)) {
      const directory = await temporaryDirectory(t);
      const port = await freePort();
      const flags = ['--disk-backend', backend];
      const failing = new InjectedDaemon({ directory, port, flags }, injection);
      t.teardown(() => failing.kill());
      await Promise.race([failing.ready, failing.ended]);
      let acknowledged = 0n;
      try {
        const connection = await SqlConnection.open(port, 'app');
        await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, body BLOB)');
        for (; acknowledged < 2000n; acknowledged++) await connection.exec(insert);
        connection.close();
      } catch {
        // The client may see any error when the server exits.
      }
      t.equal(await failing.ended, 1, `${what}: ${failing.log}`);
      const fatal = failing.log.split('\n').filter((line) => /"level":(50|60|"error")/.test(line));
      t.equal(fatal.length, 1, `${what}: ${fatal.join('\n')}`);
      t.match(fatal[0], /EIO/, what);

      const again = killLater(t, await startDaemon({ directory, port }));
      const reader = await SqlConnection.open(port, 'app');
      const rows = await reader.query('SELECT count(*) FROM t');
      const found = rows[0]?.[0] as bigint;
      t.ok(found === acknowledged || found === acknowledged + 1n, `${what}: ${found} rows`);
      t.comment(`${what}: ${acknowledged} acknowledged, ${found} found`);
      reader.close();
      t.equal(await again.stop(), 0);
    }
  },
);
