// Plan: long, parts 6

import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { pendingErasures } from '../../src/archive/erasure/erasure-pass.ts';
import type { Archive } from '../../src/archive/format/archive.ts';
import { holderOf } from '../../src/archive/format/holder.ts';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { auditOf } from '../support/audit.ts';
import { builtRelease } from '../support/built-release.ts';
import { dqlitedOutput } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { lastRelease } from '../support/releases.ts';
import { isInThisPart, numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { steadyPreload } from '../support/steady-clock.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { changesToAccept, ErasureStore, filesIn, type Objects } from './erasure-store.ts';
import { keyA, keyB, keyFileOf, untilArchived } from './key-files.ts';

t.setTimeout(3_600_000);

const memberCount = numberSetting('ERASURE_MEMBERS', { short: 1, full: 1, nightly: 3 });
const momentCount = numberSetting('ERASURE_MOMENTS', { short: 4, full: 4, nightly: 20 });
/** The erasure is killed after every this many changes to the store, unless it has many tenants. */
const killStride = numberSetting('ERASURE_KILL_STRIDE', { short: 32, full: 32, nightly: 1 });

/** How many of those kills are repeated with a process and SIGKILL. */
const signalCount = numberSetting('ERASURE_SIGNALS', { short: 0, full: 0, nightly: 6 });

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

/** Even and odd tenants are erased separately in the end, so they have different markers. */
const markerOf = (at: number): string => `${marker}_${at % 2}`;
const scratch = await temporaryDirectory(t);

/** Restores the cluster to each moment, and returns the last entry and the hash of each database. */
async function statesOf(archive: Archive, moments: readonly number[]) {
  const states = [];
  for (const beforeMs of moments) {
    const files = new DatabaseFiles(join(scratch, 'restored'));
    const { index, timeMs } = await restore(archive, { beforeMs }, files, hurriedClock);
    const hashes = [...files.existing].map(([name, { path }]) => [
      name,
      createHash('sha256').update(readFileSync(path)).digest('hex'),
    ]);
    files.clear();
    states.push({ index, timeMs, hashes: hashes.sort() });
  }
  return states;
}

/** Returns a `statesOf` that repeats a restore only if an object's name, or one that it read, has changed. */
function cachedStates(store: ErasureStore, moments: readonly number[]) {
  const cache = new Map();
  return async (objects: Objects) => {
    const listing = [...objects.keys()].sort().join();
    const states = [];
    for (const moment of moments) {
      const last = cache.get(moment);
      const isSame = (name: string): boolean =>
        !objects.has(name) || objects.get(name).equals(last.objects.get(name));
      if (last?.listing !== listing || !last.read.every(isSame)) {
        const read: string[] = [];
        const archive = store.archiveOf(objects, (name) => read.push(name));
        const [state] = await statesOf(archive, [moment]);
        cache.set(moment, { listing, objects, read, state });
      }
      states.push(cache.get(moment).state);
    }
    return states;
  };
}

function withoutTenants(states: Awaited<ReturnType<typeof statesOf>>) {
  return states.map((one) => ({ ...one, hashes: one.hashes.filter(([name]) => !isTenants(name)) }));
}

function hashOf(objects: Objects): string {
  const hash = createHash('sha256');
  for (const name of [...objects.keys()].sort()) hash.update(name).update(objects.get(name));
  return hash.digest('hex');
}

for (const layout of sampleOf('ERASURE_LAYOUTS', layouts, 1).filter((_, at) => isInThisPart(at))) {
  t.test(`an erasure leaves nothing, and harms no other: ${JSON.stringify(layout)}`, async (t) => {
    const { tenantCount = 2 } = layout;
    const tenants = Array.from({ length: tenantCount }, (_, at) => `gone-${at}`);
    const erase = ['backup', 'erase', ...tenants, '--yes'];
    const keyFile = layout.isEncrypted ? await keyFileOf(t, keyA) : undefined;
    const store = await ErasureStore.create(t, layout.isBucket, keyFile?.path);
    const cluster = await TestCluster.empty(t);
    let flags = store.serverFlags;
    const { commandLine } = cluster;
    cluster.commandLine = (one) => {
      const usual = commandLine({ ...one, flags: [...one.flags, ...flags] });
      const args = ['--require', steadyPreload, usual.command, ...usual.args];
      return { ...usual, command: process.execPath, args };
    };
    if (layout.isOld) cluster.command = builtRelease(lastRelease().commit);
    await cluster.populate(memberCount);
    const servers = ['--servers', cluster.addresses.join()];
    const must = (...args: string[]) => dqlitedOutput([...args, ...servers]);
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
        const own = markerOf(round);
        const reuse = `BEGIN; DELETE FROM ${own} WHERE id = 1; INSERT INTO ${own} VALUES (1, '${own}' || random()); COMMIT`;
        await must('sql', tenants[round % tenantCount], reuse);
        await must('sql', 'stays', 'INSERT INTO t VALUES (NULL, hex(randomblob(3000)))');
        await must('sql', tenants[0], `INSERT INTO ${markerOf(0)} VALUES (NULL, '${markerOf(0)}')`);
        moments.push(Date.now() + 1);
        if (round === 0) await must('backup', 'snapshot');
        await must('sql', 'stays', 'UPDATE t SET text = random() WHERE id = 1');
      }
    };

    await must('sql', 'stays', 'CREATE TABLE t (id INTEGER PRIMARY KEY, text)');
    for (const [at, name] of tenants.entries()) {
      const own = markerOf(at);
      const create = `CREATE TABLE ${own} (id INTEGER PRIMARY KEY, text)`;
      await must('sql', name, `BEGIN; ${create}; INSERT INTO ${own} VALUES (1, '${own}'); COMMIT`);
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

    const before = await statesOf(store.archiveOf(store.objects()), moments);
    const expected = withoutTenants(before);
    const history = (await store.run('history', 'stays', '--json')).out;
    const holders = await store.holdersOf(marker);
    t.match(holders.join(), /\/log\/.*\/parts\//s, 'the search finds the marker');
    const expectErased = async (one: ErasureStore, what: string): Promise<void> => {
      t.strictSame(await one.holdersOf(marker), [], `${what}: no object has the marker`);
      t.strictSame(
        await statesOf(await one.archive(), moments),
        expected,
        `${what}: the others are the same`,
      );
    };

    if (layout.isOld) {
      const stopped = await store.copy(t);
      cluster.command = undefined;
      const [outcome] = await Promise.all([stopped.run(...erase), restart()]);
      t.match(outcome, { code: 0 });
      await expectErased(stopped, 'as the last release has left it');
    }

    // What crashes and damage leave behind.
    const objects = store.objects();
    const current = await store.holdersOf(marker, objects);
    const part = current.find((name) => name.includes('/parts/'));
    const piece = current.find((name) => name.includes('/log/'));
    store.put(part.replace(/parts\/\w+/, `parts/${Date.now()}_0badc0de`), objects.get(part));
    store.put(piece.replace('/log/', `/damaged/${Date.now()}-log-`), objects.get(piece));
    if (!layout.isBucket) store.put(piece.replace(/[^/]+$/, '.unfinished-1'), objects.get(piece));

    // The command makes one change at a time, so these are all the states that a kill can leave.
    const whole = await store.copy(t);
    const steps: Objects[] = [];
    t.match(await whole.runWatched(() => steps.push(whole.objects()), ...erase), { code: 0 });
    await expectErased(whole, 'without a server');
    const final = whole.objects();
    const isRewritten = (objects: Objects, name: string): boolean =>
      objects.has(name) && !objects.get(name).equals(steps[0].get(name));
    for (const name of [...steps[0].keys()].filter((one) => isRewritten(final, one))) {
      const first = steps.find((one) => isRewritten(one, name)) ?? final;
      t.ok(first.get(name).equals(final.get(name)), `all tenants take one write of ${name}`);
    }
    const checked = new Set([hashOf(await store.contents(final))]);
    const accepted = changesToAccept(2);
    const statesIn = cachedStates(store, moments);
    const stride = tenantCount > 2 ? 32 * killStride : killStride;
    const kills = [...steps.entries()].filter(
      ([count]) => count === accepted - 1 || (count + testSeed) % stride === 0,
    );
    t.comment(`${kills.length} of ${steps.length} steps, ${moments.length} moments`);
    for (const [count, objects] of kills) {
      await t.test(`killed after ${count} changes`, async (t) => {
        const archive = store.archiveOf(objects);
        t.strictSame(await statesIn(objects), count < accepted ? before : expected);
        t.equal((await pendingErasures(archive)).includes(tenants[0]), count >= accepted);
        const copy = await store.copy(t, objects);
        t.match(await copy.run(...erase), { code: 0 });
        const hash = hashOf(await copy.contents());
        if (!checked.has(hash)) await expectErased(copy, 'after another run');
        checked.add(hash);
      });
    }

    // These are spread over the pass, and the last is the change that accepts the erasure.
    for (let at = signalCount; at > 0; at--) {
      const share = signalCount === 1 ? 0.5 : (at - 1) / signalCount;
      const count = accepted - 1 + Math.floor(share * (steps.length - accepted));
      await t.test(`SIGKILL during change ${count + 1}`, async (t) => {
        const copy = await store.copy(t, steps[0]);
        t.equal(await copy.runKilled(count, ...erase), 'SIGKILL');
        const isAccepted = (await pendingErasures(await copy.archive())).includes(tenants[0]);
        t.ok(isAccepted || count < accepted);
        t.strictSame(await statesIn(copy.objects()), isAccepted ? expected : before);
        t.match(await copy.run(...erase), { code: 0 });
        await expectErased(copy, 'after another run');
      });
    }

    const write = () =>
      must('sql', 'busy', 'CREATE TABLE IF NOT EXISTS t (x); INSERT INTO t VALUES (1)');
    const eraseHalf = (parity: number, mayChange: (count: number) => unknown) => {
      const half = tenants.filter((_, at) => at % 2 === parity);
      return store.runWatched(mayChange, 'backup', 'erase', ...half, '--yes');
    };
    // The command dies in the middle of the pass, and so does the archive's writer.
    await write();
    const writer = cluster.at((await holderOf(await store.archive())).address);
    const interrupted = await eraseHalf(1, async (count) => {
      if (count === accepted) await cluster.kill([writer]);
      return count < accepted + 4;
    });
    t.match(interrupted.err, /accepted/);
    const killedLog = writer.process.log();
    if (memberCount === 1) await cluster.start(writer);
    await write();
    await until(
      async () => (await pendingErasures(await store.archive())).length === 0,
      'the next writer finishes the erasure',
    );
    t.strictSame(await store.holdersOf(markerOf(1)), [], 'after a failover');
    if (memberCount > 1) await cluster.start(writer);

    t.match(await eraseHalf(0, write), { code: 0, err: /found nothing left/ });
    t.strictSame(await store.holdersOf(marker), [], 'as soon as the command has ended');
    await must('cluster', 'compact');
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
    t.match(await store.run('history', tenants[0]), { code: 2, err: /has been erased/ });
    const audited = (): string[] => {
      const logs = [killedLog, ...cluster.nodes.map(({ process }) => process.log())];
      return logs.flatMap((log) => auditOf(log, 'database erased').map(({ database }) => database));
    };
    await until(() => audited().length >= tenantCount, 'the erasure is audited', 2);
    t.strictSame(audited().sort(), tenants.toSorted(), 'each tenant is audited once');
    t.equal((await cluster.status(cluster.nodes[0])).archive.damagedAgeMs ?? 'never', 'never');
  });
}
