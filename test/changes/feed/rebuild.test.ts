// Plan: long

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { readIndex } from '../../../src/changes/feed/directory-index.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { cNodeMissing } from '../../suites/interop/c-node.ts';
import { MixedCluster } from '../../suites/mixed/mixed-cluster.ts';
import { errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { isNightly, numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import { randomProgram } from '../diff/program.ts';
import { ExactCopies } from './exact-copies.ts';
import { migratedNames, randomMigrations } from './migrations.ts';
import { Rebuilder } from './rebuilder.ts';
import { command, linesAfter, Subscriber, switchFeed } from './subscriber.ts';

t.setTimeout(900_000);

const seed = testSeed;
const lostDisks = numberSetting('LOST_DISKS', { short: 1, full: 1, nightly: 3 });
/** The rows of the large database, which take 2 kB each, and a cache that cannot hold them. */
const rows = numberSetting('LARGE_ROWS', { short: 1200, full: 1200, nightly: 3000 });
const memory = `${Math.ceil(rows / 750)}MiB`;
const pauseMs = numberSetting('WRITE_PAUSE_MS', { short: 1000, full: 1000, nightly: 100 });
/** Each writer's least number of transactions, however soon the faults are over. */
const minWrites = 30;

/**
 * Runs statements on the current leader and ignores failures, since the feed must report whatever
 * was committed.
 */
async function run(addresses, database, statements) {
  for (const address of addresses) {
    const port = Number(address.split(':')[1]);
    const connection = await SqlConnection.open(port, database).catch(() => undefined);
    if (connection === undefined) continue;
    connection.timeoutMs = 30_000;
    let failures = 0;
    for (const statement of statements) {
      const error = await connection.exec(statement).then(
        () => undefined,
        (error) => error,
      );
      if (error !== undefined) failures++;
      if (error !== undefined && !(error instanceof WireFailure)) break;
    }
    connection.close();
    return failures === 0;
  }
  await pause(100);
  return false;
}

function runOnce(addresses, database, statements) {
  return until(
    () => run(addresses, database, statements),
    () => statements.join('; '),
  );
}

/** Imports a file created by native SQLite. */
async function load(address, database, statements, file) {
  spawnSync('sqlite3', [file], { input: statements.map((one) => `${one};\n`).join('') });
  await command(address, 'import', database, file, '--yes');
}

/** Writes a final row, waits for it to arrive, and compares the copy with native SQLite. */
async function finish(reader, database, addresses, directory) {
  const last = [
    'CREATE TABLE IF NOT EXISTS last(x PRIMARY KEY)',
    "REPLACE INTO last VALUES ('the end')",
  ];
  await runOnce(addresses, database, last);
  await reader.until('the end');
  await reader.stop();
  await reader.check(addresses.join(','), directory);
}

t.test(
  `copies made of the feed equal native SQLite, while servers die and lose their disks (TEST_SEED=${seed})`,
  async (t) => {
    const random = seededRandom(seed);
    const directory = await temporaryDirectory(t);
    const snapshots = ['--snapshot-threshold', '30', '--snapshot-trailing', '30'];
    const servers = await Listed.of(t, 3, ['--memory', memory, ...snapshots]);
    await servers.startAll();
    const { addresses } = servers;
    const all = addresses.join(',');

    const programs = isNightly ? { plain: 0, vacuumed: 1 } : { plain: 0 };
    for (const [name, autoVacuum] of Object.entries(programs)) {
      const [start, ...steps] = randomProgram(random, isNightly ? 2000 : 40).steps;
      await load(
        all,
        name,
        [`PRAGMA auto_vacuum=${autoVacuum}`, ...start],
        join(directory, `${name}.0`),
      );
      programs[name] = steps.filter(Array.isArray);
    }
    // Fill this database with more data than fits in the servers' memory.
    await runOnce(addresses, 'large', [
      'CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, n, body)',
      `REPLACE INTO t SELECT value, 0, hex(randomblob(1000)) FROM generate_series(1, ${rows})`,
    ]);
    // These copies are built from filtered feeds in the typed format, using only the documented
    // rules. Outside the nightly run, they are left to exact-copy.test.ts.
    const migrations = randomMigrations(seededRandom(seed));
    const migrate = (statements) => ['PRAGMA foreign_keys=OFF', ...statements];
    const copies = new ExactCopies(t, 'migrated', addresses, directory, seed);
    const filtered = numberSetting('FILTERED_COPIES', 2);
    if (isNightly) {
      await runOnce(addresses, 'migrated', ['CREATE TABLE IF NOT EXISTS checkpoints (n)']);
      await run(addresses, 'migrated', migrate(migrations.start));
      await switchFeed(all, 'migrated');
      await copies.add();
      for (let count = 0; count < filtered; count++) await copies.addRandom(migratedNames);
    }

    const names = [...Object.keys(programs), 'large'];
    for (const name of names) await switchFeed(all, name);
    const readers = names.map(
      (name, at) => new Rebuilder(name, addresses, seededRandom(seed + at)),
    );
    for (const reader of readers) t.teardown(() => reader.stop());
    for (const reader of readers) await reader.until('"insert"');

    let isWriting = true;
    t.teardown(() => {
      isWriting = false;
    });
    const keepWriting = async (name, next) => {
      for (let count = 0; isWriting || count < minWrites; count++) {
        await run(addresses, name, next());
        if (isWriting) await pause(pauseMs);
      }
    };
    const change = () => [`UPDATE t SET n = n + 1 WHERE id = ${random.int(1, rows)}`];
    const writers = [
      ...Object.entries(programs).map(([name, steps]) =>
        keepWriting(name, () => steps.shift() ?? []),
      ),
      ...(isNightly ? [keepWriting('migrated', () => migrate(migrations.next()))] : []),
      ...sampleOf('LARGE_WRITERS', [1, 2, 3], 1).map(() => keepWriting('large', change)),
    ];

    const leader = await new Cluster(addresses).leader(AbortSignal.timeout(60_000));
    if (isNightly) await servers.kill(addresses.indexOf(leader));
    await runOnce(addresses, 'large', ['UPDATE t SET n = n + 1 WHERE id % 4 = 0']);
    if (isNightly) await servers.start(addresses.indexOf(leader));
    await load(all, 'plain', randomProgram(random, 0).steps[0], join(directory, 'plain.1'));
    // Replace servers with empty ones. The nightly run replaces each in turn, so that no remaining
    // server was present when the first commits were made.
    const firstIndex = Math.min(
      ...readers.map(({ firstCursor }) => Number(firstCursor.split('-')[1])),
    );
    for (let lost = 0; lost < lostDisks; lost++) {
      // The other runs get their failover by starting with the leader.
      const at = isNightly ? lost : (addresses.indexOf(leader) + lost) % 3;
      t.same(errorLines(servers.processes[at]), []);
      await untilThreeVoters(servers);
      await servers.lose(at);
      await servers.start(at);
      await until(
        async () => {
          const feeds = (await readIndex(join(servers.directory(at), 'changes')))?.feeds ?? [];
          const whole = feeds.filter(({ segments }) => segments[0]?.from <= firstIndex);
          return whole.length === names.length + (isNightly ? 1 : 0);
        },
        () => `server ${at} has copied the feeds`,
        3,
      );
    }
    await untilThreeVoters(servers);
    if (isNightly) {
      await Promise.all([0, 1, 2].map((at) => servers.kill(at)));
      await servers.startAll();
    }
    isWriting = false;
    await Promise.all(writers);

    for (const [at, reader] of readers.entries()) {
      const name = names[at];
      await finish(reader, name, addresses, directory);
      t.pass(`${name}: ${reader.changes} changes over ${reader.connections} connections`);
      const [first, ...others] = await Promise.all(
        addresses.map((address) => linesAfter(address, name, reader.firstCursor, 'the end')),
      );
      t.ok(first.length > 10, `${first.length} lines`);
      for (const lines of others)
        t.ok(lines.join() === first.join(), 'all servers have the same lines');
    }
    if (isNightly) {
      await runOnce(addresses, 'migrated', ['REPLACE INTO checkpoints (rowid, n) VALUES (1, 1)']);
      await copies.dump(1);
      t.strictSame(
        await copies.compare(1),
        Array(1 + filtered).fill(1),
        `exact copies after ${copies.alters} alters`,
      );
    }
    t.ok(
      readers.at(-1).linesWithoutCursor > rows / 300,
      'large transactions came in several lines',
    );
    for (const server of servers.processes) t.same(errorLines(server), []);
  },
);

t.test(
  'the feed continues under a C leader, and after its snapshot',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22860, latencyMs: 200 });
    const [first, second] = [await cluster.add('dqlited'), await cluster.add('dqlited')];
    const c = await cluster.add('C');
    const addresses = cluster.members.map(({ address }) => address);
    const { steps } = randomProgram(seededRandom(seed), 60);
    await cluster.transaction('app', ['CREATE TABLE IF NOT EXISTS counter(n)']);
    await switchFeed(first.address, 'app');
    const typed = await Subscriber.open(first.address, 'app/changes?format=typed');
    typed.close();
    t.equal(typed.status, 200, 'a C member does not hold back format 2');
    await cluster.lead(c);
    const reader = new Rebuilder('app', [first.address, second.address], seededRandom(seed));
    t.teardown(() => reader.stop());
    await reader.until('counter');
    for (const step of steps.filter((one) => Array.isArray(one) && one[0] !== 'VACUUM')) {
      await run([c.address], 'app', step);
    }
    await second.process.kill();
    for (let n = 0; n < 60; n++)
      await cluster.transaction('app', [`INSERT INTO counter VALUES (${n})`]);
    await cluster.restart(second);
    await linesAfter(second.address, 'app', reader.firstCursor, '"n":59');
    // Move leadership to a dqlited server before the final comparison, which needs a dump in a
    // single file. A C dqlite server does not produce one.
    await cluster.lead(first);
    await finish(reader, 'app', addresses, cluster.directory);
    t.ok(reader.changes > 200, `${reader.changes} changes`);
    const linesOf = async ({ address }) => {
      const lines = await linesAfter(address, 'app', reader.firstCursor, 'the end');
      return lines.join().replace(/"time":"[^"]+"/g, '');
    };
    t.ok((await linesOf(first)) === (await linesOf(second)), 'both servers have the same lines');
  },
);
