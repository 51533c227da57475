// Plan: long

import type { ChildProcess } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { tenantSite } from '../support/tenant-site.ts';
import { until } from '../support/until.ts';

t.setTimeout(900_000);

const count = numberSetting('TENANTS', { short: 6, full: 6, nightly: 1000 });
const pauseMs = numberSetting('WRITE_PAUSE_MS', { short: 400, full: 400, nightly: 0 });

t.test('each file is applied once, although the command and the leader are killed', async (t) => {
  const { addMigration, client, migrate, servers } = await tenantSite(await temporaryDirectory(t));
  t.teardown(() => {
    client.close();
    return servers.kill();
  });
  const names = Array.from({ length: count }, (_, i) => `tenant-${i}`);
  const at = (share: number) => names[Math.floor(share * count)];
  const onAll = <T>(work: (name: string) => Promise<T>) => Promise.all(names.map(work));
  await onAll((name) => client.database(name).exec('PRAGMA user_version = 1'));
  addMigration(
    '1.sql',
    `CREATE TABLE ran (file); INSERT INTO ran VALUES (1);
    CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 'a');
    CREATE TABLE posts (id, user REFERENCES users ON DELETE CASCADE)`,
  );
  t.match(await builtDqlited(migrate), { code: 0 });
  addMigration('2.sql', 'INSERT INTO ran VALUES (2);');
  addMigration(
    '3.sql',
    `INSERT INTO ran VALUES (3);
    CREATE TABLE copy (id INTEGER PRIMARY KEY, name NOT NULL); INSERT INTO copy SELECT * FROM users;
    DROP TABLE users; ALTER TABLE copy RENAME TO users;`,
  );
  addMigration('4.sql', 'INSERT INTO ran VALUES (4);');
  const planted = [0.05, 0.5, 0.95].map(at);
  for (const name of planted)
    await client.database(name).exec('INSERT INTO users VALUES (2, NULL)');

  const acknowledged = new Map(names.map((name) => [name, [] as number[]]));
  let writes = 0;
  let isLoaded = true;
  const load = Array.from({ length: 4 }, async () => {
    while (isLoaded) {
      const id = writes++;
      const name = names[(id * 7) % count];
      await client
        .database(name)
        .exec('INSERT INTO posts VALUES (?, 1)', [id])
        .then(
          () => acknowledged.get(name)?.push(id),
          (error) => t.match(error.code, /^(leadershipLost|connection|busy)$/),
        );
      await pause(pauseMs);
    }
  });
  t.teardown(() => {
    isLoaded = false;
  });
  const column = async (name: string, sql: string) =>
    (await client.database(name).query(sql)).flatMap(Object.values);
  const untilReached = (share: number) =>
    until(
      async () => (await column(at(share), 'SELECT file FROM ran')).length > 1,
      () => `the migration reaches ${at(share)}`,
      5,
    );
  // The command cannot finish before the faults, because it must wait for these locks.
  const hold = async (name: string) => {
    const session = await client.database(name).reserve();
    await session.exec('BEGIN EXCLUSIVE');
    return session;
  };

  const middle = await hold(at(0.45));
  const gate = await hold(names[count - 1]);
  let child: ChildProcess | undefined;
  const killed = builtDqlited(migrate, {
    onStart: (started) => {
      child = started;
    },
  });
  await untilReached(0.1);
  child?.kill('SIGKILL');
  t.match(await killed, { code: null });
  middle.release();
  const copies = [builtDqlited(migrate), builtDqlited(migrate)];
  await untilReached(0.45);
  const leader = await servers.leader();
  await leader.process.kill();
  gate.release();

  for (const { code, err } of await Promise.all(copies)) {
    t.equal(code, 1);
    t.strictSame(
      err.match(/^tenant-.*/gm)?.sort(),
      planted.map((name) => `${name}: 3.sql, line 2: NOT NULL constraint failed: copy.name`).sort(),
      err,
    );
  }
  isLoaded = false;
  await Promise.all(load);
  const found = await onAll(async (name) => {
    const posts = new Set(await column(name, 'SELECT id FROM posts'));
    return {
      ran: await column(name, 'SELECT file FROM ran'),
      recorded: await column(name, 'SELECT name + 0 FROM dqlited_migrations ORDER BY 1'),
      lost: acknowledged.get(name)?.filter((id) => !posts.has(id)),
    };
  });
  const filesOf = (name: string) => (planted.includes(name) ? [1, 2] : [1, 2, 3, 4]);
  t.strictSame(
    found,
    names.map((name) => ({ ran: filesOf(name), recorded: filesOf(name), lost: [] })),
  );
  t.comment(`${count} tenants, ${writes} writes meanwhile`);
});
