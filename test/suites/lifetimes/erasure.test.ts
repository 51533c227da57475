// Plan: long

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { connect } from '../../../src/client/database.ts';
import { dqlited } from '../../support/command-line.ts';
import { Load } from '../../support/load.ts';
import { filesWithMarkers } from '../../support/marker-scan.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(3_600_000);

const histories = numberSetting('ERASURE_HISTORIES', { short: 3, full: 3, nightly: 100 });
/** With this little memory, databases of 1 MiB get a checkpoint, and larger ones are read from it. */
const flags = ['--memory', '4MiB', '--snapshot-threshold', '64'];

/** Ways to store a marker, and to delete it again. */
const kinds = [
  {
    name: 'a row',
    store: "INSERT INTO t (tag, v) VALUES ('row', ?)",
    erase: "DELETE FROM t WHERE tag = 'row'",
  },
  {
    name: 'an update',
    store: 'UPDATE t SET v = ? WHERE id = 1',
    erase: 'UPDATE t SET v = NULL WHERE id = 1',
  },
  { name: 'an index', store: 'INSERT INTO indexed VALUES (?)', erase: 'DELETE FROM indexed' },
  { name: 'a table', store: 'INSERT INTO doomed VALUES (?)', erase: 'DROP TABLE doomed' },
  {
    name: 'a large value',
    store: "INSERT INTO t (tag, v) VALUES ('large', ?)",
    erase: "DELETE FROM t WHERE tag = 'large'",
    isLarge: true,
  },
];
const schema = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, tag, v)',
  'CREATE TABLE indexed (v UNIQUE)',
  'CREATE TABLE doomed (v)',
  "INSERT INTO t VALUES (1, 'updated', NULL)",
];

function textOf(label: string, outputLength = 18): string {
  return createHash('shake128', { outputLength }).update(label).digest('base64');
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const left = [...items];
  return items.map(() => left.splice(random.int(0, left.length - 1), 1)[0]);
}

t.test('after DELETE, vacuum and compact, no file of any member has the value', async (t) => {
  const cluster = await TestCluster.empty(t, flags);
  await cluster.add();
  await cluster.add();
  const witness = await cluster.add(3, ['--witness']);
  await cluster.untilRoles({ voter: 3 });
  const servers = cluster.addresses.slice(0, 2);
  const run = async (...args: string[]): Promise<string> => {
    const { code, err } = await dqlited([...args, '--servers', servers.join()]);
    assert.equal(code, 0, err);
    return err;
  };
  const scan = (markers: string[]) =>
    Promise.all(cluster.nodes.map(({ directory }) => filesWithMarkers(directory, markers)));
  const seen = { markers: 0, checkpoint: 0, snapshot: 0, log: 0, changes: 0, deltas: 0 };

  for (let seed = testSeed; seed < testSeed + histories; seed++) {
    const random = seededRandom(seed);
    const name = `history${seed}`;
    const isDropped = seed % 3 === 0;
    const database = await connect({ servers, database: name });
    for (const sql of schema) await database.exec(sql);
    if (isDropped) await run('database', 'set', name, 'changes', 'on');
    const kept = textOf(`${seed} kept`);
    await database.exec("INSERT INTO t (tag, v) VALUES ('kept', ?)", [kept]);
    const markers = [];
    const chosen = shuffled(kinds, random).filter(({ isLarge }) => !isLarge || seed % 3 < 2);
    for (const { isLarge, name: kind, store } of chosen) {
      const marker = textOf(`${seed} ${kind}`);
      markers.push(marker);
      const padding = () => textOf(`${seed} padding`, isLarge ? random.int(450_000, 1_800_000) : 0);
      await database.exec(store, [padding() + marker + padding()]);
      for (let left = random.int(0, 12); left > 0; left--) {
        await database.exec('INSERT INTO t (v) VALUES (randomblob(?))', [random.int(10, 9000)]);
      }
    }
    // The markers reach the snapshots and checkpoints in most histories, and only the log in the rest.
    if (seed % 4 !== 3) await run('cluster', 'compact');
    await cluster.untilApplied();
    let before = await scan(markers);
    await until(
      async () => {
        if (!isDropped || before.flat(2).some((file) => file.startsWith('changes/'))) return true;
        before = await scan(markers);
        return false;
      },
      () => 'the feed is on disk',
    );
    t.same(
      before.flat().filter((files) => files.length === 0),
      [],
      `seed ${seed}: every member has every marker`,
    );
    seen.markers += markers.length;
    for (const [place, pattern] of Object.entries({
      checkpoint: /checkpoint/,
      snapshot: /snapshot/,
      log: /\/(open|0{9})/,
      changes: /^changes/,
    })) {
      if (before.flat(2).some((file) => pattern.test(file))) seen[place]++;
    }
    if (random.int(0, 3) === 0) {
      const node = cluster.nodes[random.int(0, 2)];
      await node.process.kill();
      await cluster.start(node, node === witness ? ['--witness'] : []);
    }

    const load = seed % 2 === 0 ? await Load.start(servers, 2) : undefined;
    if (isDropped) await run('database', 'drop', name, '--yes');
    else {
      for (const { erase } of shuffled(chosen, random)) await database.exec(erase);
      await run('database', 'vacuum', name);
    }
    if (existsSync(join(witness.directory, 'deltas'))) seen.deltas++;
    t.match(await run('cluster', 'compact'), 'no earlier data remains');
    await load?.stop();
    load?.close();
    t.same(load?.failed ?? [], [], 'writes go on');
    t.same((await scan(markers)).flat(2), [], `seed ${seed}: no marker is left`);
    if (!isDropped) {
      t.same((await database.query("SELECT v FROM t WHERE tag = 'kept'").all())[0].v, kept);
      // Some databases stay, so that the checkpoints of later histories are incremental.
      if (seed % 10 !== 1) await run('database', 'drop', name, '--yes');
    }
    database.close();
  }
  t.comment(`${histories} histories: ${JSON.stringify(seen)}`);
  t.ok(seen.checkpoint > 0 && seen.snapshot > 0 && seen.changes > 0 && seen.deltas > 0);
});
