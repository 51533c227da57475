// Plan: long

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { ErasureStore, type Objects } from './erasure-store.ts';
import { untilArchived } from './key-files.ts';

t.setTimeout(300_000);

t.test("a restore of one database skips the others' log", async (t) => {
  const store = await ErasureStore.create(t, false);
  const cluster = await steadyCluster(t, 1, store.serverFlags);
  const servers = ['--servers', cluster.addresses[0]];
  const moments: (number | undefined)[] = [undefined];
  const must = async (...args: string[]): Promise<void> => {
    const { code, err } = await dqlited([...args, ...servers]);
    if (code !== 0) throw new Error(err);
    moments.push(Date.now(), Date.now() + 1);
    await untilArchived(cluster, cluster.nodes[0], undefined);
  };
  const fill = (name: string) => must('sql', name, 'CREATE TABLE t AS SELECT randomblob(6e6)');
  await must('sql', 'small', 'CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)');
  await fill('first');
  await must('database', 'drop', 'first', '--yes');
  await fill('second');
  await must('sql', 'small', 'INSERT INTO t VALUES (2)');
  await fill('third');
  const summariesIn = (objects: Objects): string[] =>
    [...objects.keys()].filter((name) => /summaries\/\d/.test(name));
  await until(
    () => summariesIn(store.objects()).length > 0,
    () => 'the summaries are stored',
  );

  // Without snapshots and digests, every restore replays the whole log in one go.
  const objects = new Map([...store.objects()].filter(([name]) => !/snapshots|digests/.test(name)));
  const directory = await temporaryDirectory(t);
  const restored = async (from: Objects, only: string, beforeMs?: number) => {
    let readBytes = 0;
    const archive = store.archiveOf(from, (name) => {
      readBytes += from.get(name)?.length ?? 0;
    });
    const files = new DatabaseFiles(directory, { only });
    const { index, timeMs } = await restore(archive, { beforeMs }, files, hurriedClock);
    const contents = [...files.existing.values()].map(({ path }) => readFileSync(path, 'hex'));
    const others = files.skipped.sort();
    files.clear();
    return { readBytes, state: { contents, index, others, timeMs } };
  };
  const plain = new Map(objects);
  const damaged = new Map(objects);
  for (const name of summariesIn(objects)) {
    plain.delete(name);
    damaged.set(name, randomBytes(100));
  }
  // The archive may not reach the moments after the last write yet.
  for (const moment of moments.slice(0, -2)) {
    const { state } = await restored(plain, 'small', moment);
    t.strictSame((await restored(objects, 'small', moment)).state, state);
  }
  const [skipping, reading] = [await restored(objects, 'small'), await restored(damaged, 'small')];
  t.strictSame(reading.state, skipping.state, 'damaged summaries do no harm');
  t.comment(`${skipping.readBytes} bytes instead of ${reading.readBytes}`);
  t.ok(reading.readBytes > 18e6);
  t.ok(skipping.readBytes < 3e6);

  // Nothing reads the pieces that hold only other databases, so their loss goes unnoticed.
  const copy = await store.copy(t, objects);
  const large = [...objects.keys()].sort().find((name) => objects.get(name).length > 1e6);
  copy.put(large, Buffer.from('damaged'));
  const { out } = await store.run('history', 'small', '--json');
  t.match(await copy.run('history', 'small', '--json'), { code: 0, out });
  const [id] = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line).id)
    .sort((a, b) => b - a);
  t.match(await copy.run('undo', 'small', id, '--yes', ...servers), { code: 0 });
  t.match(await copy.run('restore', '--database', 'second', join(directory, 'out.db')), {
    code: 0,
  });
  t.match(await copy.run('backup', 'verify'), { code: 1, err: /is damaged/ });
});
