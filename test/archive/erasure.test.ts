// Plan: long

import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { holderOf } from '../../src/archive/format/holder.ts';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { auditOf } from '../support/audit.ts';
import { builtRelease } from '../support/built-release.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { lastRelease } from '../support/releases.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ErasureStore, filesIn } from './erasure-store.ts';
import { keyA, keyB, keyFileOf, untilArchived } from './key-files.ts';

t.setTimeout(3_600_000);

const memberCount = numberSetting('ERASURE_MEMBERS', { short: 1, full: 1, nightly: 3 });
const momentCount = numberSetting('ERASURE_MOMENTS', { short: 4, full: 4, nightly: 20 });
/** The erasure is killed after every this many changes to the store, unless it has many tenants. */
const killStride = numberSetting('ERASURE_KILL_STRIDE', { short: 8, full: 8, nightly: 1 });

const layouts = [
  { isBucket: false, isEncrypted: true, isOld: false },
  { isBucket: true, isEncrypted: false, isOld: false },
  { isBucket: false, isEncrypted: true, isOld: true },
  { isBucket: true, isEncrypted: true, isOld: false },
  { isBucket: false, isEncrypted: false, isOld: false },
  { isBucket: true, isEncrypted: true, isOld: false, tenantCount: 100 },
];

const marker = `m${randomBytes(12).toString('hex')}`;
const isTenants = (name: string): boolean => name.includes('gone-');

/** Restores the cluster to each moment, and returns the last entry and the hash of each database. */
async function statesOf(t: Test, store: ErasureStore, moments: readonly number[]) {
  const states = [];
  const directory = await temporaryDirectory(t);
  for (const beforeMs of moments) {
    const files = new DatabaseFiles(join(directory, String(states.length)));
    const { index, timeMs } = await restore(
      await store.archive(),
      { beforeMs },
      files,
      hurriedClock,
    );
    const hashes = [...files.existing].map(([name, { path }]) => [
      name,
      createHash('sha256').update(readFileSync(path)).digest('hex'),
    ]);
    files.clear();
    states.push({ index, timeMs, hashes: hashes.sort() });
  }
  return states;
}

function withoutTenants(states: Awaited<ReturnType<typeof statesOf>>) {
  return states.map((one) => ({ ...one, hashes: one.hashes.filter(([name]) => !isTenants(name)) }));
}

