// Plan: long

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { pendingErasures } from '../../src/archive/erasure/erasure-pass.ts';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { encodeHolder, holderOf } from '../../src/archive/format/holder.ts';
import { firstTimeline, isSettled, writerName } from '../../src/archive/format/names.ts';
import { pack, unpack } from '../../src/archive/format/packing.ts';
import { removeExpired } from '../../src/archive/writer/expiry.ts';
import { importScratchOf } from '../../src/protocol/internal-files.ts';
import { auditOf } from '../support/audit.ts';
import { dqlited, dqlitedOutput } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { runAsPrinted } from '../support/follow-advice.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { until, untilPassed } from '../support/until.ts';
import { changesToAccept, ErasureStore, filesIn } from './erasure-store.ts';
import { keyA, keyFileOf, untilArchived } from './key-files.ts';
import { sqlite3 } from './restored.ts';

t.setTimeout(900_000);

/** Kills an erasure in one timeline as soon as it has been accepted. */
const accepts = (count: number): boolean => count < changesToAccept(1);

/** Runs the one `backup erase` that an output advises, and returns all that it prints. */
function followErasure(output: string): Promise<string> {
  const lines = output.match(/(?<=`)dqlited backup erase [^`]*/g);
  if (lines?.length !== 1) throw new Error(`expected one command in: ${output}`);
  return runAsPrinted(lines[0]);
}

async function siteFor(t: Test, isBucket: boolean, ...flags: string[]) {
  const store = await ErasureStore.create(t, isBucket);
  const cluster = await steadyCluster(t, 1, [...store.serverFlags, ...flags]);
  const must = (...args: string[]) => dqlitedOutput([...args, '--servers', cluster.addresses[0]]);
  /** Creates a database, and returns the marker in it, and the flags that restore it. */
  const create = async (name: string) => {
    const marker = randomBytes(12).toString('hex');
    await must('sql', name, `CREATE TABLE t AS SELECT '${marker}' AS x`);
    const ms = Date.now() + 1;
    await untilPassed(ms);
    return { marker, flags: ['--database', name, '--at', new Date(ms).toISOString()] };
  };
  const drop = (name: string) => must('database', 'drop', name, '--yes');
  const file = join(await temporaryDirectory(t), 'restored.db');
  const restored = async (from: ErasureStore, ...flags: string[]): Promise<string> => {
    const { code, err } = await from.run('restore', ...flags, file);
    return code === 0 ? sqlite3(file, 'SELECT x FROM t') : err;
  };
  return { cluster, create, drop, must, restored, store };
}

