// Plan: long

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import { seededRandom } from '../../src/base/random.ts';
import { connect } from '../../src/client/database.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { isNightly, numberSetting, testSeed } from '../support/settings.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { damaged, pickObject } from './random-damage.ts';
import { directoryPlace, restoredFiles, sqlite3 } from './restored.ts';
import { S3Server, versitygw } from './s3-server.ts';

t.setTimeout(3_600_000);
t.jobs = 2;

const seed = testSeed;
const rounds = numberSetting('DAMAGE_ROUNDS', { short: 1, full: 1, nightly: 15 });

async function namesIn(store, directory = '') {
  const names = [];
  for await (const name of store.list(directory.slice(0, -1))) {
    names.push(
      ...(name.endsWith('/') ? await namesIn(store, directory + name) : [directory + name]),
    );
  }
  return names;
}

/** Inserts the numbers from 1 on, one at a time, and returns the growing list of their times. */
async function startWriting(t, servers, pauseMs) {
  const database = await connect({ servers, database: 'app' });
  await database.exec('CREATE TABLE t (n INTEGER PRIMARY KEY)');
  const writes = [];
  let isOver = false;
  const insert = () =>
    database.exec(`INSERT OR IGNORE INTO t VALUES (${writes.length})`).then(
      () => true,
      () => isOver,
    );
  void (async () => {
    while (!isOver) {
      const write = { beganMs: Date.now(), acknowledgedMs: Number.POSITIVE_INFINITY };
      writes.push(write);
      await until(insert, () => 'a write succeeds');
      write.acknowledgedMs = Date.now();
      do await sleep(300);
      while (!isOver && Date.now() - write.acknowledgedMs < pauseMs());
    }
  })();
  t.teardown(() => {
    isOver = true;
    database.close();
  });
  return writes;
}

async function damageRepeatedly(t, location) {
  t.comment(`TEST_SEED=${seed}`);
  const random = seededRandom(seed);
  const access = location.endpoint ? ['--backup-endpoint', location.endpoint] : [];
  const cluster = await steadyCluster(t, 3, [
    '--backup-to',
    location.to,
    ...access,
    '--backup-verify-interval',
    '5s',
    '--backup-verify-rate',
    '1GiB',
  ]);
  const store = await openLocation(location);
  // Each round reads every object several times. At a constant write rate, a slow round would add
  // objects in proportion to its length, and the rounds would grow exponentially.
  let damagedMs = Date.now();
  const pauseMs = () => (Date.now() - damagedMs) / 5;
  const writes = await startWriting(t, cluster.addresses, pauseMs);
  const countBefore = (field, timeMs) => writes.filter((write) => write[field] < timeMs).length;
  const check = async (beforeMs, fromMs = beforeMs) => {
    const path = (await restoredFiles(t, location, beforeMs)).get('app');
    const [count, max] = sqlite3(path, 'SELECT count(*), max(n) FROM t').split('|').map(Number);
    // The processes' clocks are rounded separately, and may differ by a millisecond.
    const [min, maximum] = [
      countBefore('acknowledgedMs', fromMs - 1),
      countBefore('beganMs', (beforeMs ?? Date.now()) + 1),
    ];
    t.ok(
      count === max && min <= count && count <= maximum,
      `${count} rows, of ${min} to ${maximum}`,
    );
  };
  const verified = async (node) => {
    const sinceMs = Date.now();
    const seen = {};
    await until(
      async () => {
        // Frequent polling would take the CPU from the archive thread, which has a low priority.
        await sleep(500);
        const askedMs = Date.now();
        seen.archive = (await cluster.status(node)).archive;
        return (
          askedMs - seen.archive?.verifiedAgeMs > sinceMs && askedMs - seen.archive.ageMs > sinceMs
        );
      },
      () => `the archive is verified: ${JSON.stringify(seen)}`,
      3,
    );
    return cluster.at(seen.archive.writer);
  };

  let writer = await verified(cluster.nodes[0]);
  for (let round = 0; round < rounds; round++) {
    const names = (await namesIn(store)).filter((name) => !name.includes('/damaged/'));
    for (let count = random.int(1, 3); count > 0; count--) {
      const name = pickObject(random, names);
      const bytes = damaged(random, (await store.get(name))?.bytes);
      t.comment(`${bytes ? 'corrupting' : 'deleting'} ${name}`);
      await (bytes ? store.put(name, bytes) : store.remove(name));
    }
    damagedMs = Date.now();
    const victim = round % 2 === 1 ? writer : undefined;
    await victim?.process.kill();
    writer = await verified(cluster.nodes.find((node) => node !== victim));
    await check(undefined, damagedMs);
    const list = await dqlited(
      ['backup', 'list', '--json', '--from', location.to, ...access],
      location.environment,
    );
    for (const range of JSON.parse(list.out)) {
      const [fromMs, untilMs] = [range.from, range.until].map(Date.parse);
      const times = [fromMs, Math.floor((fromMs + untilMs) / 2), untilMs];
      for (const timeMs of times.filter((one) => one > writes[0].beganMs)) await check(timeMs);
    }
    if (victim) await cluster.start(victim);
  }
}

const places = {
  directory: async (t) => directoryPlace(await temporaryDirectory(t)),
  async bucket(t) {
    const { location } = await S3Server.start(t);
    const store = await openLocation({ ...location, to: 's3://bucket/sizes' });
    await store.put('a/b', Buffer.alloc(3));
    await store.put('a/c/d', Buffer.alloc(40));
    t.equal(await store.sizeOf('a'), 43);
    return location;
  },
};

for (const kind of isNightly ? ['directory', 'bucket'] : ['directory']) {
  const skip = kind === 'bucket' && (versitygw.missing ?? false);
  t.test(`a ${kind} heals while writes and takeovers continue`, { skip }, async (t) =>
    damageRepeatedly(t, await places[kind](t)),
  );
}
