// Plan: long

import type { ChildProcess } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { bugNotice } from '../../src/cli/failure.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { type Fault, FaultyProxy } from '../support/faulty-proxy.ts';
import { contentOfFile, crashAfter, sqlite } from '../support/native-sqlite.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

// Runs import, dump, copy, rename and restore, each with a fault that the seed chooses, and checks
// the result with native SQLite. A command that exits with code 0 must leave the new content, and
// one that fails must leave the old content. A command that is killed may leave either.

t.setTimeout(900_000);

const seed = testSeed;
const rounds = numberSetting('ROUNDS', { short: 6, full: 6, nightly: 24 });
const random = seededRandom(seed);
const pick = <T>(choices: readonly T[]): T => choices[random.int(0, choices.length - 1)] as T;

const directory = await temporaryDirectory(t);
const archive = join(directory, 'archive');
const cluster = await TestCluster.of(t, 3, ['--backup-to', archive]);
const proxy = await FaultyProxy.before(t, cluster.addresses);
const direct = (...args: string[]) => dqlited([...args, '-s', cluster.addresses.join()]);
let files = 0;
const newPath = (): string => join(directory, `file-${++files}`);

/**
 * Returns a short digest of a file's content according to native SQLite. Opening a file runs
 * recovery on it, so call this only after the command.
 */
function judged(path: string): string {
  try {
    const verdict = sqlite(path, 'PRAGMA integrity_check').trim();
    if (verdict !== 'ok') return 'damaged';
    return createHash('sha256').update(contentOfFile(path)).digest('hex').slice(0, 12);
  } catch {
    return 'damaged';
  }
}

async function contentOf(database: string): Promise<string> {
  const path = newPath();
  const { code, err } = await direct('dump', database, path);
  if (code === 0) return judged(path);
  if (/there is no database/.test(err)) return 'none';
  throw new Error(err);
}

/**
 * Creates an SQLite file in one of the states that a program can leave it in: closed cleanly, with
 * a WAL, or with a rollback journal. At about 1.3 MB, it takes two requests to import.
 */
function newFile(state = pick(['closed', 'log', 'journal'])): string {
  const path = newPath();
  sqlite(
    path,
    `PRAGMA page_size=${pick([512, 4096, 4096, 16_384])}`,
    `CREATE TABLE t AS SELECT value * ${random.int(2, 9999)} % 10007 AS k, printf('%.600c', char(65 + value % 26)) AS v FROM generate_series(1, 1600)`,
    'CREATE INDEX by_k ON t(k); CREATE TABLE u AS SELECT k FROM t; DELETE FROM u WHERE k % 3 = 0',
  );
  const unfinished = 'BEGIN; UPDATE t SET v = lower(v)';
  if (state === 'log')
    crashAfter(path, `PRAGMA journal_mode=WAL; DELETE FROM t WHERE k % 7 = 0; ${unfinished}`);
  if (state === 'journal') crashAfter(path, unfinished);
  return path;
}

function damage(path: string): string {
  const bytes = readFileSync(path);
  const at = random.int(0, bytes.length - 1);
  const isCut = random.int(0, 1) === 0;
  // Half of the time, flip a bit in the first 12 bytes of the page, where the header that describes
  // its structure is.
  const flipped = pick([at, at - (at % 4096) + random.int(0, 11)]);
  if (!isCut) bytes[flipped] ^= 1 << random.int(0, 7);
  writeFileSync(path, isCut ? bytes.subarray(0, at) : bytes);
  return isCut ? `cut at ${at}` : `flipped at ${flipped}`;
}

/** Copies the archive, and may corrupt one object in the copy. */
function archiveCopy(): { path: string; note: string } {
  const path = newPath();
  cpSync(savedArchive, path, { recursive: true });
  const objects = readdirSync(path, { recursive: true, encoding: 'utf8' })
    .map((name) => join(path, name))
    .filter((name) => statSync(name).isFile() && statSync(name).size > 8192)
    .sort();
  return { path, note: random.int(0, 1) === 0 ? damage(pick(objects)) : 'whole' };
}

const archived = newFile('closed');
await direct('import', 'archived', archived);
const savedArchive = newPath();
await until(
  async () => {
    const probe = newPath();
    rmSync(savedArchive, { recursive: true, force: true });
    try {
      cpSync(archive, savedArchive, { recursive: true });
    } catch {
      // The copy failed because the running server renamed a file in the archive meanwhile, so try
      // again.
      return false;
    }
    const { code } = await dqlited([
      'restore',
      '--from',
      savedArchive,
      '--database',
      'archived',
      probe,
    ]);
    return code === 0 && judged(probe) === judged(archived);
  },
  () => 'the database in the archive',
);
let source = 'source';
await direct('import', source, archived);
const original = judged(archived);

interface Move {
  readonly args: string[];
  readonly note?: string;
  /** Whether the source is corrupt, in which case the command may reject it. */
  readonly mayFail?: boolean;
  readonly observe: () => Promise<string> | string;
  readonly before: string;
  readonly after: () => string;
  /**
   * A state other than `before` and `after` that is also acceptable if the command is killed
   * midway.
   */
  readonly between?: string;
  /**
   * Strings in the traffic to and from the server that mark interesting points at which to inject a
   * fault.
   */
  readonly moments: string[];
  /** About how much traffic there is, if the pages stay on the leader. */
  readonly trafficBytes?: number;
}