for (const layout of sampleOf('ERASURE_LAYOUTS', layouts, 1)) {
  t.test(`an erasure leaves nothing, and harms no other: ${JSON.stringify(layout)}`, async (t) => {
    const { tenantCount = 2 } = layout;
    const tenants = Array.from({ length: tenantCount }, (_, at) => `gone-${at}`);
    const erase = ['backup', 'erase', ...tenants, '--yes'];
    const keyFile = layout.isEncrypted ? await keyFileOf(t, keyA) : undefined;
    const store = await ErasureStore.create(t, layout.isBucket, keyFile?.path);
    const cluster = await TestCluster.empty(t);
    let flags = store.serverFlags;
    const { commandLine } = cluster;
    cluster.commandLine = (one) => commandLine({ ...one, flags: [...one.flags, ...flags] });
    if (layout.isOld) cluster.command = builtRelease(lastRelease().commit);
    await cluster.populate(memberCount);
    const servers = ['--servers', cluster.addresses.join()];
    const must = async (...args: string[]): Promise<string> => {
      const { code, err, out } = await dqlited([...args, ...servers]);
      if (code !== 0) throw new Error(`dqlited ${args.join(' ')}: ${err}`);
      return out;
    };
    const restart = async (): Promise<void> => {
      for (const node of cluster.nodes) {
        await node.process.stop();
        await cluster.start(node);
      }
    };
    const moments: number[] = [];
    const work = async (): Promise<void> => {
      for (let round = 0; round < momentCount / 2; round++) {
        // The leader logs a note with the table's name before this transaction.
        const reuse = `BEGIN; DELETE FROM ${marker} WHERE id = 1; INSERT INTO ${marker} VALUES (1, '${marker}' || random()); COMMIT`;
        await must('sql', tenants[round % tenantCount], reuse);
        await must('sql', 'stays', 'INSERT INTO t VALUES (NULL, hex(randomblob(3000)))');
        await must('sql', tenants[0], `INSERT INTO ${marker} VALUES (NULL, '${marker}')`);
        moments.push(Date.now() + 1);
        if (round === 0) await must('backup', 'snapshot');
        await must('sql', 'stays', 'UPDATE t SET text = random() WHERE id = 1');
      }
    };

    await must('sql', 'stays', 'CREATE TABLE t (id INTEGER PRIMARY KEY, text)');
    for (const name of tenants) {
      const create = `CREATE TABLE ${marker} (id INTEGER PRIMARY KEY, text)`;
      await must(
        'sql',
        name,
        `BEGIN; ${create}; INSERT INTO ${marker} VALUES (1, '${marker}'); COMMIT`,
      );
    }
    await work();
    const dump = join(await temporaryDirectory(t), 'dump.db');
    await must('dump', tenants[0], dump);
    await must('import', tenants[0], dump, '--yes');
    await must('backup', 'snapshot');
    if (keyFile) {
      keyFile.write(keyB, keyA);
      await restart();
      await untilArchived(cluster, cluster.nodes[0], keyB, store.location);
    } else {
      // The log that is written without an archive is gone by the time that there is one again.
      flags = [];
      await restart();
      await must('sql', 'stays', 'DELETE FROM t WHERE id = 2');
      await must('cluster', 'compact');
      flags = store.serverFlags;
      await restart();
      await must('backup', 'snapshot');
    }
    await work();
    t.match(await store.run(...erase), { code: 2, err: /"gone-0" is live/ });
    for (const name of tenants) await must('database', 'drop', name, '--yes');
    await must('backup', 'snapshot');
    t.equal((await (await store.archive()).timelines()).length, 2);

    const expected = withoutTenants(await statesOf(t, store, moments));
    const history = (await store.run('history', 'stays', '--json')).out;
    const holders = await store.holdersOf(marker);
    t.match(holders.join(), /\/log\/.*\/parts\//s, 'the search finds the marker');
    const expectErased = async (one: ErasureStore, what: string): Promise<void> => {
      t.strictSame(await one.holdersOf(marker), [], `${what}: no object has the marker`);
      t.strictSame(await statesOf(t, one, moments), expected, `${what}: the others are the same`);
    };

    if (layout.isOld) {
      t.match(await store.run(...erase), { code: 1, err: /nothing was erased.*before 0.9.0/ });
      const stopped = await store.copy(t);
      t.match(await stopped.run(...erase), { code: 0 });
      await expectErased(stopped, 'as the last release has left it');
      cluster.command = undefined;
      await restart();
    }
    const isReady = async () =>
      (await holderOf(await store.archive()))?.health?.obstacleToErasure === null;
    await until(isReady, () => 'every member can read format 3');

    // What crashes and damage leave behind.
    const part = holders.find((name) => name.includes('/parts/'));
    const piece = holders.find((name) => name.includes('/log/'));
    const objects = store.objects();
    store.put(part.replace(/parts\/\w+/, `parts/${Date.now()}_0badc0de`), objects.get(part));
    store.put(piece.replace('/log/', `/damaged/${Date.now()}-log-`), objects.get(piece));
    if (!layout.isBucket) store.put(piece.replace(/[^/]+$/, '.unfinished-1'), objects.get(piece));

    const original = store.objects();
    let count = (testSeed - 1) % killStride;
    for (let isDone = false; !isDone; count += tenantCount > 2 ? 4 * tenantCount : killStride) {
      await t.test(`killed after ${count} changes`, async (t) => {
        const copy = await store.copy(t, original);
        const { code, err } = await copy.runUntilChange(count, ...erase);
        isDone = code === 0;
        const states = await statesOf(t, copy, moments);
        const isAccepted = err.includes('accepted');
        t.strictSame(isAccepted ? states : withoutTenants(states), expected);
        if (isAccepted && !isDone)
          t.match((await copy.run('backup', 'list')).err, /the erasure of gone-0.* is pending/);
        t.match(await copy.run(...erase), { code: 0 });
        t.strictSame(await copy.holdersOf(marker), []);
        t.strictSame(await statesOf(t, copy, moments), expected);
      });
    }

    if (store.bucket) {
      const copy = await store.copy(t, original);
      const written = [];
      copy.bucket.intercept = ({ key, method }) => void (method === 'PUT' && written.push(key));
      t.match(await copy.run(...erase), { code: 0 });
      t.equal(new Set(written).size, written.length, 'all tenants take one pass');
    }

    let isWriting = true;
    const writing = (async () => {
      while (isWriting)
        await must('sql', 'busy', 'CREATE TABLE IF NOT EXISTS t (x); INSERT INTO t VALUES (1)');
    })();
    t.match(await store.run(...erase), { code: 0, err: /found nothing left/ });
    await must('cluster', 'compact');
    isWriting = false;
    await writing;
    await must('backup', 'snapshot');
    await expectErased(store, 'with a running writer');
    const onDisk = [...filesIn(cluster.base)].filter(([, bytes]) => bytes.includes(marker));
    t.strictSame(
      onDisk.map(([name]) => name),
      [],
      "no member's file has the marker",
    );
    t.equal((await store.run('history', 'stays', '--json')).out, history);
    t.match(await store.run('backup', 'verify', '--all'), { code: 0 });
    const { id } = JSON.parse(history.trim().split('\n').at(-1));
    t.match(await store.run('undo', 'stays', id, '--yes', ...servers), { code: 0 });
    for (const at of [[], ['--at', new Date(moments[0]).toISOString()]]) {
      t.match(await store.run('restore', ...at, '--database', tenants[0], dump), {
        code: 2,
        err: /has been erased/,
      });
    }
    t.match(await store.run('history', tenants[0]), { code: 2, err: /no database/ });
    if (!layout.isBucket) {
      const audited = () =>
        cluster.nodes.flatMap(({ process }) => auditOf(process.log(), 'database erased'));
      await until(
        () => tenants.every((name) => audited().some(({ database }) => database === name)),
        () => 'the erasure is audited',
      );
    }
    t.equal((await cluster.status(cluster.nodes[0])).archive.damagedAgeMs ?? 'never', 'never');
  });
}
