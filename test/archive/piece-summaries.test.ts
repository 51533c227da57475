// Plan: long

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { pack } from '../../src/archive/format/packing.ts';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { sampleOf } from '../support/settings.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { ErasureStore, filesIn, type Objects } from './erasure-store.ts';
import { untilArchived } from './key-files.ts';
import { sqlite3 } from './restored.ts';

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
  // The later ones come first, because they have pieces to skip.
  for (const moment of sampleOf('SUMMARY_MOMENTS', moments.slice(0, -2).reverse(), 3)) {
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

t.test('summaries in format 2 are read', async (t) => {
  // Never change this fixture. It has no snapshot, and `small` was written before and after `other`.
  const fixture = join(import.meta.dirname, '../fixtures/archive/summaries-2.tar.gz');
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', fixture, '--no-same-owner', '-C', directory]);
  const objects = filesIn(join(directory, 'archive'));
  const store = await ErasureStore.create(t, false);
  const restored = async (from: Objects) => {
    let pieces = 0;
    const archive = store.archiveOf(from, (name) => {
      if (name.includes('/log/')) pieces++;
    });
    const files = new DatabaseFiles(await temporaryDirectory(t), { only: 'small' });
    const { index, timeMs } = await restore(archive, {}, files, hurriedClock);
    const [{ path }] = files.existing.values();
    const ids = sqlite3(path, 'SELECT group_concat(id) FROM t');
    const state = { ids, index, others: files.skipped.sort(), timeMs };
    files.clear();
    return { pieces, state };
  };
  const skipping = await restored(objects);
  t.equal(skipping.state.ids, '1,2');
  t.ok(skipping.state.others.includes('other'));

  const name = [...objects.keys()].find((one) => one.includes('/summaries/'));
  const stored = JSON.parse(String((await store.contents(objects)).get(name)));
  t.equal(stored.format, 2);
  const later = await pack([Buffer.from(JSON.stringify({ ...stored, format: 99 }))], undefined);
  const reading = await restored(new Map(objects).set(name, later));
  t.strictSame(reading.state, skipping.state, 'summaries in a later format are ignored');
  t.ok(skipping.pieces < reading.pieces, `${skipping.pieces} pieces instead of ${reading.pieces}`);
});
