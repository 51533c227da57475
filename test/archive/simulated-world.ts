import { Archive } from '../../src/archive/format/archive.ts';
import { decodeHolder } from '../../src/archive/format/holder.ts';
import type { Heartbeat } from '../../src/archive/lease/heartbeat.ts';
import { ArchiveWriter } from '../../src/archive/writer/archive-writer.ts';
import { bufferSizes } from '../../src/archive/writer/buffer-sizes.ts';
import type { Clock } from '../../src/base/clock.ts';
import type { Index } from '../../src/base/ids.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { takeTurns } from '../suites/sim/turns.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { type BucketClient, SimulatedBucket, type Step } from './simulated-bucket.ts';
import {
  SimulatedLog,
  SimulatedMember,
  type Write,
  wallStartMs,
  writerDefaults,
} from './simulated-cluster.ts';
import { type Findings, RestoreCheck } from './simulated-restores.ts';

const minute = 60_000;
const latencyMs = 50;
/**
 * How far the time up to which the archive is reported as complete may lag behind the present. The
 * 3.5 s allow for three delays of up to a second each. First, the server that writes the archive
 * polls the leader for its latest entry. Second, that entry has to reach the archive. Third, a C
 * dqlite leader cannot be polled, and may have sent its last message a second ago.
 */
const oldestClaimMs = 3500;

/** A process that writes the archive until it is killed. */
interface Life extends BucketClient {
  readonly writer: ArchiveWriter;
  frozenUntil: number;
}

/**
 * A scripted run in place of random faults: the only failure is one server dying at one of its
 * bucket requests.
 */
export interface Plan {
  deathAt(step: Step): 'before' | 'after' | undefined;
}

/**
 * The scenarios from which the seed chooses:
 * - `answers`: clients write only occasionally, and the leader responds slowly.
 * - `expiry`: old objects are deleted continually.
 * - `clocks`: wall clocks jump.
 * - `copies`: the cluster's and the archive's directories are restored from copies.
 *
 * All runs except `answers` and `expiry` also inject random faults.
 */
const aims = ['answers', 'expiry', undefined, undefined, 'clocks', 'copies'] as const;
const hour = 60 * minute;

/**
 * Three simulated servers that write one archive to a simulated bucket, while every component fails
 * occasionally.
 */
export class SimulatedWorld {
  readonly findings: Findings = { restored: 0, lost: 0, damageRefused: 0, timelines: 0 };
  readonly #clock = new VirtualClock();
  readonly #random: Random;
  readonly #bucket: SimulatedBucket;
  readonly #log: SimulatedLog;
  readonly #members: readonly SimulatedMember[];
  readonly #lives: (Life | undefined)[] = [];
  readonly #checks: Promise<void>[] = [];
  readonly #keepMs: number;
  readonly #endMs: number;
  readonly #isOldLeader: boolean;
  /**
   * Whether the members keep their whole log, so that nothing can be lost while the bucket is
   * unavailable.
   */
  readonly #isWhole: boolean;
  readonly #intervalMs: number = 1000;
  /**
   * Whether the simulated bucket supports conditional writes, so that `replace` compares and
   * overwrites an object atomically.
   */
  readonly #isAtomic: boolean;
  readonly #isPlanned: boolean = false;
  readonly #aim: (typeof aims)[number];
  readonly #rests: boolean;
  /** The server whose heartbeats are lost for now, in both directions. */
  #cutOff: number | undefined;
  /** The offset of each server's clock from the true time. */
  readonly #clockErrorsMs = [0, 0, 0];
  /** The time up to which the archive has been reported as complete. */
  #claimedMs = 0;
  #problem: string | undefined;
  /** Set once faults have stopped: messages arrive on time, and the leader no longer changes. */
  #isCalm = false;

