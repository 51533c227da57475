// Plan: long, parts 2

import assert from 'node:assert/strict';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../../../src/base/random.ts';
import { askControl } from '../../../../src/observe/control.ts';
import { writeIdentity } from '../../../../src/storage/directory/app-files.ts';
import { dqlited } from '../../../support/command-line.ts';
import { daemonCommand } from '../../../support/daemon.ts';
import { noStrace } from '../../../support/injected-daemon.ts';
import { lastingPort, launchServer, type ServerProcess } from '../../../support/server-process.ts';
import {
  isInThisPart,
  numberSetting,
  sampleOf,
  testSeed,
  textSetting,
} from '../../../support/settings.ts';
import { until } from '../../../support/until.ts';
import {
  applyDamages,
  archivedLog,
  comebacks,
  type Damage,
  describe,
  identityFiles,
  pairs,
  singles,
  storeFiles,
  Tally,
} from './damages.ts';
import { databases, History } from './history.ts';
import { prepare, writeImage } from './prepared.ts';

/* The combinations of matrix.test.ts on the built program. A run takes seconds, so most are left out. */

const seed = testSeed;
/** The percentage of the single damages that run in each mode, and the number of pairs. */
const singleShare = numberSetting('DAMAGE_SINGLES', { short: 0, full: 0, nightly: 15 });
const pairCount = numberSetting('DAMAGE_PROGRAM_PAIRS', 1);
const only = new RegExp(textSetting('DAMAGE_ONLY', ''));
t.setTimeout(4 * 3_600_000);

const history = await History.record();
const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
const addresses = ports.map((port) => `127.0.0.1:${port}`);
const alone = await prepare(history, addresses.slice(0, 1));
const member = await prepare(history, addresses);
const modes = {
  'running, alone': { prepared: alone, isRunning: true },
  'stopped, alone': { prepared: alone, isRunning: false },
  'stopped, one of three': { prepared: member, isRunning: false },
  'running, one of three': { prepared: member, isRunning: true },
};

/** One combination. The damaged server is the first. */
class Run {
  readonly #root = join(history.root, 'run');
  readonly #directory = this.#directoryOf(0);
  readonly #archivePath = join(this.#root, 'archive');
  readonly #prepared;
  readonly #damages: readonly Damage[];
  readonly #unreadable: string[] = [];
  readonly #servers: ServerProcess[] = [];

  constructor(prepared, damages: readonly Damage[]) {
    this.#prepared = prepared;
    this.#damages = damages;
  }

