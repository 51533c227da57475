/**
 * Measures what `dqlited restore` of one small tenant costs, from encrypted archives with few and with
 * many other tenants of 1 MB. Each archive has a snapshot, its digests, and one later commit. It
 * is measured again after each of the others has rewritten half of its pages.
 *
 * Usage: node --import=tsx bench/restore-one.ts [TENANTS...]
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes, randomFillSync } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Archive } from '../src/archive/format/archive.ts';
import { chainAfter } from '../src/archive/format/chain.ts';
import { Keyring } from '../src/archive/format/keyring.ts';
import { type DatabaseDigest, digestOf } from '../src/archive/format/page-digests.ts';
import { summaryOf } from '../src/archive/format/piece-summary.ts';
import { type DatabaseFiles, withDatabaseFiles } from '../src/archive/restore/database-files.ts';
import { restore } from '../src/archive/restore/restore.ts';
import { DirectoryStore } from '../src/archive/store/directory-store.ts';
import { bufferSizes } from '../src/archive/writer/buffer-sizes.ts';
import { PieceMerger } from '../src/archive/writer/piece-merger.ts';
import type { Index, Term } from '../src/base/ids.ts';
import { addTime, encodeFrames, pageBytes } from '../src/protocol/commands.ts';
import { headOf, headOfDatabase } from '../src/protocol/snapshot-content.ts';
import { nodeClock } from '../src/runtime/process/node-clock.ts';
import { emptyDatabasePage } from '../src/vfs/page-one.ts';
import { directoryUntilExit, program } from '../test/support/daemon.ts';

const counts = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [20, 2000];
const trials = 5;
const otherPages = 256;
const directory = directoryUntilExit();
const key = randomBytes(32);
const [keyFile, smallFile, output] = ['key', 'small.db', 'out.db'].map((name) =>
  join(directory, name),
) as [string, string, string];
writeFileSync(keyFile, key.toString('hex'));
execFileSync('sqlite3', [smallFile, 'CREATE TABLE t AS SELECT randomblob(44000)']);
const small = readFileSync(smallFile);

/** Returns a database that compresses to about half. */
function otherImage(): Buffer {
  const image = Buffer.concat([emptyDatabasePage()], otherPages * pageBytes);
  image.writeUInt32BE(otherPages, 28);
  for (let at = pageBytes; at < image.length; at += pageBytes)
    randomFillSync(image, at, pageBytes / 2);
  return image;
}

async function fill(archive: Archive, count: number): Promise<void> {
  const timeline = await archive.newestTimeline();
  const databases: DatabaseDigest[] = [];
  async function* chunks(): AsyncGenerator<Buffer> {
    yield headOf(count + 1);
    for (let at = 0; at <= count; at++) {
      const isSmall = at === Math.floor(count / 2);
      const [name, image] = isSmall ? ['small', small] : [`tenant-${at}`, otherImage()];
      const pageCount = image.length / pageBytes;
      databases.push(await digestOf(name, pageCount, [image]));
      yield* [headOfDatabase({ name, pageCount }), image];
    }
  }
  const [index, next, timeMs] = [1 as Index, 2 as Index, Date.now()];
  await timeline.writeSnapshot({ index, timeMs, chain: 0n }, chunks(), timeMs, (put) => put());
  await timeline.writeDigests({ index, databases }, timeMs);
  const data = encodeFrames('tenant-0', [{ number: 2, content: randomBytes(pageBytes) }]);
  addTime(data, timeMs);
  const entries = [{ index: next, term: 1 as Term, type: 'command', data } as const];
  const run = { entries, chain: { before: 0n, after: await chainAfter(0n, entries) } };
  await timeline.writeLog({ first: next, last: next, timeMs }, await timeline.packLog(run));
}

/** Appends one piece for each of the other tenants, as a writer does. */
async function addLog(archive: Archive, count: number): Promise<void> {
  const timeline = await archive.newestTimeline();
  const merger = new PieceMerger(timeline, bufferSizes().mergedBytes);
  let { index } = await timeline.end();
  let before = (await timeline.chainAt(index)) ?? 0n;
  for (let at = 0; at < count; at++) {
    const [image, timeMs] = [otherImage(), Date.now()];
    const pages = Array.from({ length: otherPages / 2 }, (_, page) => ({
      number: page + 2,
      content: image.subarray((page + 1) * pageBytes, (page + 2) * pageBytes),
    }));
    const data = encodeFrames(`tenant-${at}`, pages);
    addTime(data, timeMs);
    index = (index + 1) as Index;
    const entries = [{ index, term: 1 as Term, type: 'command', data } as const];
    const run = { entries, chain: { before, after: await chainAfter(before, entries) } };
    const [name, bytes] = [{ first: index, last: index, timeMs }, await timeline.packLog(run)];
    await timeline.writeLog(name, bytes);
    const sizes = { contentBytes: data.length, deltaBytes: 0 };
    merger.stored({ ...name, ...sizes, bytes, jumps: [], summary: summaryOf(name, run) });
    await merger.merge();
    before = run.chain.after;
  }
}

/** Returns the CPU seconds of one run of the command. */
function cpuSecondsOf(from: string): number {
  const args = ['restore', '--from', from, '--backup-key-file', keyFile, '--database', 'small'];
  const script = 'TIMEFORMAT="%U %S"; time "$@"';
  const run = spawnSync('bash', ['-c', script, 'bash', program, ...args, output]);
  if (run.status !== 0) throw new Error(String(run.stderr));
  const [user = 0, system = 0] = String(run.stderr).trim().split(/\s/).slice(-2).map(Number);
  return user + system;
}

class CountingStore extends DirectoryStore {
  readBytes = 0;

  override async get(name: string): ReturnType<DirectoryStore['get']> {
    const object = await super.get(name);
    this.readBytes += object?.bytes.length ?? 0;
    return object;
  }
}

async function measure(what: string, archive: Archive, from: string): Promise<void> {
  const store = new CountingStore(from);
  const use = (files: DatabaseFiles) => restore(archive.through(store), {}, files, nodeClock);
  await withDatabaseFiles(`${output}-`, use, { only: 'small' });
  const seconds = Array.from({ length: trials }, () => cpuSecondsOf(from)).sort((a, b) => a - b);
  const [stored, read] = [await store.sizeOf('cluster'), store.readBytes].map((bytes) =>
    (bytes / 1e6).toFixed(1),
  );
  const cpu = seconds.map((one) => one.toFixed(2)).join(', ');
  process.stdout.write(`${what}, ${stored} MB stored: ${read} MB read, CPU ${cpu} s\n`);
}

for (const count of counts) {
  const from = join(directory, 'archive');
  const archive = new Archive(new DirectoryStore(from), 'cluster', new Keyring([key]));
  await fill(archive, count);
  await measure(`${count} tenants`, archive, from);
  await addLog(archive, count);
  await measure(`${count} tenants and their log`, archive, from);
  rmSync(from, { recursive: true });
}