t.test('in a directory', async (t) => {
  const { cluster, create, drop, must, restored, store } = await siteFor(t, false);
  const [node] = cluster.nodes;
  const key = await keyFileOf(t, keyA);
  const erase = (...args: string[]) => store.run('backup', 'erase', ...args);

  await t.test('the user says which database of a name is meant', async (t) => {
    const first = await create('app');
    await drop('app');
    const second = await create('app');
    await must('backup', 'snapshot');
    await drop('app');
    const third = await create('app');
    await untilArchived(cluster, node, undefined);
    const { code, err, out } = await erase('app', '--yes');
    t.match({ code, err }, { code: 2, err: /has had 3 databases: choose with --id/ });
    const ids = [...out.matchAll(/dropped +(\d+)/g)].map(([, id]) => id);
    const refusals = await Promise.all([
      erase('app', '--id', ids[1]),
      erase('app', '--id', '1', '--yes'),
      erase('app', 'typo', '--all-dropped', '--yes'),
    ]);
    t.match(
      refusals,
      [/add --yes/, /has the ID "1"/, /no database "typo"/].map((err) => ({ code: 2, err })),
    );
    t.equal(await restored(store, ...second.flags), second.marker);
    t.match(await erase('app', '--id', ids[1], '--yes'), {
      code: 0,
      err: /what remains:.*the name/s,
    });
    t.strictSame(await store.holdersOf(second.marker), []);
    t.match(await restored(store, ...second.flags), /has been erased/);
    t.equal(await restored(store, ...first.flags), first.marker);
    t.match(await erase('app', '--all-dropped', '--yes'), { code: 0 });
    t.strictSame(await store.holdersOf(first.marker), []);
    t.equal(await restored(store, '--database', 'app'), third.marker);
    t.match(await store.run('history', 'app'), { code: 0 });
  });

  await t.test('a renamed database is told from a dropped one', async (t) => {
    const { flags, marker } = await create('before');
    // A sibling with the same schema is no copy.
    await create('leaving');
    await create('sibling');
    await drop('leaving');
    await must('database', 'rename', 'before', 'after');
    await untilArchived(cluster, node, undefined);
    const { code, err, out } = await erase('leaving', 'before', '--all-dropped', '--yes');
    t.match({ code, err }, { code: 2, err: /"before" was renamed or copied to "after"/ });
    t.match(out, /leaving .* dropped .*\nbefore .* renamed to after/);
    t.equal(await restored(store, ...flags), marker);
    t.match(await erase('before', '--id', /after +(\d+)/.exec(out)[1], '--yes'), {
      code: 0,
      err: /its new name "after".*but see above/s,
    });
    t.match(await restored(store, ...flags), /has been erased/);
    t.equal(await restored(store, '--database', 'after'), marker);
  });

  await t.test('former names are erased only if they are listed', async (t) => {
    const { flags, marker } = await create('trial');
    // This has the same first page, and is dropped just after the copy.
    const twin = await create('twin');
    await must(
      'sql',
      'trial',
      'INSERT INTO t VALUES (zeroblob(50000)); DELETE FROM t WHERE rowid = 2',
    );
    await must(
      'sql',
      'twin',
      'INSERT INTO t VALUES (zeroblob(50000)); DELETE FROM t WHERE rowid = 2',
    );
    await must('database', 'rename', 'trial', 'pilot');
    await drop('twin');
    await must('database', 'rename', 'pilot', 'acme');
    const successor = await create('trial');
    await drop('acme');
    await must('backup', 'snapshot');
    const eraseIn = (from: ErasureStore, ...args: string[]) =>
      from.run('backup', 'erase', ...args, '--yes');
    const asksFor = (names: string) => ({
      code: 2,
      err: new RegExp(`renamed from ${names}, and .*--keep-former-names`),
    });
    const isClean = { code: 0, err: /found nothing left/ };

    const atOnce = await store.copy(t);
    t.match(await eraseIn(atOnce, 'acme'), asksFor('"pilot", "trial"'));
    t.match(await eraseIn(atOnce, 'acme', 'pilot'), asksFor('"trial"'));
    t.strictSame(await (await atOnce.archive()).erasedLifetimes('acme'), []);
    t.match(await eraseIn(atOnce, 'acme', 'pilot', 'trial'), isClean);
    t.strictSame(await atOnce.holdersOf(marker), []);
    t.equal(await restored(atOnce, ...twin.flags), twin.marker);
    t.equal(await restored(atOnce, '--database', 'trial'), successor.marker);

    const inSteps = await store.copy(t);
    t.match(await eraseIn(inSteps, 'acme', 'pilot', '--keep-former-names'), {
      code: 0,
      err: /its former name "trial".*but see above/s,
    });
    t.equal(await restored(inSteps, ...flags), marker);
    t.match(await eraseIn(inSteps, 'acme'), asksFor('"trial"'), 'the erasure records the renames');
    t.match(await eraseIn(inSteps, 'acme', 'trial'), isClean);
    t.strictSame(await inSteps.holdersOf(marker), []);
  });

  await t.test('one refusal gives the command that erases a whole chain of renames', async (t) => {
    const { marker } = await create('there');
    await must('database', 'rename', 'there', 'back');
    await must('database', 'rename', 'back', 'there');
    await drop('there');
    const markers = [];
    for (let round = 0; round < 2; round++) {
      markers.push((await create('often')).marker);
      await must('database', 'rename', 'often', 'moved');
      await drop('moved');
    }
    const stranger = await create('moved');
    await drop('moved');
    await must('backup', 'snapshot');

    const listsAll = await store.copy(t);
    t.match(await listsAll.run('backup', 'erase', 'there', 'back', '--yes'), {
      code: 0,
      err: /erased 3 databases: .* nothing left/,
    });
    t.strictSame(await listsAll.holdersOf(marker), []);

    for (const [args, secrets] of [
      [['there'], [marker]],
      [['back'], [marker]],
      [['often', '--all-dropped'], markers],
    ]) {
      const copy = await store.copy(t);
      const { code, err } = await copy.run('backup', 'erase', ...args, '--yes');
      t.equal(code, 2);
      t.match(await followErasure(err), /nothing left/);
      for (const secret of secrets) t.strictSame(await copy.holdersOf(secret), []);
      t.equal(await restored(copy, ...stranger.flags), stranger.marker);
    }
  });

  await t.test('a lease that is neither released nor renewed makes it fail', async (t) => {
    const { marker } = await create('stalled');
    await drop('stalled');
    await must('backup', 'snapshot');
    const copy = await store.copy(t);
    const archive = await copy.archive();
    const holder = { ...(await holderOf(archive)), completeMs: Date.now() - 3_600_000 };
    copy.put(writerName(archive.cluster), encodeHolder(holder));
    copy.isClusterGone = false;
    t.match(await copy.run('backup', 'erase', 'stalled', '--yes'), {
      code: 1,
      err: /accepted.*no server has confirmed.*--cluster-gone/s,
    });
    t.strictSame(await copy.holdersOf(marker), []);
    t.match(await copy.run('backup', 'erase', 'stalled', '--cluster-gone'), {
      code: 0,
      err: /found nothing left/,
    });
  });

  await t.test(
    'an archive that is unmounted meanwhile does not pass for a clean one',
    async (t) => {
      for (const unmountAt of [0, changesToAccept(1)]) {
        const copy = await store.copy(t);
        const away = join(await temporaryDirectory(t), 'away');
        const unmount = (count: number): void => {
          if (count !== unmountAt) return;
          renameSync(copy.location.to, away);
          mkdirSync(copy.location.to);
        };
        t.match(await copy.runWatched(unmount, 'backup', 'erase', 'stalled', '--yes'), {
          code: 1,
          err: /lacks the record of this erasure/,
        });
      }
    },
  );

  await t.test('a failed import is erased, even if no database had the name', async (t) => {
    await create('retried');
    await drop('retried');
    const markers = [];
    for (const name of ['retried', 'unborn'].map(importScratchOf)) {
      markers.push((await create(name)).marker);
      await drop(name);
    }
    await untilArchived(cluster, node, undefined);
    t.match(await erase('retried', 'unborn', '--yes'), { code: 0 });
    for (const marker of markers) t.strictSame(await store.holdersOf(marker), []);
  });

  await t.test('a restored cluster revokes the tokens of erased databases', async (t) => {
    const { flags } = await create('older');
    await create('newer');
    for (const name of ['older', 'newer']) await drop(name);
    t.match(await erase('older', 'newer', '--yes'), { code: 0 });
    const target = ['--address', node.address, await temporaryDirectory(t)];
    t.match(await store.run('restore', ...flags.slice(2), ...target), {
      code: 0,
      err: /revoked the tokens .*: newer, older\n/,
    });
  });

  await t.test('a database that spans parts is blanked, and damage is still found', async (t) => {
    const { marker } = await create('large');
    await must('sql', 'large', `INSERT INTO t SELECT x || zeroblob(18e6) || x FROM t`);
    const next = await create('next');
    await must('backup', 'snapshot');
    await drop('large');
    t.match(await erase('large', '--yes'), { code: 0 });
    t.strictSame(await store.holdersOf(marker), []);
    t.equal(await restored(store, '--database', 'next'), next.marker);
    t.match(await store.run('backup', 'verify', '--all'), { code: 0 });
    for (const kind of ['/parts/', '/log/']) {
      const copy = await store.copy(t);
      const name = (await copy.holdersOf(next.marker)).findLast((one) => one.includes(kind));
      const content = await unpack(name, copy.objects().get(name), undefined);
      content[content.indexOf(next.marker)] ^= 1;
      copy.put(name, await pack([content], undefined));
      t.match(await copy.run('backup', 'verify', '--all'), { code: 1, err: /is damaged/ }, kind);
    }
  });

  await t.test('a damaged object that may hold the data is removed', async (t) => {
    const { marker } = await create('torn');
    await must('backup', 'snapshot');
    await drop('torn');
    await create('later');
    await must('backup', 'snapshot');
    const copy = await store.copy(t);
    const name = (await copy.holdersOf(marker)).find((one) => one.includes('/log/'));
    copy.put(name, copy.objects().get(name).subarray(0, -5));
    t.match(await copy.run('backup', 'erase', 'torn', '--yes'), {
      code: 0,
      err: /removed a damaged.*a rename to "torn", whose creation .*but see above/s,
    });
    t.strictSame(await copy.holdersOf(marker), []);
  });

  await t.test('a damaged piece goes, even if nothing else shows the database', async (t) => {
    const { marker } = await create('brief');
    await drop('brief');
    await must('backup', 'snapshot');
    const copy = await store.copy(t);
    for (const name of await copy.holdersOf(marker))
      copy.put(name, copy.objects().get(name).subarray(0, -5));
    t.not((await copy.holdersOf(marker)).length, 0);
    t.match(await copy.run('backup', 'erase', 'brief', '--yes'), {
      code: 2,
      err: /no database "brief", unless it is in a damaged object.*--id 0/,
    });
    t.match(await copy.run('backup', 'erase', 'brief', '--id', '0', '--yes'), { code: 0 });
    t.strictSame(await copy.holdersOf(marker), []);
  });

  await t.test('expiry keeps a pending erasure, and removes parts that arrive late', async (t) => {
    const copy = await store.copy(t);
    await copy.runWatched(accepts, 'backup', 'erase', 'torn', '--yes');
    const archive = await copy.archive();
    const nowMs = Date.now();
    const late = `${archive.cluster}/parts/${nowMs}_0badc0de_1/000001`;
    copy.put(late, Buffer.from('late'));
    await removeExpired(archive, firstTimeline, nowMs, nowMs);
    t.strictSame(await pendingErasures(archive), ['torn']);
    t.notOk(copy.objects().has(late));
  });

  await t.test('the next writer finishes an erasure, and no timeline brings it back', async (t) => {
    const { marker } = await create('late');
    await must('backup', 'snapshot');
    await drop('late');
    await untilArchived(cluster, node, undefined);
    await cluster.kill();
    t.match(await store.runWatched(accepts, 'backup', 'erase', 'late', '--yes', '--cluster-gone'), {
      err: /accepted/,
    });
    t.not((await store.holdersOf(marker)).length, 0);
    // The key begins a timeline, and the server's own snapshot still holds the database.
    await cluster.start(node, key.flags);
    await untilArchived(cluster, node, keyA);
    store.location.keyFile = key.path;
    await until(
      async () => (await pendingErasures(await store.archive())).length === 0,
      'the erasure is done',
    );
    t.strictSame(await store.holdersOf(marker), []);
    const keyless = ['backup', 'erase', 'torn', '--yes', '--from', store.location.to];
    t.match(await dqlited(keyless), { code: 2, err: /timeline 2 needs a key/ });
  });

  await t.test('what is damaged goes, even in a timeline that lacks the database', async (t) => {
    const { marker } = await create('recent');
    await drop('recent');
    const { cluster: name } = await store.archive();
    store.put(`${name}/damaged/${Date.now()}-log-999999-999999-0`, Buffer.from(marker));
    const piece = [...store.objects().keys()]
      .filter((one) => one.startsWith(`${name}/log/`))
      .sort()[0];
    store.put(piece, Buffer.from(marker));
    t.match(await erase('recent', '--yes'), { code: 0 });
    t.strictSame(await store.holdersOf(marker), []);
  });
});

