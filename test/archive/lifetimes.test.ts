// Plan: long

import { cpSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { dqlited, dqlitedOutput } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { lastingPort } from '../support/server-process.ts';
import { untilPassed } from '../support/until.ts';

t.setTimeout(600_000);

const dropped = { code: 2, err: /was dropped or renamed at .*\(commit \S+\).*--across-drop/ };
const uncertain = (cause: string) => ({
  code: 2,
  err: new RegExp(`because ${cause}.*--across-drop`),
});

/** Starts a server with an archive, which the test can stop and start. */
async function siteFor(t: Test, interval = '100ms') {
  const root = await temporaryDirectory(t);
  const [directory, archive] = [join(root, 'data'), join(root, 'archive')];
  const port = await lastingPort();
  const address = `127.0.0.1:${port}`;
  const archiving = ['--backup-to', archive, '--backup-interval', interval];
  let daemon = await startDaemon({ directory, port, flags: archiving });
  t.teardown(() => daemon.kill());
  const must = async (...args: string[]) =>
    (await dqlitedOutput([...args, '--servers', address])).trim();
  const site = {
    root,
    directory,
    archive,
    address,
    must,
    restart: async (whileDown: () => void, flags = archiving) => {
      await daemon.stop();
      whileDown();
      daemon = await startDaemon({ directory, port, flags });
    },
    create: (name: string, text: string) =>
      must(
        'sql',
        name,
        `CREATE TABLE notes (id INTEGER PRIMARY KEY, text); INSERT INTO notes VALUES (1, '${text}')`,
      ),
    passOn: async (name: string) => {
      await must('database', 'drop', name, '--yes');
      await site.create(name, 'second');
    },
    notes: (name: string) =>
      must('sql', name, '.mode list', '.headers off', 'SELECT text FROM notes'),
    /** Returns the flags that restore the present state. */
    moment: async () => {
      const ms = Date.now() + 1;
      await untilPassed(ms);
      // A later write tells a restore at once that the archive covers the moment.
      await must('sql', 'clock', `PRAGMA user_version = ${ms % 1e9}`);
      await must('backup', 'snapshot');
      return ['--at', new Date(ms).toISOString()];
    },
    /** A flag in `more` overrides an earlier one. */
    restore: (name: string, ...more: string[]) =>
      dqlited([
        'restore',
        '--from',
        archive,
        '--servers',
        address,
        '--database',
        name,
        '--as',
        name,
        ...more,
      ]),
    undo: (name: string, ...more: string[]) =>
      dqlited(['undo', name, '--from', archive, '--servers', address, '--yes', ...more]),
    history: async (name: string, ...more: string[]) =>
      (await dqlited(['history', name, '--from', archive, ...more])).out,
    /** Creates a database, deletes its row, and returns the id of that commit. */
    mistake: async (name: string) => {
      await site.create(name, 'first');
      await must('sql', name, 'DELETE FROM notes');
      await site.moment();
      return /^(\S+) .*1 deleted/m.exec(await site.history(name))?.[1] ?? '';
    },
  };
  return site;
}

const site = await siteFor(t);
const { create, must, moment, notes, passOn, restore, undo } = site;
const copyTo = ['--table', 'notes', '--copy-to', 'earlier'];

t.test('a restore keeps a dropped database out of its successor', async (t) => {
  await create('a', 'first');
  const at = await moment();
  await must('database', 'drop', 'a', '--yes');
  await must('database', 'create', 'a');
  t.match(await restore('a', ...at), dropped, 'even one without tables');
  await create('a', 'second');
  const later = await moment();
  t.match(await restore('a', ...at, '--yes'), dropped, 'also after a snapshot');
  t.equal(await notes('a'), 'second');
  t.match(await restore('a', ...later, '--yes'), { code: 0 }, 'the successor has its own past');

  await create('b', 'other');
  t.match(await restore('a', ...at, '--as', 'b', '--yes'), { code: 0 }, 'both were named');
  t.equal(await notes('b'), 'first');
  t.match(await restore('a', ...at, '--yes', '--across-drop'), { code: 0 });
  t.equal(await notes('a'), 'first');
  t.match(await restore('a', ...later, '--yes'), { code: 0 }, 'a replacement ends no lifetime');
  t.equal(await notes('a'), 'second');
});

t.test('a rename ends a lifetime, and a free name needs no flag', async (t) => {
  await create('c', 'first');
  const at = await moment();
  await must('database', 'rename', 'c', 'd');
  t.match(await restore('c', ...at), { code: 0 });
  t.equal(await notes('c'), 'first');
  t.match(await restore('c', ...at, '--yes'), dropped);
});

t.test('no kind of undo crosses a drop, which the history shows', async (t) => {
  const id = await site.mistake('e');
  await must('database', 'drop', 'e', '--yes');
  await must('sql', 'e', 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text)');
  for (const flags of [[], ['--skip-conflicts', '--no-strict'], copyTo]) {
    t.match(await undo('e', id, ...flags), dropped, flags.join(' '));
    const { out, ...rest } = await undo('e', id, ...flags, '--sql');
    t.match(rest, dropped);
    t.equal(out, '');
  }
  t.equal(await must('sql', 'e', '.tables'), 'notes');
  t.equal(await notes('e'), '');

  await moment();
  const lines = /1 deleted\n(\S+) +\S+ +drop database.*\n\S+ +\S+ +create database.*\n$/;
  const [, drop = ''] = lines.exec(await site.history('e')) ?? [];
  t.match(await undo('e', drop, ...copyTo), dropped, 'nor does it start at one');
  const filtered = (await site.history('e', '--min-rows', '100', '--json')).trim().split('\n');
  t.strictSame(
    filtered.map((line) => JSON.parse(line).database),
    ['dropped', 'created'],
  );

  t.match(await undo('e', id, ...copyTo, '--across-drop'), { code: 0 });
  t.match(await must('sql', 'e', 'SELECT * FROM earlier'), /first/);
});

t.test('a drop counts while the command runs', async (t) => {
  const proxy = await FaultyProxy.before(t, [site.address]);
  const through = ['--servers', proxy.addresses.join()];
  for (const [name, flags] of Object.entries({ f: [], g: copyTo })) {
    const id = await site.mistake(name);
    proxy.arm({ atText: 'BEGIN EXCLUSIVE', action: () => passOn(name) });
    t.match(await undo(name, id, ...flags, ...through), dropped);
    t.equal(await must('sql', name, '.tables'), 'notes');
  }
  await create('h', 'first');
  const at = await moment();
  proxy.arm({ atText: 'SQLite format 3', action: () => passOn('h') });
  t.match(await restore('h', ...at, '--yes', ...through), dropped);
  t.equal(await notes('h'), 'second');

  await must('database', 'drop', 'h', '--yes');
  proxy.arm({ atText: 'SQLite format 3', action: () => create('h', 'third') });
  t.match(await restore('h', ...at, '--yes', ...through), dropped, 'the name was free at first');
  t.equal(await notes('h'), 'third');
});

t.test('a drop counts before the archive has it', async (t) => {
  const lagging = await siteFor(t, '1h');
  await lagging.create('a', 'first');
  await lagging.must('backup', 'snapshot');
  await lagging.passOn('a');
  t.match(await lagging.restore('a', '--yes'), dropped);
  t.equal(await lagging.notes('a'), 'second');
});

t.test('a drop that only a snapshot covers cannot be ruled out', async (t) => {
  const one = await siteFor(t);
  await one.create('a', 'first');
  const at = await one.moment();
  await one.restart(() => {});
  const log = join(one.archive, readdirSync(one.archive)[0] ?? '', 'log');
  const kept = readdirSync(log);
  await one.passOn('a');
  await one.moment();
  await one.restart(() => {
    for (const piece of readdirSync(log)) if (!kept.includes(piece)) rmSync(join(log, piece));
  });
  await one.moment();
  t.match(await one.restore('a', ...at, '--yes'), uncertain('.*(gap|lacks the writes)'));
  t.equal(await one.notes('a'), 'second');
});

t.test('a lifetime continues into a later timeline, as far as they share their past', async (t) => {
  const one = await siteFor(t);
  const copy = join(one.root, 'copy');
  for (const name of ['a', 'b']) await one.create(name, 'first');
  const shared = await one.moment();
  await one.restart(() => cpSync(one.directory, copy, { recursive: true }));
  await one.passOn('a');
  await one.moment();
  await one.restart(() => {
    rmSync(one.directory, { recursive: true });
    cpSync(copy, one.directory, { recursive: true });
  });
  await one.passOn('b');
  await one.moment();
  t.match(
    await one.restore('a', '--timeline', '1', '--yes'),
    uncertain('timeline 2 does not continue timeline 1'),
    'the successor was abandoned, and the predecessor is back',
  );
  t.match(await one.restore('a', ...shared, '--yes'), { code: 0 }, 'its drop was abandoned too');
  t.match(await one.restore('b', ...shared, '--yes'), { ...dropped, err: /\(commit 2-\d+\)/ });
});
