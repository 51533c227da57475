// Plan: long, parts 2

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../../src/base/random.ts';
import { dqlited } from '../../../support/command-line.ts';
import { startDaemon } from '../../../support/daemon.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { lastingPort } from '../../../support/ports.ts';
import { isInThisPart, numberSetting, testSeed } from '../../../support/settings.ts';
import { until } from '../../../support/until.ts';
import { busyFlags, copyFiles, modifiedAt, Writer } from './copying.ts';
import { Tally } from './damages.ts';
import { scratchDirectory } from './history.ts';
import { conditionsOf, named, sql } from './single-server.ts';

/*
 * Moves a directory as rsync without --delete does: one pass while the server runs, and another over it
 * once the server has stopped. The result also has the files that were renamed or deleted in between.
 */

const moves = numberSetting('MOVES', { short: 2, full: 2, nightly: 200 });
const seed = testSeed;
let random = seededRandom(seed);
/** One run of a server yields several copies, whose first passes are at different times. */
const copiesPerRun = numberSetting('MOVES_PER_RUN', { short: 2, full: 2, nightly: 10 });
const scratch = scratchDirectory();
const timeout = 4 * 3_600_000;
t.setTimeout(timeout);

const summary = `SELECT count(*) || ' ' || (SELECT * FROM pragma_integrity_check) || ' ' || (SELECT group_concat(hex(substr(v, 1, 2))) FROM filler) FROM t`;

/** A cluster of one with an archive. */
class MovingServer {
  readonly writer = new Writer(random);
  readonly #root = mkdtempSync(join(scratch, 'run-'));
  readonly #archive = join(this.#root, 'archive');
  readonly #flags: readonly string[];
  #directory = join(this.#root, 'data');
  #process;

  constructor(t: Test, flags: readonly string[]) {
    this.#flags = flags;
    t.teardown(() => this.end());
  }

  async start({ hasArchive = true } = {}): Promise<this> {
    const port = this.#process?.port ?? (await lastingPort());
    const archive = hasArchive ? ['--backup-to', this.#archive, '--backup-interval', '100ms'] : [];
    const flags = [...this.#flags, ...archive];
    this.#process = await startDaemon({ directory: this.#directory, port, flags });
    await this.writer.connect(port);
    return this;
  }

  /** Commits until the server has written a checkpoint and `count` more snapshots. */
  async compact(count: number): Promise<void> {
    const snapshots = () => named(this.#directory, /^snapshot-[\d-]+$/);
    const checkpointAt = () => modifiedAt(join(this.#directory, 'checkpoint'));
    const [seen, before] = [new Set(snapshots()), checkpointAt()];
    const wanted = seen.size + count;
    await until(
      async () => {
        await this.writer.commit(random.int(5, 20));
        for (const path of snapshots()) seen.add(path);
        return seen.size >= wanted && checkpointAt() !== before;
      },
      () => 'a snapshot and a checkpoint are written',
    );
  }

  /** Makes two-pass copies, and starts this build on each. Returns whether each had a stale open segment. */
  async move(t: Test, { between, copies = 1, ending = 'stop' }): Promise<boolean[]> {
    const from = this.#directory;
    const targets = Array.from({ length: copies }, (_, at) => `${from}-${at}`);
    for (const [at, to] of targets.entries()) {
      await this.writer.commit(random.int(1, 20));
      await copyFiles(from, to, random, () => this.writer.commit(random.int(0, at % 2)));
    }
    await between();
    const expected = await sql(this.#process.port, 'app', summary);
    t.match(expected, new RegExp(`^${this.writer.committed} ok `));
    await this.#process[ending]();
    const areStale = [];
    for (const to of targets) {
      await copyFiles(from, to, random);
      // Only one copy can take over the archive.
      await this.#check(t, to, expected, to === targets.at(-1));
      areStale.push(named(to, /^corrupt-\d+-open-/).length > 0);
    }
    return areStale;
  }

  async #check(t: Test, copy: string, expected: string, hasArchive: boolean): Promise<void> {
    const doctor = await dqlited(['doctor', copy]);
    t.equal(doctor.code, 0, 'the doctor accepts the directory', { doctor });
    await dqlited(['doctor', copy, '--salvage', `${copy}.salvaged`]);
    const salvaged = sqlite(`${copy}.salvaged/app.db`, summary).trim();
    t.equal(salvaged, expected, 'every row is salvaged', { doctor });
    this.#directory = copy;
    this.writer.close();
    await this.start({ hasArchive });
    t.equal(await sql(this.#process.port, 'app', summary), expected, 'every row is served');
    if (hasArchive) await this.#checkArchive(t);
    t.notOk((await conditionsOf(copy)).has('data_lost'), 'there is no false alarm');
    t.same(named(copy, /^aside-/), [], 'no rebuild is needed', { doctor });
    await this.#process.kill();
  }

  /** One more commit shows when the archive has everything that the start has appended. */
  async #checkArchive(t: Test): Promise<void> {
    const path = join(this.#root, 'restored.db');
    await this.writer.commit();
    await until(
      async () => {
        rmSync(path, { force: true });
        const { code } = await dqlited([
          'restore',
          '--from',
          this.#archive,
          '--database',
          'app',
          path,
        ]);
        return (
          code === 0 && Number(sqlite(path, 'SELECT max(id) FROM t')) === this.writer.committed
        );
      },
      () => `the archive catches up: ${this.#process.log()}`,
    );
    t.equal(
      sqlite(path, summary).trim(),
      await sql(this.#process.port, 'app', summary),
      'every row is archived',
    );
  }

  async end(): Promise<void> {
    this.writer.close();
    await this.#process?.kill();
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }
}

t.test("the first pass's open segment is not replayed", { timeout }, async (t) => {
  const server = await new MovingServer(t, []).start();
  t.same(await server.move(t, { between: () => server.writer.commit(20) }), [true]);
});

t.test('a move across snapshots keeps every row', { timeout }, async (t) => {
  const tally = new Tally();
  for (let run = 0; run * copiesPerRun < moves && t.passing(); run++) {
    if (!isInThisPart(run)) continue;
    random = seededRandom(seed * 1000 + run);
    const server = await new MovingServer(t, busyFlags).start();
    const copies = Math.min(copiesPerRun, moves - run * copiesPerRun);
    const ending = run % 3 === 1 ? 'kill' : 'stop';
    const between = () => server.compact(random.int(1, 2));
    for (const isStale of await server.move(t, { between, copies, ending })) {
      tally.add(`${ending} ${isStale ? 'with' : 'without'} a stale open segment`);
    }
    await server.end();
  }
  t.comment(String(tally));
});