t.test('in a bucket', async (t) => {
  const { cluster, create, drop, must, store } = await siteFor(t, true);
  const { bucket } = store;

  /** Erases a new database while the upload of an object of its snapshot hangs. */
  const eraseDuringUpload = async (t: Test, name: string, directory: string): Promise<string> => {
    const { marker } = await create(name);
    let proceed: () => void;
    const erased = new Promise<void>((resolve) => {
      proceed = resolve;
    });
    let isHeld = false;
    bucket.intercept = async ({ key, method }) => {
      // Give the writer's checks time to see a manifest whose parts are gone.
      if (method === 'DELETE' && key.includes('/snapshots/')) await sleep(1500);
      if (method !== 'PUT' || !key.includes(directory)) return;
      isHeld = true;
      await erased;
    };
    const snapshot = must('backup', 'snapshot');
    await until(
      () => isHeld,
      () => 'the object is on its way',
    );
    await drop(name);
    t.match(await store.run('backup', 'erase', name, '--yes'), { code: 0 });
    proceed();
    await snapshot;
    t.strictSame(await store.holdersOf(marker), []);
    return marker;
  };

  await t.test('neither an upload nor a merge brings the data back', async (t) => {
    const marker = await eraseDuringUpload(t, 'app', '/parts/');
    // A large piece ends the run of small ones that the writer holds in memory.
    const [piece] = [...store.objects().keys()].filter((name) => name.includes('/log/')).sort();
    await must('sql', 'other', 'CREATE TABLE t AS SELECT randomblob(200000)');
    await until(
      () => !store.objects().has(piece),
      () => 'the pieces are merged',
    );
    t.strictSame(await store.holdersOf(marker), []);
    t.match(await store.run('backup', 'verify', '--all'), { code: 0 });
  });

  await t.test('a manifest that arrives after the erasure is no damage', async (t) => {
    await eraseDuringUpload(t, 'slow', '/snapshots/');
    t.match(await store.run('backup', 'verify', '--all'), { code: 0 });
    t.equal((await cluster.status(cluster.nodes[0])).archive.damagedAgeMs ?? 'never', 'never');
  });

  await t.test('the writer is notified, and audits each erasure once', async (t) => {
    const audited = () =>
      auditOf(cluster.nodes[0].process.log(), 'database erased').map(({ database }) => database);
    for (const name of ['prompt', importScratchOf('prompt')]) await create(name);
    await drop('prompt');
    // Without a notification, the writer would look only every 30 s.
    const beganAt = performance.now();
    const servers = ['--servers', cluster.addresses[0]];
    t.notMatch(await store.run('backup', 'erase', 'prompt', '--yes', ...servers), { err: /warn/ });
    await until(
      async () =>
        (await (await (await store.archive()).newestTimeline()).erasureNames()).every(isSettled),
      () => 'the erasure is audited',
    );
    await until(
      () => audited().includes('prompt'),
      () => 'the record is in the log',
    );
    t.ok(performance.now() - beganAt < 20_000);
    t.strictSame(audited(), ['app', 'slow', 'prompt']);
  });

  await t.test('the commands say what old versions may hold', async (t) => {
    await cluster.stop();
    t.ok((await holderOf(await store.archive())).released);
    const erase = (name: string) => store.run('backup', 'erase', name, '--yes');
    t.match(await erase('app'), { code: 0, err: /found nothing left/ });
    t.match(await store.run('check', 'backup'), { code: 0, out: /delete +ok/ });
    bucket.intercept = ({ response }) => void response.setHeader('x-amz-version-id', '7');
    const advice = /old versions of objects.*delete the noncurrent versions/;
    t.match(await erase('app'), {
      code: 0,
      err: new RegExp(`${advice.source}.*but see above`, 's'),
    });
    t.match(await erase('expired'), { code: 2, err: advice });
    t.match(await store.run('check', 'backup'), { code: 0, out: /expiry frees nothing/ });
  });
});

