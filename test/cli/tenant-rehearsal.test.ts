// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { atGate, gate } from '../support/gate.ts';
import { numberSetting } from '../support/settings.ts';
import { tenantSite } from '../support/tenant-site.ts';

t.setTimeout(900_000);

const count = numberSetting('TENANTS', { short: 10, full: 10, nightly: 300 });
const pauseMs = numberSetting('WRITE_PAUSE_MS', { short: 200, full: 200, nightly: 0 });

t.test('under load, a rehearsal names what the real run meets, and changes nothing', async (t) => {
  const { addMigration, client, migrate, servers } = await tenantSite(await temporaryDirectory(t));
  t.teardown(() => {
    client.close();
    return servers.kill();
  });
  const names = Array.from({ length: count }, (_, i) => `tenant-${i}`);
  const onAll = <T>(work: (name: string) => Promise<T>) => Promise.all(names.map(work));
  await onAll((name) => client.database(name).exec('PRAGMA user_version = 1'));
  addMigration(
    '1.sql',
    `CREATE TABLE users (id INTEGER PRIMARY KEY, name, email, plan);
    CREATE TABLE posts (id, user REFERENCES users ON DELETE CASCADE);
    CREATE TABLE files (data); CREATE VIRTUAL TABLE search USING fts5 (name);
    CREATE TRIGGER users_search AFTER INSERT ON users BEGIN INSERT INTO search VALUES (new.name); END;
    WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 200)
    INSERT INTO users SELECT i, 'user ' || i, i || '@example.com', 'free' FROM n`,
  );
  t.match(await dqlited(migrate), { code: 0 });
  addMigration(
    '2.sql',
    `CREATE TABLE copy (id INTEGER PRIMARY KEY, name NOT NULL, email, plan);
    INSERT INTO copy SELECT * FROM users;
    DROP TABLE users; ALTER TABLE copy RENAME TO users;`,
  );
  addMigration(
    '3.sql',
    `CREATE UNIQUE INDEX one_email ON users (email); ${gate}
    CREATE TABLE plans (name PRIMARY KEY); INSERT INTO plans VALUES ('free');
    CREATE TABLE subscriptions (user, plan REFERENCES plans DEFERRABLE INITIALLY DEFERRED);
    INSERT INTO subscriptions SELECT id, plan FROM users;
    CREATE TABLE thumbnails AS SELECT * FROM files;`,
  );
  const plants: [sql: string, error: RegExp][] = [
    ['UPDATE users SET name = NULL WHERE id = 7', /^2.sql, line 2: NOT NULL/],
    ["UPDATE users SET email = 'same' WHERE id < 3", /^3.sql, line 1: UNIQUE/],
    ["UPDATE users SET plan = 'gold' WHERE id = 7", /^3.sql: FOREIGN KEY/],
    ['CREATE TABLE plans (own)', /^3.sql, line 2: table plans already exists/],
    ['INSERT INTO files VALUES (zeroblob(3000000))', /^3.sql, line 5: .* max-size/],
  ];
  const planted = plants.map((_, i) => names[Math.floor(((i + 0.5) * count) / plants.length)]);
  for (const [i, [sql]] of plants.entries()) await client.database(planted[i]).exec(sql);
  await client.configure(planted[4], { 'max-size': '4MiB' });

  // Everything but `posts`, which the load writes.
  const state = `SELECT sql FROM sqlite_schema UNION ALL SELECT name FROM dqlited_migrations
    UNION ALL SELECT json_array(id, name, email, plan) FROM users`;
  const before = await onAll((name) => client.database(name).query(state));
  let writes = 0;
  let isLoaded = true;
  t.teardown(() => {
    isLoaded = false;
  });
  const failedWrites: unknown[] = [];
  const load = Array.from({ length: 4 }, async () => {
    while (isLoaded) {
      const id = writes++;
      const write = client
        .database(names[(id * 7) % count])
        .exec('INSERT INTO posts VALUES (?, 1)', [id]);
      await write.catch((error) => failedWrites.push(error));
      await pause(pauseMs);
    }
  });
  const startedAt = performance.now();
  const rehearsal = await builtDqlited([...migrate, '--rehearse', '--json']);
  const tookMs = Math.round(performance.now() - startedAt);
  t.comment(`${count} tenants were rehearsed in ${tookMs} ms, with ${writes} writes meanwhile`);
  isLoaded = false;
  await Promise.all(load);
  t.strictSame([rehearsal.code, failedWrites], [1, []]);
  t.strictSame(await onAll((name) => client.database(name).query(state)), before);
  const posts = await onAll((name) => client.database(name).query('SELECT id FROM posts'));
  t.equal(posts.flat().length, writes);

  // The sizes in the error of max-size depend on how far the load had come.
  const withoutSizes = (output: string) => output.replace(/ from \d+ .B to \d+ .B/g, '');
  const findingsOf = (json: string) =>
    JSON.parse(withoutSizes(json)).map(({ database, error, lost }) => ({ database, error, lost }));
  const found = findingsOf(rehearsal.out);
  const failures = found.filter(({ error }) => error !== undefined);
  t.strictSame(
    failures.map(({ database }) => database),
    planted,
  );
  t.match(
    failures,
    plants.map(([, error]) => ({ error })),
  );
  const trigger = { kind: 'trigger', name: 'users_search', file: '2.sql' };
  t.strictSame(
    found.map(({ lost }) => lost),
    names.map((name) => (name === planted[0] ? [] : [trigger])),
  );

  const leader = await servers.leader();
  const { lastIndex } = await servers.status(leader);
  const text = await dqlited([...migrate, '--rehearse']);
  t.comment(text.out + text.err);
  t.match(
    text.out,
    new RegExp(`trigger users_search, in 2.sql +tenant-0, .* and ${count - 6} more`),
  );
  t.match(text.err, `${count - 5} would be migrated, 5 would fail`);
  t.equal((await servers.status(leader)).lastIndex, lastIndex, 'nothing is logged');

  atGate(() => void leader.process.kill());
  const cutOff = await dqlited([...migrate, '--rehearse', '--json']);
  t.equal(leader.process.running, false);
  t.strictSame(findingsOf(cutOff.out), found, 'a failover changes no finding');
  t.strictSame(await onAll((name) => client.database(name).query(state)), before);

  const real = await dqlited(migrate);
  t.strictSame(
    withoutSizes(real.err)
      .match(/^tenant-\d+: .*/gm)
      ?.sort(),
    // Only a rehearsal takes the time to find the statement that exceeds max-size.
    failures.map(({ database, error }) => `${database}: ${error.replace(', line 5', '')}`).sort(),
  );
  t.match(real.err, `and ${count - 6} more: 2.sql dropped the trigger users_search`);
  const triggers = "SELECT name FROM sqlite_schema WHERE type = 'trigger'";
  const kept = await onAll((name) => client.database(name).query(triggers));
  t.strictSame(
    names.filter((_, i) => kept[i].length > 0),
    [planted[0]],
  );
});
