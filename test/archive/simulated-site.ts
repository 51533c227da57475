import assert from 'node:assert/strict';
import { Archive } from '../../src/archive/format/archive.ts';
import { Keyring } from '../../src/archive/format/keyring.ts';
import { decodeHeartbeat, encodeHeartbeat } from '../../src/archive/lease/heartbeat.ts';
import { restorableRanges } from '../../src/archive/restore/periods.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { ArchiveWriter } from '../../src/archive/writer/archive-writer.ts';
import { bufferSizes } from '../../src/archive/writer/buffer-sizes.ts';
import { seededRandom } from '../../src/base/random.ts';
import { takeTurns } from '../suites/sim/turns.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { reader, SimulatedBucket } from './simulated-bucket.ts';
import {
  pagesAfter,
  SimulatedDatabases,
  SimulatedLog,
  SimulatedMember,
  writerDefaults,
} from './simulated-cluster.ts';

/** Archive writers on one simulated bucket, for tests that script what happens to them. */
export class SimulatedSite {
  readonly servers = [];
  /** The settings of the servers that are started from now on. */
  readonly settings;
  readonly random;
  readonly bucket;
  readonly log;
  readonly #timers = new VirtualClock();
  #skippedMs = 0;
  readonly clock = {
    now: () => this.#timers.now() + this.#skippedMs,
    after: (delayMs, run) => this.#timers.after(delayMs, run),
    nextTurn: (run) => this.#timers.nextTurn(run),
  };

  constructor(settings = {}, seed = 1, isAtomic = true) {
    this.settings = { keepMs: 30 * 86_400_000, ...settings };
    this.random = seededRandom(seed);
    this.bucket = new SimulatedBucket(this.clock, this.random, isAtomic);
    this.log = new SimulatedLog(this.clock, this.random);
  }

  /** Decides whether one server's heartbeat reaches another. */
  isConnected = (_from, _to) => true;
  /** Decides whether the leader reports a server as silent (see `ArchiveHeartbeats.send`). */
  isSilent = (_server) => false;

  /**
   * Starts a server, or kills and restarts it. Servers with the same `log` form a cluster, in which
   * the members that were never started count as having no archive.
   * @param slot the server's index in `servers`
   */
  start(
    slot = 0,
    {
      id = slot,
      name = 'cluster',
      log = this.log,
      trailing = 100_000,
      bucket = this.bucket,
      leads = true,
      keys = this.#keys,
      ...more
    } = {},
  ) {
    const before = this.servers[slot];
    if (before) before.isAlive = false;
    const source = before?.source ?? new SimulatedMember(log, this.clock, trailing);
    source.isLeader = true;
    const server = {
      isAlive: true,
      id,
      log,
      leads,
      source,
      keys,
      knownCreatedMs: before?.knownCreatedMs,
    };
    server.writer = new ArchiveWriter({
      ...writerDefaults,
      sizes: bufferSizes(),
      archive: new Archive(bucket.seenBy(server), name, new Keyring(keys)),
      source: {
        read: async (from, maxBytes) => ({
          ...(await source.read(from, maxBytes)),
          leads: server.leads,
        }),
        openSnapshot: () => source.openSnapshot(),
        wantSnapshot: () => source.wantSnapshot(),
        retainFrom() {},
      },
      sendHeartbeat: async (heartbeat) => this.#deliver(server, heartbeat),
      newestEntry: async () => log.entries.length,
      self: { server: String(id), address: `server ${id}`, cluster: name },
      clock: {
        ...this.clock,
        after: (ms, run) => this.clock.after(ms, () => this.#runIn(server, run)),
      },
      wallClockMs: () => log.wallMs,
      startedAt: this.clock.now(),
      digestDatabases: () => source.digestDatabases(),
      obstacleToKey: async () =>
        this.servers.every((one) => one.log !== log || (one.isAlive && one.keys[0] === keys[0]))
          ? undefined
          : 'a member lacks the key',
      onTimeline() {},
      knownCreatedMs: server.knownCreatedMs,
      rememberArchive: async (createdMs) => {
        server.knownCreatedMs = createdMs;
      },
      intervalMs: 1000,
      latencyMs: 50,
      ...this.settings,
      ...more,
    });
    this.servers[slot] = server;
    return server;
  }

  get #keys() {
    return [this.settings.key ?? []].flat();
  }