t.test('a cluster that is restored into the same location', async (t) => {
  const { cluster, create, must, restored, store } = await siteFor(t, false);
  const [node] = cluster.nodes;
  const [leaving, earlier] = [await create('leaving'), await create('earlier')];
  await must('backup', 'snapshot');
  await must('database', 'drop', 'earlier', '--yes');
  await must('backup', 'snapshot');
  const old = ['--cluster', (await store.archive()).cluster];
  const erase = (...args: string[]) => store.run('backup', 'erase', '--yes', ...args);
  await cluster.stop();

  const heir = { ...node, id: 'generated' as const, directory: await temporaryDirectory(t) };
  t.match(await store.run('restore', '--address', node.address, heir.directory), { code: 0 });
  await cluster.start(heir);
  t.teardown(() => heir.process.kill());
  await must('backup', 'snapshot');
  await must('database', 'drop', 'leaving', '--yes');
  await must('backup', 'snapshot');
  await heir.process.stop();
  const names = (await findArchives(store.location)).map((one) => one.cluster);
  const own = ['--cluster', names.find((name) => name !== old[1])];

  const namesOld = new RegExp(`other archives in this location \\(${old[1]}\\)`);
  const { code, err } = await erase('leaving', ...own);
  t.match({ code, err }, { code: 0, err: namesOld });
  t.match(err, /but see above/);
  t.match(await erase('earlier', ...own), { code: 2, err: namesOld });
  t.match(await erase('earlier', ...old), { code: 0 });
  t.strictSame(await store.holdersOf(earlier.marker), []);

  t.match(await erase('leaving', '--cluster-gone', ...old), {
    code: 2,
    err: /deleting this archive/,
  });
  t.equal(await restored(store, ...old, ...leaving.flags), leaving.marker);
  const alone = await store.copy(
    t,
    new Map([...store.objects()].filter(([name]) => !name.startsWith(old[1]))),
  );
  t.match(await alone.run('backup', 'erase', 'leaving', '--yes'), { code: 0, err: /nothing left/ });
  t.strictSame(await alone.holdersOf(leaving.marker), []);
});