/** Creates a file with a write-ahead log for the command to replace. */
function oldFile() {
  const path = newPath();
  const twin = newPath();
  for (const one of [path, twin])
    crashAfter(one, "PRAGMA journal_mode=WAL; CREATE TABLE t AS SELECT 'old'");
  return { path, before: judged(twin), observe: () => judged(path) };
}

const moves: Record<string, (round: number) => Promise<Move>> = {
  async import() {
    const path = newFile();
    const victims = readdirSync(directory)
      .map((name) => join(directory, name))
      .filter((one) => one === path || one === `${path}-wal`);
    const note = random.int(0, 2) === 0 ? damage(pick(victims.sort())) : undefined;
    const observe = () => contentOf('target');
    return {
      args: ['import', 'target', path, '--yes'],
      note,
      mayFail: note !== undefined,
      observe,
      before: await observe(),
      after: () => judged(path),
      moments: ['SQLite format', 'schema_version'],
    };
  },
  async dump() {
    const file = oldFile();
    return {
      ...file,
      args: ['dump', source, file.path],
      after: () => original,
      moments: ['SQLite format'],
    };
  },
  async copy(round) {
    const to = `copy-${round}`;
    return {
      args: ['database', 'copy', source, to],
      observe: () => contentOf(to),
      before: 'none',
      after: () => original,
      moments: ['copy\0'],
      trafficBytes: 600,
    };
  },
  async rename(round) {
    const [from, to] = [source, `renamed-${round}`];
    const observe = async () => {
      const both = [await contentOf(from), await contentOf(to)];
      if (both[1] === original) source = to;
      return both.join();
    };
    return {
      args: ['database', 'rename', from, to],
      observe,
      before: `${original},none`,
      between: `${original},${original}`,
      after: () => `none,${original}`,
      moments: ['BEGIN EXCLUSIVE', 'copy\0', 'delete_database', 'COMMIT', 'COMMIT'],
      trafficBytes: 3000,
    };
  },
  async 'restore to a file'() {
    const [{ note, path }, file] = [archiveCopy(), oldFile()];
    return {
      ...file,
      args: ['restore', '--from', path, '--database', 'archived', file.path],
      note,
      mayFail: note !== 'whole',
      after: () => original,
      moments: [],
    };
  },
  async 'restore into the cluster'() {
    const { note, path } = archiveCopy();
    const observe = () => contentOf('target');
    return {
      args: ['restore', '--from', path, '--database', 'archived', '--as', 'target', '--yes'],
      note,
      mayFail: note !== 'whole',
      observe,
      before: await observe(),
      after: () => original,
      moments: ['SQLite format'],
    };
  },
};

let command: ChildProcess | undefined;
const killLeader = async () => (await cluster.leader()).process.kill();
const faults: Record<string, Fault> = {
  'the leader is killed': { action: killLeader },
  'the leader is killed before its answer': { losesAnswer: true, action: killLeader },
  'leadership is handed over': { action: () => direct('cluster', 'transfer') },
  'the connection is cut': { cuts: true },
  'an answer is lost': { losesAnswer: true },
  'a bit flips on the way': { flips: true },
  'the command is killed': { action: () => command?.kill('SIGKILL') },
};

t.test('exit code 0 means the new content, and any other the old state', async (t) => {
  let happened = 0;
  for (let round = 0; round < rounds; round++) {
    const name = Object.keys(moves)[round % Object.keys(moves).length] as string;
    const move = await moves[name](round);
    const faultName = pick(Object.keys(faults));
    const fault = faults[faultName];
    const atText = fault.flips || random.int(0, 1) === 0 ? undefined : pick(move.moments);
    const { trafficBytes = 1_400_000 } = move;
    const when = atText === undefined ? { afterBytes: random.int(0, trafficBytes) } : { atText };
    proxy.arm({ ...fault, ...when });
    const onStart = (child: ChildProcess) => {
      command = child;
    };
    const { code, err } = await builtDqlited(
      [...move.args, '-s', proxy.addresses.join(), '--timeout', '120000'],
      { onStart },
    );
    const hasHappened = proxy.arm(undefined);
    if (hasHappened) happened++;
    for (const node of cluster.nodes) if (!node.process.running) await cluster.start(node);

    const what = `TEST_SEED=${seed} round ${round}: ${name} (${move.note ?? 'whole'}), ${hasHappened ? `${faultName} ${JSON.stringify(when)}` : 'no fault'}: exit ${code}, ${err.trim()}`;
    const found = await move.observe();
    const allowed =
      code === 0
        ? [move.after()]
        : code === null
          ? [move.before, move.between, move.after()]
          : [move.before];
    t.ok(found !== 'damaged' && allowed.includes(found), what, { found, allowed });
    if (!move.mayFail && !fault.flips)
      t.ok(code === 0 || code === null, 'the command gets over the fault');
    t.notMatch(err, bugNotice);
    // A killed command may still commit late. Wait for that, because it would change the next
    // round's initial state.
    if (code === null)
      await direct(
        'sql',
        'target',
        'BEGIN IMMEDIATE; SELECT count(*) FROM sqlite_schema; ROLLBACK',
      );
  }
  t.ok(happened >= rounds / 3, `${happened} faults have happened`);
});