  /** Runs a server's timer callback: never if the server is dead, and late if it is paused. */
  #runIn(server, run) {
    if (server.isPaused) this.clock.after(100, () => this.#runIn(server, run));
    else if (server.isAlive) run();
  }

  #deliver(sender, heartbeat) {
    const accepts = (id) => {
      const to = this.servers.find((one) => one?.log === sender.log && one.id === Number(id));
      if (to === undefined || this.isSilent(to)) return true;
      if (to === sender || !to.isAlive || !this.isConnected(sender, to)) return false;
      return to.writer.hear(decodeHeartbeat(encodeHeartbeat(heartbeat)));
    };
    return sender.isAlive ? sender.source.members.filter(accepts).map(String) : [];
  }

  run(forMs) {
    const untilMs = this.#timers.now() + forMs;
    return takeTurns(() => this.#timers.runNext(untilMs));
  }

  /** Lets time pass without running the timers that would fire in between. */
  skip(ms) {
    this.#skippedMs += ms;
  }

  async until(isDone, what) {
    for (let waitedMs = 0; !isDone(); waitedMs += 250) {
      assert(
        waitedMs < 300_000,
        `${what}: ${JSON.stringify(this.servers.map(({ writer }) => writer.progress))}`,
      );
      await this.run(250);
    }
  }

  /** Commits entries, two seconds apart. */
  async write(count) {
    for (let i = 0; i < count; i++) await Promise.all([this.log.grow(), this.run(2000)]);
  }

  /** Waits for a verification that begins after this call. */
  verified() {
    const sinceMs = this.log.wallMs;
    const isVerified = ({ isAlive, writer }) =>
      isAlive && writer.progress.health.verifiedMs > sinceMs;
    return this.until(() => this.servers.some(isVerified), 'the archive is verified');
  }

  names(pattern) {
    return [...this.bucket.objects.keys()].filter((name) => pattern.test(name)).sort();
  }

  /** Returns the archive itself, whose requests complete only while the simulation runs. */
  live() {
    return new Archive(this.bucket.seenBy(reader), 'cluster', new Keyring(this.#keys));
  }

  /** Returns a copy of the archive, which can be read while the simulation stands still. */
  copy() {
    const bucket = new SimulatedBucket(hurriedClock, seededRandom(1), true);
    for (const [name, bytes] of this.bucket.objects) bucket.objects.set(name, bytes);
    return new Archive(bucket.seenBy(reader), 'cluster', new Keyring(this.#keys));
  }

  /** Restores, and asserts that the result is a state that the cluster had. Returns its index. */
  async restore(target = {}) {
    const databases = new SimulatedDatabases();
    const { index } = await restore(this.copy(), target, databases, hurriedClock);
    assert.deepEqual(databases.pages, pagesAfter(this.log.entries, index));
    const wrong = this.log.writes.find((write) =>
      write.index <= index
        ? write.beganMs >= target.beforeMs
        : write.acknowledgedMs < target.beforeMs,
    );
    assert.equal(wrong, undefined);
    return index;
  }

  /** Restores both ends of every listed range, and a time in between. Returns the ranges. */
  async restoreRanges() {
    const ranges = await restorableRanges(this.copy());
    for (const { fromMs, untilMs } of ranges) {
      for (const beforeMs of [fromMs, Math.floor((fromMs + untilMs) / 2), untilMs]) {
        await this.restore({ beforeMs }).catch((error) =>
          assert.fail(`${beforeMs} in ${JSON.stringify(ranges)}: ${error.message}`),
        );
      }
    }
    return ranges;
  }
}
