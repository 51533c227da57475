// Plan: long

/** Which tokens work in a cluster that has been restored to an earlier point. */
import { cpSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, daemonWith, temporaryDirectory } from '../support/daemon.ts';
import { untilPassed } from '../support/until.ts';
import { Caller, ops, siteFlags, tokenFor } from './tenant-site.ts';

const archive = await temporaryDirectory(t);
const flags = await siteFlags(t);
const original = await daemonFor(t, [...flags, '--backup-to', archive]);
const { address, port } = original;
const admin = new Caller(address, ops);
const create = (name: string) => admin.http(name, 'CREATE TABLE t (v)');
async function must(...args: string[]): Promise<void> {
  const output = await admin.command(...args);
  if (!output.startsWith('0')) throw new Error(output);
}

const objectsIn = (kind: 'log' | 'snapshots') =>
  readdirSync(archive, { recursive: true, encoding: 'utf8' })
    .filter((path) => basename(dirname(path)) === kind)
    .sort();

/** Runs `work`, archives it with a snapshot, and returns the new objects. */
async function period(work: () => Promise<unknown>) {
  const old = new Set([...objectsIn('log'), ...objectsIn('snapshots')]);
  await work();
  await must('backup', 'snapshot');
  const added = (kind: 'log' | 'snapshots') => objectsIn(kind).filter((path) => !old.has(path));
  return { log: added('log'), snapshots: added('snapshots') };
}

/** The tokens by their story, each with the database that it names. */
const tokens = new Map<string, [name: string, token: string]>();
const issue = (story: string, name: string, claims = {}) =>
  tokens.set(story, [name, tokenFor([name], claims)]);

await period(async () => {
  for (const name of ['kept', 'leaked', 'reused', 'target', 'source']) await create(name);
  await must('database', 'set', 'target', 'access', 'read-only');
  issue('untouched', 'kept');
  issue('leaked', 'leaked');
  issue('of a holder', 'kept', { sub: 42 });
  issue('renamed from', 'source');
});
const pointMs = Date.now() + 1;
await untilPassed(pointMs);
const at = ['--at', new Date(pointMs).toISOString()];

// A restore needs an intact entry after its point, to know where to stop.
await period(() => admin.http('kept', 'INSERT INTO t VALUES (1)'));
const middle = await period(async () => {
  await Promise.all([
    must('access', 'revoke', '--database', 'leaked'),
    admin.http('reused', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'),
    must('database', 'drop', 'target', '--yes'),
  ]);
  await must('database', 'rename', 'source', 'target');
  for (const name of ['new', 'reused']) await create(name);
  issue('replacement', 'leaked');
  issue('created', 'new');
  issue('created again', 'reused');
  issue('renamed to', 'target');
});
const last = await period(async () => {
  await must('access', 'revoke', '--name', '42');
  await create('newest');
  issue('created last', 'newest');
});

/** Returns the stories of the tokens that the running server accepts. */
async function validTokens(): Promise<string[]> {
  const valid = [];
  for (const [story, [name, token]] of tokens) {
    if (!/was revoked/.test(await new Caller(address, token).http(name, 'SELECT 1')))
      valid.push(story);
  }
  return valid;
}

t.test('the original cluster accepts the tokens that were issued last', async (t) => {
  t.strictSame(await validTokens(), [
    'untouched',
    'replacement',
    'created',
    'created again',
    'renamed to',
    'created last',
  ]);
  await original.kill();
});

/** Restores the cluster and starts it. Returns the names that were revoked, and the warnings. */
async function restore(t: Test, from: string, args: string[], serverFlags: string[] = []) {
  const directory = await temporaryDirectory(t);
  const where = ['--address', address, '--servers', address, directory];
  const { code, err } = await dqlited(['restore', '--from', from, ...args, ...where]);
  t.equal(code, 0, err);
  const server = await daemonWith(t, {
    directory,
    id: 'generated',
    port,
    flags: [...flags, ...serverFlags],
  });
  const revoked = /created after that point: (.*)/.exec(err)?.[1].split(', ') ?? [];
  const reused = /the earlier ones again: ([^;]*)/.exec(err)?.[1];
  const lifts = [...err.matchAll(/until you run: dqlited (.*)/g)].map(([, words]) => words);
  return { server, revoked, reused, lifts, warnings: err.match(/replace the key.*/g) ?? [] };
}

const readWithNewToken = (name: string) =>
  new Caller(address, tokenFor([name])).http(name, 'SELECT * FROM t');

/** Returns a copy of the archive with corrupt and missing objects. */
async function damaged(t: Test, corrupt: string[], missing: string[] = []): Promise<string> {
  const copy = await temporaryDirectory(t);
  cpSync(archive, copy, { recursive: true });
  for (const path of corrupt) writeFileSync(join(copy, path), 'damaged');
  for (const path of missing) rmSync(join(copy, path));
  return copy;
}

t.test('later revocations last, and the names that were created later are revoked', async (t) => {
  const { lifts, reused, revoked, warnings } = await restore(t, archive, at);
  t.strictSame([revoked, warnings], [['new', 'newest', 'reused', 'target'], []]);
  t.equal(reused, 'reused, target', 'these hold their earlier databases');
  t.strictSame(await validTokens(), ['untouched', 'replacement']);
  t.match(await readWithNewToken('kept'), /^200/);
  t.match(await readWithNewToken('reused'), /^403/, 'the later owner of a name is kept out');
  t.strictSame(lifts, [
    'database set reused access default',
    'database set target access read-only',
  ]);
  await must(...lifts[0].split(' '));
  t.match(await readWithNewToken('reused'), /^200/);
});

t.test('with --across-drop, a name that has passed on stays open', async (t) => {
  await restore(t, archive, [...at, '--across-drop']);
  t.match(await readWithNewToken('reused'), /^200/);
});

t.test('a snapshot stands in for a damaged log, and any revocation may be a drop', async (t) => {
  const copy = await damaged(t, [...middle.log, ...middle.snapshots]);
  const { revoked, warnings } = await restore(t, copy, at);
  t.strictSame([revoked, warnings], [['leaked', 'new', 'newest', 'reused', 'target'], []]);
  t.strictSame(await validTokens(), ['untouched']);
});

t.test('a damaged end keeps what precedes it, with a warning', async (t) => {
  const copy = await damaged(t, [...last.log, ...last.snapshots]);
  const { revoked, warnings } = await restore(t, copy, at);
  t.strictSame([revoked, warnings.length], [['new', 'reused', 'target'], 1]);
  t.strictSame(await validTokens(), ['untouched', 'of a holder', 'replacement', 'created last']);
});

t.test('the log after a gap is searched too', async (t) => {
  const copy = await damaged(t, [], [...middle.log, ...middle.snapshots, ...last.snapshots]);
  const { revoked, warnings } = await restore(t, copy, at);
  t.strictSame([revoked.includes('newest'), warnings.length], [true, 1]);
});

t.test('what a restored cluster has done in the same location counts too', async (t) => {
  const [cluster] = readdirSync(archive);
  const { server } = await restore(t, archive, at, ['--backup-to', archive]);
  await must('access', 'revoke', '--database', 'kept');
  await create('new');
  issue('created in the restored cluster', 'new');
  await must('backup', 'snapshot');
  await server.kill();
  const { revoked } = await restore(t, archive, ['--cluster', cluster]);
  t.ok(revoked.includes('new'));
  t.strictSame(await validTokens(), ['replacement']);
});