t.test("the guide's procedure does not wait for --backup-interval", async (t) => {
  const { create, drop, must, store } = await siteFor(t, false, '--backup-interval', '5min');
  const erase = (...args: string[]) => store.run('backup', 'erase', 'app', '--yes', ...args);
  const { marker } = await create('app');
  await drop('app');
  await must('cluster', 'compact');
  // The archive shows nothing of the name's second database yet.
  const second = await create('app');
  await drop('app');
  t.match(await erase(), { code: 2, err: /has had 2 databases/ });
  t.not((await store.holdersOf(second.marker)).length, 0);
  t.match(await erase('--all-dropped'), { code: 0, err: /erased 2 databases/ });
  t.strictSame(await store.holdersOf(marker), []);
  t.strictSame(await store.holdersOf(second.marker), []);
});

t.test('an archive in format 3 opens', async (t) => {
  // Never change this fixture. The erasure of `gone` is done, and that of `going` only accepted.
  const fixture = join(import.meta.dirname, '../fixtures/archive/format-3.tar.gz');
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', fixture, '--no-same-owner', '-C', directory]);
  const store = await (await ErasureStore.create(t, false)).copy(
    t,
    filesIn(join(directory, 'archive')),
  );
  const file = join(directory, 'app.db');
  for (const line of readFileSync(join(directory, 'moments'), 'utf8').trim().split('\n')) {
    const [moment, rows] = line.split(' ');
    const restore = (name: string) =>
      store.run('restore', '--at', moment, '--database', name, file);
    t.match(await restore('app'), { code: 0 });
    t.equal(sqlite3(file, 'SELECT count(*) FROM t'), rows);
    for (const name of ['gone', 'going']) t.match(await restore(name), { err: /has been erased/ });
  }
  t.match(await store.run('backup', 'verify', '--all'), { code: 0 });
  t.match((await store.run('backup', 'list')).err, /the erasure of going is pending/);
  t.not((await store.holdersOf('secret of going')).length, 0);
  t.match(await store.run('backup', 'erase', 'going'), { code: 0, out: /erasing/ });
  t.strictSame(await store.holdersOf('secret of'), []);
});

t.test('an erasure that records a rename opens', async (t) => {
  // Never change this fixture. `trial` was renamed to `acme`, and only `acme` has been erased.
  const fixture = join(import.meta.dirname, '../fixtures/archive/erased-rename.tar.gz');
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', fixture, '--no-same-owner', '-C', directory]);
  const empty = await ErasureStore.create(t, false);
  const store = await empty.copy(t, filesIn(join(directory, 'archive')));
  const erase = (...names: string[]) => store.run('backup', 'erase', ...names, '--yes');
  t.match(await erase('acme'), { code: 2, err: /renamed from "trial"/ });
  t.not((await store.holdersOf('secret of trial')).length, 0);
  t.match(await erase('acme', 'trial'), { code: 0, err: /found nothing left/ });
  t.strictSame(await store.holdersOf('secret of trial'), []);
});