  async judge(isRunning: boolean): Promise<string> {
    const isAlone = this.#prepared === alone;
    cpSync(history.archivePath, this.#archivePath, { recursive: true });
    for (const [at, address] of addresses.slice(0, isAlone ? 1 : 3).entries()) {
      writeImage(this.#prepared.image, this.#directoryOf(at));
      await writeIdentity(this.#directoryOf(at), { id: BigInt(at + 1), address });
    }
    const others = isAlone ? [] : [this.#start(1), this.#start(2)];
    if (isRunning) await this.#damageWhileRunning();
    else this.#damage();
    const archive = isAlone ? ['--backup-to', this.#archivePath] : [];
    const doctor = await dqlited(['doctor', this.#directory, ...archive]);
    const isReady = await this.#start(0);
    await Promise.all(others);
    if (!isReady) {
      const log = this.#servers[0].log();
      assert.match(log, /dqlited doctor \S+ --salvage OUT/);
      // info.yaml has no checksum, and the doctor does not know the --address and --id of a start.
      const harmsIdentity = this.#damages.some(({ file }) => file === 'info.yaml');
      if (harmsIdentity && /belongs to server/.test(log)) return 'refused as another server';
      if (this.#unreadable.length === 0) assert.equal(doctor.code, 1, 'the doctor disagrees');
      await this.#checkSalvage();
      return 'refused';
    }
    if (isAlone && this.#unreadable.length === 0)
      assert.equal(doctor.code, 0, 'the doctor disagrees');
    let outcome: string | undefined;
    await until(
      async () => {
        outcome = await this.#outcome().catch(() => undefined);
        return outcome !== undefined || !this.#servers[0].running;
      },
      () => 'the data is served, or the loss reported',
    );
    assert.ok(outcome, 'the process has ended');
    const harmsArchive = this.#damages.some(
      ({ file }) => file === archivedLog || file === 'founding.json',
    );
    if (!harmsArchive) assert.equal(outcome, 'served');
    return outcome;
  }

  async #damageWhileRunning(): Promise<void> {
    await this.#start(0, ['--scrub-interval', '300ms']);
    await until(
      async () => (await this.#outcome().catch(() => undefined)) === 'served',
      () => 'the intact server serves',
    );
    this.#damage();
    const [server] = this.#servers;
    const scrubs = () => server.log().split('scrub of the data directory f').length;
    const wanted = scrubs() + 2;
    await until(
      async () =>
        !server.running || (scrubs() >= wanted && !!(await this.#outcome().catch(() => {}))),
      () => 'a whole scrub, after which the data is served',
    );
    assert.ok(server.running, 'the process has ended');
    await server.kill();
  }

  #damage(): void {
    const makeUnreadable = (path: string) => void this.#unreadable.push(path);
    const target = { directory: this.#directory, archivePath: this.#archivePath, makeUnreadable };
    applyDamages(this.#damages, this.#prepared, target, seededRandom(seed));
  }

  /** Resolves to false if the server exits instead. */
  #start(at: number, more: readonly string[] = []): Promise<boolean> {
    const flags = [
      // So little memory makes the server keep a checkpoint of these small databases.
      ...['--memory', '1MiB', ...more],
      ...(this.#prepared === alone ? ['--backup-to', this.#archivePath] : []),
    ];
    const plain = daemonCommand({
      directory: this.#directoryOf(at),
      id: at + 1,
      port: ports[at],
      flags,
    });
    const calls = 'read,pread64,preadv';
    const tracing = ['-Dfqq', '--seccomp-bpf', '-o', '/dev/null', '-e', `trace=${calls}`];
    const failing = [
      '-e',
      `inject=${calls}:error=EIO`,
      ...this.#unreadable.flatMap((path) => ['-P', path]),
    ];
    const traced = {
      ...plain,
      command: 'strace',
      args: [...tracing, ...failing, plain.command, ...plain.args],
    };
    const { ready, server } = launchServer(
      at === 0 && this.#unreadable.length > 0 ? traced : plain,
    );
    this.#servers[at] = server;
    return ready.then(
      () => true,
      () => false,
    );
  }

  /** Rejects while the first server neither has all the data nor reports a loss. */
  async #outcome(): Promise<string> {
    const { conditions } = await askControl(this.#directory, 'overview', 10_000);
    if (conditions.some(({ name }) => name === 'data_lost')) return 'condition';
    for (const name of databases) {
      const path = join(this.#root, 'dumped.db');
      const { code } = await dqlited([
        'dump',
        '--from',
        addresses[0],
        '--servers',
        addresses.join(),
        '--yes',
        '--timeout',
        '3000',
        name,
        path,
      ]);
      assert.equal(code, 0);
      assert.equal(history.rowsIn(readFileSync(path)), history.reference(name));
    }
    return 'served';
  }

  async #checkSalvage(): Promise<void> {
    const out = join(this.#root, 'salvaged');
    const salvaged = JSON.parse(
      (await dqlited(['doctor', this.#directory, '--salvage', out, '--json'])).out,
    );
    for (const { index, lostPages, name, path, unverifiedPages } of salvaged.databases) {
      if (lostPages + unverifiedPages > 0) continue;
      assert.equal(history.rowsIn(readFileSync(path)), history.reference(name, index));
    }
  }

  #directoryOf(at: number): string {
    return join(this.#root, String(at + 1));
  }

  log(): string {
    const lines = this.#servers[0]?.log().split('\n') ?? [];
    return lines
      .filter((line) => !line.includes('"level":30'))
      .map((line) => line.slice(0, 400))
      .slice(-6)
      .join('\n');
  }

  async end(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()));
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }
}

for (const [title, { isRunning, prepared }] of sampleOf('DAMAGE_MODES', Object.entries(modes), 1)) {
  await t.test(`${title}: all data is served, or the loss is clear`, async (t) => {
    const random = seededRandom(seed + title.length);
    const files = [...storeFiles, ...identityFiles].filter(
      (file) => prepared === alone || file !== archivedLog,
    );
    // strace fails the reads of a file, and has to be there from the start of the process.
    const isPossible = (damages: Damage[]) =>
      !((isRunning || noStrace) && damages.some(({ harm }) => harm === 'read error'));
    const allPairs = pairs(files).filter(isPossible);
    const chosen = [
      ...singles(files).filter((one) => isPossible(one) && random.int(0, 99) < singleShare),
      ...Array.from({ length: pairCount }, () => allPairs[random.int(0, allPairs.length - 1)]),
      ...comebacks(prepared).filter(() => random.int(0, 99) < singleShare),
    ].filter((damages, at) => isInThisPart(at) && only.test(`${title}: ${describe(damages)}`));
    const tally = new Tally();
    const failures: string[] = [];
    for (const damages of chosen) {
      const run = new Run(prepared, damages);
      await run.judge(isRunning).then(
        (outcome) => tally.add(outcome),
        (error) =>
          failures.push(`${describe(damages)}: ${error.message.slice(0, 300)}\n${run.log()}`),
      );
      await run.end();
    }
    t.comment(`${title}: ${tally}`);
    t.same(failures, []);
  });
}
