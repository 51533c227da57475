// Plan: long, parts 2

import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { inspectDataDirectory } from '../../../../src/admin/offline/inspection.ts';
import { salvage } from '../../../../src/admin/offline/salvage.ts';
import { DirectoryStore } from '../../../../src/archive/store/directory-store.ts';
import { seededRandom } from '../../../../src/base/random.ts';
import { readFoundingFile, readIdentity } from '../../../../src/storage/directory/app-files.ts';
import { readLosses } from '../../../../src/storage/directory/losses.ts';
import { dialWithNode } from '../../../../src/wire/socket.ts';
import { ScriptedServer } from '../../../client/scripted-server.ts';
import { collect, storeOn } from '../../../storage/store-support.ts';
import { isInThisPart, numberSetting, testSeed, textSetting } from '../../../support/settings.ts';
import {
  applyDamages,
  archivedLog,
  comebackPairs,
  comebacks,
  type Damage,
  describe,
  identityFiles,
  isComeback,
  pairs,
  singles,
  storeFiles,
  Tally,
  usedLength,
} from './damages.ts';
import { databases, History } from './history.ts';
import { type Intact, LocalCluster } from './local-cluster.ts';
import { interceptFileSystem, LocalDisk } from './local-disk.ts';
import { LocalServer, type Place } from './local-server.ts';
import { type Image, imageOf, type Prepared, prepare, writeImage } from './prepared.ts';

/*
 * Applies every kind of damage to every kind of file, singly and in pairs, and runs the real store,
 * recovery, scrub, rebuild, Raft, doctor and salvage on the result, in this process. program.test.ts
 * does the same with real servers, for fewer combinations.
 */

const seed = testSeed;
/** The percentage of the pairs that run. */
const share = numberSetting('DAMAGE_PAIRS', { short: 0.1, full: 0.1, nightly: 20 });
/** Each single damage runs in one of this many modes, which take turns. */
const period = numberSetting('DAMAGE_PERIOD', { short: 5, full: 5, nightly: 1 });
const only = new RegExp(textSetting('DAMAGE_ONLY', ''));

const history = await History.record();
const alone = await prepare(history, ['127.0.0.1:1']);
const member = await prepare(history, ['127.0.0.1:1', '127.0.0.1:2', '127.0.0.1:3']);
const intact = await loadIntact();
/** Tells a damaged member that the others have a leader, which lists it. */
const teardowns: (() => void)[] = [];
const leader = await ScriptedServer.for({ teardown: (end) => teardowns.push(end) });
const [host, port] = leader.address.split(':');
const dialLeader = (_, options) => dialWithNode({ host, port: Number(port) }, options);
interceptFileSystem();
const modes = {
  'stopped, alone': { prepared: alone, hasArchive: true },
  'stopped, alone, without an archive': { prepared: alone },
  'running, alone': { prepared: alone, hasArchive: true, isRunning: true },
  'stopped, one of three': { prepared: member },
  'running, one of three': { prepared: member, isRunning: true },
  'stopped cleanly, alone': { prepared: alone, hasArchive: true, isClean: true },
  'stopped cleanly, alone, without an archive': { prepared: alone, isClean: true },
  'stopped cleanly, one of three': { prepared: member, isClean: true },
};

interface Mode {
  readonly prepared: Prepared;
  readonly hasArchive?: boolean;
  readonly isRunning?: boolean;
  /** A clean stop leaves no record of the open segments, which matters only if files come back. */
  readonly isClean?: boolean;
}

const allSingles = [...singles([...storeFiles, ...identityFiles]), ...comebacks(member)].map(
  describe,
);
const results = [];
for (const [title, mode] of Object.entries<Mode>(modes)) results.push(await runAll(title, mode));
for (const end of teardowns) end();

// Imported last, so that tap's timeout does not limit the size of the run.
const { default: t } = await import('tap');
for (const { failures, tally, title } of results) {
  t.comment(`${title}: ${tally}`);
  t.same(failures.slice(0, 25), [], `${title}: ${failures.length} combinations fail`);
}

async function runAll(title: string, mode: Mode) {
  const random = seededRandom(seed);
  const files = [...storeFiles, ...identityFiles].filter(
    (file) => mode.hasArchive || file !== archivedLog,
  );
  const present = files.filter((file) => !mode.isClean || file !== 'open segment');
  const turn = seed + Object.keys(modes).indexOf(title);
  const hasTurn = (single: Damage[]) =>
    (allSingles.indexOf(describe(single)) + turn) % period === 0;
  const chosen = [
    ...(mode.isClean ? [] : [...singles(files), ...pairs(files)]),
    ...comebacks(mode.prepared),
    ...comebackPairs(mode.prepared, present),
  ]
    .map((damages, number) => ({ damages, number }))
    .filter(({ damages }) =>
      damages.length === 1 ? hasTurn(damages) : random.int(0, 999) < 10 * share,
    )
    .filter((_, at) => isInThisPart(at))
    .filter(({ damages }) => only.test(`${title}: ${describe(damages)}`));
  const tally = new Tally();
  const failures: string[] = [];
  for (const { damages, number } of chosen) {
    const root = join(history.root, `run-${number}`);
    await run(mode, damages, root, seed * 10_000 + number).then(
      (outcome) => tally.add(outcome),
      (error) =>
        failures.push(
          `${describe(damages)}: ${error.stack.split('\n', 4).join(' ').slice(0, 400)}`,
        ),
    );
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
    leader.disconnect();
  }
  return { title, tally, failures };
}