  /**
   * @param plan if given, selects a short scripted run in which the archive stores snapshots,
   * merges log objects and deletes old ones
   * @param rests whether the members accept heartbeats, and clients pause for long enough that the
   * writer rests. Otherwise the members poll the lease, as they do beside an older release.
   */
  constructor(seed: number, plan?: Plan, rests = false) {
    this.#rests = rests;
    this.#random = seededRandom(seed);
    const { int } = this.#random;
    this.#isAtomic = int(0, 2) > 0;
    this.#bucket = new SimulatedBucket(this.#clock, this.#random, this.#isAtomic);
    this.#log = new SimulatedLog(this.#clock, this.#random);
    this.#aim = plan === undefined ? aims[seed % aims.length] : undefined;
    const mayLose = plan === undefined && (this.#aim === undefined || this.#aim === 'copies');
    this.#isWhole = !mayLose || int(0, 1) === 0;
    const trailing = this.#isWhole ? 100_000 : int(20, 3000);
    this.#members = [1, 2, 3].map(() => new SimulatedMember(this.#log, this.#clock, trailing));
    this.#keepMs = int(0, 1) === 0 ? 1000 * minute : 2 * minute;
    this.#endMs = int(3, 8) * minute;
    this.#isOldLeader = this.#aim === undefined && int(0, 3) === 0;
    if (this.#aim !== undefined) this.#endMs = 3 * minute;
    if (this.#isGentle()) this.#keepMs = minute;
    if (plan === undefined) return;
    this.#bucket.deathAt = (step) => plan.deathAt(step);
    this.#isPlanned = true;
    this.#keepMs = minute / 2;
    this.#endMs = 1.5 * minute;
    this.#intervalMs = 100;
  }

  /**
   * Runs the simulation.
   * @throws Error if a restored state is wrong
   */
  async run(): Promise<void> {
    this.#inBackground(1, 40, async () => {
      await this.#log.grow();
      // Occasionally pause all writes for a while.
      if (this.#rests && this.#random.int(1, 30) === 1) {
        await this.#log.pause(1000, 60_000);
      } else if (this.#aim === 'answers' && this.#random.int(1, 20) === 1) {
        await this.#log.pause(500, 3000);
      } else if (!this.#isPlanned && this.#random.int(1, 1000) === 1) {
        await this.#log.pause(1000, 30_000);
      }
    });
    for (const [at, member] of this.#members.entries()) {
      this.#inBackground(10, 60, async () => {
        const committed = this.#log.entries.length;
        // Occasionally deliver a message late, but not while a C server is the leader, because the
        // archive then relies on messages arriving on time.
        const mayBeLate = !this.#isOldLeader && !this.#isCalm;
        const isLate = mayBeLate && this.#random.int(1, 100) === 1;
        await this.#log.pause(1, isLate ? 20 * latencyMs : latencyMs);
        member.hear(committed);
      });
      this.#inBackground(10_000, 60_000, async () => member.takeSnapshot());
      this.#start(at);
    }
    this.#inBackground(10_000, 90_000, async () => {
      // Stop changing the leader once the faults have ended. A writer that becomes leader hands the
      // archive over to a follower, which would stall archiving for a few seconds.
      if (this.#isCalm) return;
      const leader = this.#random.int(0, 2);
      for (const [at, member] of this.#members.entries()) member.isLeader = at === leader;
    });
    const fails = !this.#isPlanned && !this.#isGentle();
    if (this.#aim === 'clocks') this.#inBackground(10_000, 50_000, () => this.#jump());
    if (this.#aim === 'copies') this.#inBackground(20_000, 50_000, () => this.#goBack());
    if (fails) this.#inBackground(1000, this.#rests ? 60_000 : 30_000, () => this.#disturb());
    if (fails && this.#rests) this.#inBackground(10_000, 90_000, () => this.#cutOne());
    this.#inBackground(10, 100, async () => {
      this.#watchClaim();
      this.#watchContent();
    });
    this.#inBackground(5000, 60_000, async () => this.#startCheck());
    await takeTurns(() => this.#clock.runNext(this.#endMs));
    await this.#end();
    await Promise.all(this.#checks);
    if (this.#problem !== undefined) throw new Error(this.#problem);
  }

  #isGentle(): boolean {
    return this.#aim === 'answers' || this.#aim === 'expiry';
  }

  /**
   * Skews one clock for a while: either the leader's, or that of a server that may write the
   * archive.
   */
  async #jump(): Promise<void> {
    if (this.#isCalm) return;
    const { int } = this.#random;
    const [at, errorMs] = [int(0, 5), int(0, 1) === 0 ? hour : -hour];
    if (at > 2) this.#log.clockErrorMs = errorMs;
    else this.#clockErrorsMs[at] = errorMs;
    await this.#log.pause(50, 15_000);
    this.#log.clockErrorMs = 0;
    this.#clockErrorsMs.fill(0);
  }

  async #cutOne(): Promise<void> {
    if (this.#isCalm) return;
    this.#cutOff = this.#random.int(0, 2);
    await this.#log.pause(100, 30_000);
    this.#cutOff = undefined;
  }

  async #deliver(from: number, heartbeat: Heartbeat): Promise<string[]> {
    const accepted: string[] = [];
    for (const to of [0, 1, 2].filter((at) => this.#rests && at !== from)) {
      await this.#log.pause(1, latencyMs);
      const life = this.#lives[to];
      const isCut = this.#cutOff === from || this.#cutOff === to;
      const responses = life?.isAlive === true && life.frozenUntil <= this.#clock.now() && !isCut;
      if (responses && life.writer.hear(heartbeat)) accepted.push(String(to));
    }
    return accepted;
  }

  /** Copies the archive or all data directories, and restores the copy later. */
  async #goBack(): Promise<void> {
    const [length, objects] = [this.#log.entries.length, new Map(this.#bucket.objects)];
    await this.#log.pause(100, 20_000);
    if (this.#isCalm) return;
    if (this.#random.int(0, 2) === 0) {
      this.#bucket.objects.clear();
      for (const [name, bytes] of objects) this.#bucket.objects.set(name, bytes);
      return;
    }
    for (const life of this.#lives) life.isAlive = false;
    this.#log.goBack(length, this.#bucket.lastEntry);
    for (const [at, member] of this.#members.entries()) {
      member.goBack();
      this.#start(at);
    }
  }

  /** Repairs all faults, after which the archive must become complete. */
  async #end(): Promise<void> {
    this.#isCalm = true;
    this.#bucket.deathAt = () => undefined;
    Object.assign(this.#bucket.weather, { slowMs: 50, failures: 0, full: false });
    for (const [at, life] of this.#lives.entries()) {
      if (life?.isAlive === true && life.frozenUntil <= this.#clock.now()) continue;
      if (life !== undefined) life.isAlive = false;
      this.#start(at);
    }
    if (this.#isPlanned) {
      await takeTurns(() => this.#clock.runNext(this.#endMs + minute / 2));
    } else {
      await takeTurns(() => this.#clock.runNext(this.#endMs + minute));
      this.#inBackground(50, 500, async () => this.#watchAge());
      await takeTurns(() => this.#clock.runNext(this.#endMs + 2 * minute));
    }
    const completeMs = this.#claims().at(-1) ?? 0;
    const ageMs = this.#log.wallMs - completeMs;
    if (ageMs > oldestClaimMs)
      throw new Error(`the archive is ${ageMs} ms old although everything works`);
    await this.#check(false);
  }

  /**
   * Checks that the archive's recovery point never moves backwards, even when another server takes
   * over as the writer.
   */
  #watchClaim(): void {
    const bytes = this.#bucket.objects.get('cluster/writer');
    const { completeMs = 0 } = bytes === undefined ? {} : decodeHolder(bytes);
    const [before, after] = [this.#claimedMs, completeMs].map((time) => new Date(time));
    const mayGoBack = !this.#isAtomic || this.#aim === 'clocks' || this.#aim === 'copies';
    if (!mayGoBack && completeMs < this.#claimedMs) {
      this.#problem ??= `complete up to ${before?.toISOString()}, and then only up to ${after?.toISOString()}`;
    }
    this.#claimedMs = completeMs;
  }

  /** Checks that everything that any server reports as archived is already in the bucket. */
  #watchContent(): void {
    const completeMs = this.#claims().at(-1) ?? 0;
    const missing = this.#missingBefore(completeMs);
    if (missing === undefined) return;
    const until = new Date(completeMs).toISOString();
    this.#problem ??= `a server says that everything up to ${until} is in the archive, but entry ${missing.index} is not`;
  }

  /**
   * Checks that, in the absence of faults, every write reaches the bucket within the backup
   * interval (`#intervalMs`).
   */
  #watchAge(): void {
    // The first write after a rest also waits for a renewal, which takes up to two requests.
    const renewalMs = this.#rests ? 4 * this.#bucket.weather.slowMs : 0;
    const missing = this.#missingBefore(this.#log.wallMs - this.#intervalMs - renewalMs);
    if (missing === undefined) return;
    this.#problem ??= `entry ${missing.index} is not in the archive after ${this.#intervalMs} ms, although everything works`;
  }

  /** Returns a write that was acknowledged before `timeMs` but is not in the bucket. */
  #missingBefore(timeMs: number): Write | undefined {
    const write = this.#log.writes.findLast(({ acknowledgedMs }) => acknowledgedMs < timeMs);
    return write === undefined || write.index <= this.#bucket.lastEntry ? undefined : write;
  }

  #startCheck(): void {
    const check = this.#check(true);
    check.catch(() => {});
    this.#checks.push(check);
  }

  #inBackground(minMs: number, maxMs: number, work: () => Promise<void>): void {
    void (async () => {
      for (;;) {
        await this.#log.pause(minMs, maxMs);
        await work();
      }
    })();
  }

  #start(at: number): void {
    const member = this.#members[at] as SimulatedMember;
    const clock: Clock = {
      now: () => this.#clock.now(),
      after: (delayMs, run) => {
        let isCancelled = false;
        const timer = this.#clock.after(delayMs, () =>
          this.#runIn(life, () => isCancelled || run()),
        );
        const cancel = (): void => {
          isCancelled = true;
          timer.cancel();
        };
        return { cancel };
      },
      nextTurn: (run) => this.#clock.nextTurn(run),
    };
    const self: BucketClient = { isAlive: true };
    const store = this.#bucket.seenBy(self);
    const life: Life = Object.assign(self, {
      frozenUntil: 0,
      writer: new ArchiveWriter({
        ...writerDefaults,
        sizes: bufferSizes(),
        archive: new Archive(store, 'cluster', undefined),
        source: member,
        newestEntry: () => this.#newestEntry(),
        sendHeartbeat: (heartbeat) => this.#deliver(at, heartbeat),
        self: { server: String(at), address: `server ${at}` },
        clock,
        wallClockMs: () => this.#log.wallMs + this.#clockErrorsMs[at],
        startedAt: this.#clock.now(),
        digestDatabases: () => member.digestDatabases(),
        onTimeline: () => this.findings.timelines++,
        intervalMs: this.#intervalMs,
        keepMs: this.#keepMs,
        latencyMs,
      }),
    });
    this.#lives[at] = life;
  }

  /**
   * Simulates asking the leader for its latest entry. Sometimes the leader is a C server, which
   * does not support the request.
   */
  async #newestEntry(): Promise<Index> {
    const slowestMs = this.#isCalm ? latencyMs : 10 * latencyMs;
    await this.#log.pause(1, slowestMs);
    const index = this.#log.entries.length as Index;
    await this.#log.pause(1, slowestMs);
    if (this.#isOldLeader) throw new Error('unknown request');
    return index;
  }

  /** Runs a process's timer callback: never if the process was killed, and late if it is frozen. */
  #runIn(life: Life, run: () => void): void {
    if (!life.isAlive) return;
    const lateMs = life.frozenUntil - this.#clock.now();
    if (lateMs > 0) this.#clock.after(lateMs, () => this.#runIn(life, run));
    else run();
  }

