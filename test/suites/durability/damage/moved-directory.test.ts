// Plan: long 30s, nightly 3x200s, covers src/storage src/admin src/server

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../../src/base/random.ts';
import { builtRelease } from '../../../support/built-release.ts';
import { dqlited } from '../../../support/command-line.ts';
import { startDaemon } from '../../../support/daemon.ts';
import { sqlite } from '../../../support/native-sqlite.ts';
import { lastingPort } from '../../../support/ports.ts';
import { isInThisPart, numberSetting } from '../../../support/settings.ts';
import { until } from '../../../support/until.ts';
import { busyFlags, copyFiles, modifiedAt, Writer } from './copying.ts';
import { Tally } from './damages.ts';
import { scratchDirectory } from './history.ts';
import { conditionsOf, named, sql } from './single-server.ts';

/*
 * Moves a directory as rsync without --delete does: one pass while the server runs, and another over it
 * once the server has stopped. The result also has the files that were renamed or deleted in between.
 */

const moves = numberSetting('MOVES', { short: 4, full: 4, nightly: 200 });
const releaseMoves = numberSetting('MOVES_FROM_RELEASE', { short: 1, full: 1, nightly: 20 });
const random = seededRandom(numberSetting('MOVES_SEED', 1));
/** Each copy is the next move's original, which saves a start, until restores would become slow. */
const movesPerServer = 5;
const timeout = 4 * 3_600_000;
t.setTimeout(timeout);

const summary = `SELECT count(*) || ' ' || (SELECT * FROM pragma_integrity_check) || ' ' || (SELECT group_concat(hex(substr(v, 1, 2))) FROM filler) FROM t`;

/** A cluster of one with an archive. */
class MovingServer {
  readonly writer = new Writer(random);
  readonly #root = scratchDirectory();
  readonly #archive = join(this.#root, 'archive');
  readonly #flags: readonly string[];
  #directory = join(this.#root, 'data');
  #process;

  constructor(t: Test, flags: readonly string[]) {
    this.#flags = [...flags, '--backup-to', this.#archive, '--backup-interval', '100ms'];
    t.teardown(() => this.end());
  }

  async start(command?: string): Promise<this> {
    const port = this.#process?.port ?? (await lastingPort());
    this.#process = await startDaemon({
      command,
      directory: this.#directory,
      port,
      flags: this.#flags,
    });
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

  /** Moves the directory, starts this build on it, and returns whether it had a stale segment. */
  async move(t: Test, { between, ending = 'stop', pace = 0 }): Promise<boolean> {
    const [from, to] = [this.#directory, `${this.#directory}+`];
    await copyFiles(from, to, random, () => this.writer.commit(random.int(0, pace)));
    await between();
    const expected = await sql(this.#process.port, 'app', summary);
    t.match(expected, new RegExp(`^${this.writer.committed} ok `));
    this.writer.close();
    await this.#process[ending]();
    await copyFiles(from, to, random);
    rmSync(from, { recursive: true });
    this.#directory = to;

    const doctor = await dqlited(['doctor', to]);
    t.equal(doctor.code, 0, 'the doctor accepts the directory', { doctor });
    await dqlited(['doctor', to, '--salvage', `${to}.salvaged`]);
    t.equal(sqlite(`${to}.salvaged/app.db`, summary).trim(), expected, 'every row is salvaged', {
      doctor,
    });
    await this.start();
    t.equal(await sql(this.#process.port, 'app', summary), expected, 'every row is served');
    await this.#checkArchive(t);
    t.notOk((await conditionsOf(to)).has('data_lost'), 'there is no false alarm');
    t.same(named(to, /^aside-/), [], 'no rebuild is needed', { doctor });
    const stale = readdirSync(to).filter((name) => /^corrupt-\d+-open-/.test(name));
    for (const name of stale) rmSync(join(to, name));
    return stale.length > 0;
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

const origins = {
  'this build': { count: moves, perServer: movesPerServer, command: () => undefined },
  '0.5.0': { count: releaseMoves, perServer: 1, command: () => builtRelease('2687cade') },
};
process.setMaxListeners(0);

for (const [origin, { command, count, perServer }] of Object.entries(origins)) {
  t.test(`the first pass's open segment from ${origin} is not replayed`, { timeout }, async (t) => {
    const server = await new MovingServer(t, []).start(command());
    await server.writer.commit(20);
    t.ok(await server.move(t, { between: () => server.writer.commit(20) }), 'it is moved aside');
  });

  t.test(
    `a move from ${origin} across snapshots and checkpoints keeps every row`,
    { timeout },
    async (t) => {
      const tally = new Tally();
      for (let first = 0; first < count && t.passing(); first += perServer) {
        if (!isInThisPart(first / perServer)) continue;
        const server = await new MovingServer(t, busyFlags).start(command());
        for (let number = first; number < Math.min(count, first + perServer); number++) {
          await server.writer.commit(random.int(0, 60));
          const ending = number % 4 === 3 ? 'kill' : 'stop';
          const between = () => server.compact(random.int(1, 2));
          const isStale = await server.move(t, { between, ending, pace: number % 3 });
          tally.add(`${ending} ${isStale ? 'with' : 'without'} a stale open segment`);
        }
        await server.end();
      }
      t.comment(`${origin}: ${tally}`);
    },
  );
}