async function loadIntact(): Promise<Intact> {
  const directory = join(history.root, 'intact');
  writeImage(member.image, directory);
  const store = storeOn(new LocalDisk(), directory, { trailingEntries: 0 });
  const loaded = await store.load();
  const data = await store.openSnapshot(loaded.snapshot);
  const snapshot = await collect(data.chunks());
  data.release();
  await store.close();
  return { loaded, snapshot };
}

async function run(mode: Mode, damages: readonly Damage[], root: string, seed: number) {
  const { hasArchive, isClean, isRunning, prepared } = mode;
  const disk = new LocalDisk();
  const directory = join(root, 'data');
  const harmsArchive = damages.some(({ file }) => file === archivedLog);
  const archivePath = harmsArchive ? join(root, 'archive') : history.archivePath;
  if (harmsArchive) cpSync(history.archivePath, archivePath, { recursive: true });
  const store = new DirectoryStore(archivePath);
  const place = {
    disk,
    directory,
    dial: prepared === member ? dialLeader : undefined,
    archive: undefined,
  };
  function makeUnreadable(path: string, offset: number): void {
    if (basename(path).startsWith('committed')) {
      // These files are not read through the disk. A link to itself cannot be read either.
      rmSync(path);
      symlinkSync(path, path);
      return;
    }
    if (!path.startsWith(archivePath)) {
      disk.makeUnreadable(path, offset);
      return;
    }
    const get = store.get.bind(store);
    const fail = () => Promise.reject(Object.assign(new Error('i/o error'), { code: 'EIO' }));
    store.get = (name) => (name.endsWith(basename(path)) ? fail() : get(name));
  }
  const stopped = isClean ? prepared.stopped : prepared.image;
  writeImage(isRunning ? prepared.beforeOpen : stopped, directory);
  try {
    const running = isRunning && (await LocalServer.start(place));
    for (const entry of running ? prepared.openEntries : []) await running.write(entry);
    applyDamages(damages, prepared, { directory, archivePath, makeUnreadable }, seededRandom(seed));
    const founding = await readFoundingFile(directory).catch(() => undefined);
    if (hasArchive) place.archive = history.archive(store, { founding });
    const before = imageOf(directory);
    const isDue = running ? await keepRunning(running) : false;
    const harmful = damages.filter((one) => !isComeback(one));
    if (harmful.length === 0) {
      const salvaged = await checkSalvage(place, join(root, 'whole'));
      assert.deepEqual(
        [...salvaged.values()],
        databases.map(() => history.lastIndex),
      );
    }
    const outcome = await startAndJudge(place, root, isDue, !running);
    if (harmful.length === 0) assert.doesNotMatch(outcome, /rebuild|fetch/, 'the files are intact');
    await checkNothingDestroyed(before, place, root, outcome, isRunning);
    const needsArchive = harmful.some(({ file }) => /after the|open/.test(file));
    const isRedundant = harmful.length <= 1 && !needsArchive;
    const hasOtherCopy = place.dial !== undefined || (hasArchive && !harmsArchive);
    const harmsIdentity = damages.some(({ file }) => identityFiles.includes(file));
    if (!harmsIdentity && (isRedundant || hasOtherCopy)) {
      assert.match(outcome, /^served/, 'the files, the archive or the leader hold all the data');
    }
    return outcome;
  } finally {
    disk.closeAll();
  }
}

/** Lets a server deal with damage, and stops it. Returns whether it had asked for a restart. */
async function keepRunning(server: LocalServer): Promise<boolean> {
  for (let scrubs = 0; scrubs < 2 && !server.damage && (await server.scrub()) > 0; ) scrubs++;
  const files = server.read();
  for (const [name, file] of files) assert.equal(history.rowsIn(file), history.reference(name));
  assert.ok(server.damage || files.size === databases.length, 'a lost page goes unreported');
  if (server.damage) await server.save();
  await server.stop();
  return server.damage !== undefined;
}