  async #disturb(): Promise<void> {
    if (this.#isCalm) return;
    const { int } = this.#random;
    const at = int(0, 2);
    const life = this.#lives[at];
    const { weather } = this.#bucket;
    const forMs = int(100, int(0, 1) === 0 ? 5000 : 3 * minute);
    switch (int(0, 6)) {
      case 0:
      case 1:
        if (life !== undefined) life.isAlive = false;
        await this.#log.pause(0, 40_000);
        if (this.#lives[at] === life) this.#start(at);
        return;
      case 2:
        if (life !== undefined) life.frozenUntil = this.#clock.now() + forMs;
        return;
      case 3:
        if (life !== undefined) await life.writer.stop().catch(() => {});
        if (life !== undefined) life.isAlive = false;
        if (this.#lives[at] === life) this.#start(at);
        return;
      case 4:
        weather.failures = int(1, 100);
        break;
      case 5:
        weather.slowMs = int(100, 20_000);
        break;
      default:
        weather.full = true;
    }
    await this.#log.pause(0, forMs);
    Object.assign(weather, { slowMs: 50, failures: 0, full: false });
  }

  /** Returns the recovery points that the servers report for the archive, oldest first. */
  #claims(): number[] {
    return this.#lives
      .flatMap((life) => (life?.isAlive === true ? (life.writer.progress.completeAt ?? []) : []))
      .map((instant) => wallStartMs + Math.floor(instant))
      .sort((a, b) => a - b);
  }

  /**
   * @param isDisturbed whether the latest state is allowed to be missing from the archive. Earlier
   * states may always be missing, unless the scenario rules out gaps.
   */
  #check(isDisturbed: boolean): Promise<void> {
    const hasGaps = !this.#isWhole || this.#aim === 'clocks' || this.#aim === 'copies';
    const check = new RestoreCheck(this.#bucket.objects, this.#log, this.#random, this.findings);
    return check.run({
      oldestMs: Math.max(wallStartMs, this.#log.wallMs - this.#keepMs),
      mayLoseNewest: hasGaps && isDisturbed,
      mayLoseEarlier: hasGaps,
      isChaotic: this.#aim === 'clocks' || this.#aim === 'copies',
      // Ignore the reported recovery point while faults can cause gaps. It may be stale, because a
      // writer does not notice that the archive was replaced or has a new timeline until it renews
      // its lease.
      claimedMs: hasGaps && isDisturbed ? 0 : (this.#claims().at(-1) ?? 0),
    });
  }
}