async function startAndJudge(
  place: Place,
  root: string,
  verifiesAll: boolean,
  asksDoctor: boolean,
) {
  const { archive, directory, disk } = place;
  const doctor = asksDoctor ? await inspectDataDirectory(directory, disk, archive) : undefined;
  let server = await LocalServer.start(place, verifiesAll);
  let files = server instanceof LocalServer ? server.read() : undefined;
  const hasLostPage = server instanceof LocalServer && server.damage !== undefined;
  if (hasLostPage) {
    await server.save();
    await server.stop();
    server = await LocalServer.start(place, true);
    files = server instanceof LocalServer ? server.read() : undefined;
  }
  const isAside = readdirSync(directory).some((name) => name.startsWith('aside-'));
  const isFetching = server instanceof LocalServer && isAside && server.meta === undefined;
  // The doctor does not ask the other members.
  const isStartable = server instanceof LocalServer && !isFetching;
  if (doctor && hasLostPage && isFetching)
    assert.match(JSON.stringify(doctor.findings.map(({ what }) => what)), /page/);
  else if (doctor) assert.equal(doctor.startable, isStartable, `the doctor disagrees: ${server}`);
  if (server instanceof Error) {
    await checkSalvage(place, join(root, 'salvaged'));
    return 'refused';
  }
  await server.untilIdle();
  await server.stop();
  let how = isAside ? ' after a rebuild' : '';
  if ((await readIdentity(directory)).id !== 1n) {
    // Such a member has no leader, and its status says why (see `reasonForNoLeader`).
    assert.ok(place.dial, 'an only voter with a wrong id never leads');
    return 'condition';
  }
  if (server.awaitsAdmission) {
    assert.ok(place.dial, 'an only voter waits for a leader');
    server = await LocalServer.join(place, await LocalCluster.of(intact));
    files = server.read();
    await server.untilIdle();
    await server.stop();
    how = isFetching ? ' after a fetch' : ' after catching up';
  }
  assert.equal(server.damage, undefined, 'the restarts do not end');
  const { index } = server.meta;
  for (const [name, file] of files)
    assert.equal(history.rowsIn(file), history.reference(name, index));
  const isLossKnown = readLosses(directory).length > 0;
  if (doctor) assert.equal(doctor.losses.length > 0, isLossKnown, 'the doctor disagrees');
  const isComplete = index >= history.lastIndex && files.size === databases.length;
  assert.equal(isLossKnown, !isComplete, isComplete ? 'a false alarm' : 'data is lost quietly');
  return isComplete ? `served${how}` : 'condition';
}

/** Returns the entry of each database that is salvaged intact. */
async function checkSalvage({ directory, disk }: Place, out: string): Promise<Map<string, number>> {
  const before = imageOf(directory);
  const salvaged = await salvage(directory, out, disk);
  assert.deepEqual(imageOf(directory), before, 'the salvage has changed the directory');
  const intact = salvaged.databases.filter((one) => one.lostPages + one.unverifiedPages === 0);
  for (const { index, name, path } of intact) {
    assert.equal(history.rowsIn(readFileSync(path)), history.reference(name, index));
  }
  if (salvaged.hasAllDatabases) assert.equal(salvaged.databases.length, databases.length);
  const isUnharmed = (file: string): boolean => {
    const { name } = alone.files[file];
    return before.get(name)?.equals(alone.image.get(name)) === true;
  };
  const hasCopy =
    isUnharmed('checkpoint') || ['snapshot', 'segment before the checkpoint'].every(isUnharmed);
  if (hasCopy && !disk.hasUnreadable)
    assert.equal(intact.length, databases.length, 'a copy is intact');
  return new Map(intact.map(({ index, name }) => [name, index]));
}

/**
 * Every snapshot, checkpoint and segment must still exist under some name. Otherwise, what is left
 * must be as good.
 */
async function checkNothingDestroyed(
  before: Image,
  place: Place,
  root: string,
  outcome: string,
  wasRunning?: boolean,
) {
  const aside = readdirSync(place.directory).filter((name) => name.startsWith('aside-'));
  const kept = ['', ...aside].flatMap((name) => [...imageOf(join(place.directory, name)).values()]);
  const gone = [...before].filter(([name, bytes]) => {
    if (!/^(snapshot-[\d-]+|checkpoint|open-\d+|\d+-\d+)$/.test(name)) return false;
    const content = bytes.subarray(0, usedLength(bytes));
    return !kept.some((one) => one.subarray(0, content.length).equals(content));
  });
  if (gone.length === 0) return;
  if (outcome.startsWith('served')) {
    // The start that followed the damage to a running server has already shown it.
    if (wasRunning) return;
    assert.match(
      await startAndJudge({ ...place, archive: undefined }, root, true, false),
      /^served/,
    );
    return;
  }
  const original = join(root, 'before');
  writeImage(new Map([...before].filter(([name]) => name !== 'positions')), original);
  const then = await checkSalvage({ ...place, directory: original }, join(root, 'then'));
  const now = await checkSalvage(place, join(root, 'now'));
  if (place.disk.hasUnreadable) return;
  for (const [name, index] of then)
    assert.ok(now.get(name) >= index, `${gone.map(([file]) => file)} was needed`);
}
