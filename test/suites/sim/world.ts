import { type Random, seededRandom } from '../../../src/base/random.ts';
import { describeEntry } from '../../../src/raft/describe.ts';
import type { Applied, Persist } from '../../../src/raft/events.ts';
import type { ServerId, SnapshotMeta } from '../../../src/raft/types.ts';
import { isStorageError } from '../../../src/storage/errors.ts';
import { ruleOfSeed, rules } from '../serializability/rules.ts';
import { emptyChain, sameChain } from './chain.ts';
import { Checkers } from './checkers.ts';
import { describePersist } from './describe-persist.ts';
import { FaultyDisk } from './faulty-disk.ts';
import { askOverWire, questionToLeader } from './follower-readers.ts';
import { directory, Host } from './host.ts';
import { HostClock } from './host-clock.ts';
import { LeaseClients } from './lease-clients.ts';
import { MachineFaults } from './machine-faults.ts';
import { MessageNetwork } from './message-network.ts';
import { Nemesis } from './nemesis.ts';
import type { Network } from './network.ts';
import { OnceClients } from './once-clients.ts';
import { Operators } from './operators.ts';
import { Outage } from './outage.ts';
import { RegisterClients } from './register-clients.ts';
import { RegisterMachine } from './register-machine.ts';
import { type Scenario, scenarioSettings } from './scenario.ts';
import type { Clients, Service } from './service.ts';
import { simulateGlobals } from './simulated-globals.ts';
import { SocketNetwork } from './socket-network.ts';
import { SqlClients } from './sql-clients.ts';
import { SqlService } from './sql-service.ts';
import { isClosedSegment, Stage } from './stage.ts';
import type { Surroundings } from './surroundings.ts';
import { Trace } from './trace.ts';
import { takeTurns } from './turns.ts';
import { Violation } from './violation.ts';
import { VirtualClock } from './virtual-clock.ts';
import {
  coarse,
  drawSettings,
  electionTimeoutMs,
  type HostSettings,
  type WorldSettings,
  withQuickTiming,
  withWitness,
} from './world-settings.ts';

/**
 * One out of every this many seeds has extra clients that read from followers as well as from the
 * leader.
 */
const followerReadsEvery = 2;
/** How long the cluster may take to recover after the last fault. */
const recoveryMs = 40 * electionTimeoutMs;
/**
 * The number of writes that must succeed within `recoveryMs` of the last fault for the cluster to
 * count as recovered.
 */
const writesAfterHealing = 3;
/**
 * The maximum number of temporary files per server: two snapshots, their metadata files and a
 * segment.
 */
const temporaryLimit = 5;
/** Comparing the servers' databases is slow, so it happens only after every fourth entry. */
const imageEvery = 4;

/** What to simulate: either a kind of workload under random faults, or a scripted scenario. */
export type Plan = WorldSettings['kind'] | Scenario;

interface Workload {
  readonly hosts: Host[];
  readonly clients: Clients;
  readonly create: (settings: HostSettings) => Host;
}

/** The statistics of a run. */
export interface Summary extends Readonly<MachineFaults['counts']> {
  readonly events: number;
  readonly committed: number;
  readonly acknowledged: number;
  readonly reads: number;
  readonly leaders: number;
  /**
   * The number of successful membership changes. `transfers` counts successful leadership
   * transfers.
   */
  readonly changes: number;
  readonly transfers: number;
  /** The number of snapshots restored, either at startup or from a peer. */
  readonly restored: number;
  /** The number of snapshots that servers have taken. With SQL, each is also a checkpoint. */
  readonly snapshots: number;
  /** A hash of the trace, for telling whether two runs differ. */
  readonly hash: number;
}

/**
 * A complete simulated cluster: servers on hosts with a simulated clock, disk and network, their
 * clients and operators, and a nemesis that injects faults. The seed determines everything that
 * happens.
 */
export class World implements Surroundings {
  readonly checkers = new Checkers();
  readonly trace: Trace;
  readonly #clock = new VirtualClock();
  readonly #random: Random;
  readonly #settings: WorldSettings;
  /**
   * The random source for clients that read from any server, or undefined if there are none. It is
   * separate so that these clients do not affect other components' random numbers.
   */
  readonly #followerReads: Random | undefined;
  readonly #network: Network;
  readonly #hosts: readonly Host[];
  readonly #clients: Clients;
  readonly #operators: Operators;
  readonly #nemesis: Nemesis;
  readonly #machines: MachineFaults;
  readonly #scenario: Scenario | undefined;
  #stage: Stage | undefined;
  #outage: Outage | undefined;
  #calm = false;
  #restored = 0;
  #restoreGlobals = (): void => {};
  #failure: { readonly error: unknown } | undefined;

  /**
   * @param keep the number of trace lines to keep
   * @param faultyMs replaces the seed's own duration of faults
   */
  constructor(seed: number, plan: Plan, keep: number, faultyMs?: number) {
    this.#random = seededRandom(seed);
    this.trace = new Trace(keep);
    if (typeof plan === 'string') {
      this.#settings = withQuickTiming(withWitness(drawSettings(this.#random, plan), seed), seed);
    } else {
      this.#scenario = plan;
      this.#settings = scenarioSettings(this.#random, plan);
    }
    if (faultyMs !== undefined) this.#settings = { ...this.#settings, faultyMs };
    const hasFollowerReads =
      typeof plan === 'string' ? seed % followerReadsEvery === 0 : plan.hasFollowerReads;
    this.#followerReads = hasFollowerReads ? seededRandom(-seed) : undefined;
    const { kind } = this.#settings;
    const clock = this.#clock;
    this.#network = this.#createNetwork();
    const { hosts, clients, create } =
      kind === 'registers' ? this.#registers() : this.#sql(kind, seed);
    this.#hosts = hosts;
    this.#clients = clients;
    const log = (line: () => string) => this.trace.add(clock.now(), '-', line);
    this.#operators = new Operators({ clock, random: this.#fork(), hosts, log });
    this.#nemesis = new Nemesis({
      clock,
      random: this.#fork(),
      network: this.#network,
      hosts,
      operators: this.#operators,
      probe: ({ id }) => this.#clients.probe(id),
      electionTimeoutMs,
      log,
    });
    let lastId = BigInt(hosts.length);
    this.#machines = new MachineFaults({
      clock,
      random: seededRandom(seed + 2 ** 30),
      hosts,
      nemesis: this.#nemesis,
      checkers: this.checkers,
      log,
      replace: (host) => {
        const at = hosts.indexOf(host);
        const former = this.#settings.hosts[at] as HostSettings;
        const id = ++lastId as ServerId;
        hosts[at] = create({ ...former, id, members: undefined, raft: { ...former.raft, id } });
        return hosts[at];
      },
    });
    if (this.#scenario === undefined) this.#machines.varyTiming();
  }

  /**
   * Runs the cluster with faults, and then without until all servers agree. Rejects if an invariant
   * is violated.
   */
  async run(): Promise<Summary> {
    const { faultyMs } = this.#settings;
    for (const host of this.#hosts) host.start();
    this.#clients.start();
    this.#startFaults();
    await this.#runUntil(faultyMs, () => false);
    this.#nemesis.heal();
    this.#clients.calm();
    this.#calm = true;
    for (const { life } of this.#hosts) life?.calm();
    const acknowledged = this.#clients.acknowledged + writesAfterHealing;
    await this.#runUntil(faultyMs + recoveryMs, () => {
      return this.#clients.acknowledged >= acknowledged && this.#notRecovered() === undefined;
    });
    const notRecovered = this.#notRecovered();
    if (notRecovered !== undefined) throw new Violation(`after the last fault ${notRecovered}`);
    if (this.#clients.acknowledged < acknowledged) {
      throw new Violation('writes do not succeed after the last fault');
    }
    const wrong = this.#clients.check() ?? this.#leftFiles();
    if (wrong !== undefined) throw new Violation(wrong);
    if (this.#scenario === undefined || this.#scenario.endsWithOutage) await this.#checkLiveness();
    return this.summary;
  }

  #startFaults(): void {
    if (this.#scenario === undefined) {
      this.#nemesis.start();
      this.#machines.start();
    }
    if (this.#scenario?.play === undefined) return;
    this.#stage = new Stage({
      clock: this.#clock,
      random: this.#fork(),
      network: this.#network,
      hosts: this.#hosts,
      clients: this.#clients,
      machines: this.#machines,
      nemesis: this.#nemesis,
      log: (line) => this.trace.add(this.#clock.now(), '-', line),
    });
    this.#stage.repeat(this.#scenario.play).catch((error: unknown) => this.fail(error));
  }

  /**
   * Permanently removes a minority, and checks that the remaining servers serve clients in time.
   */
  async #checkLiveness(): Promise<void> {
    const clients = this.#clients;
    if (!(clients instanceof RegisterClients)) return;
    const clock = this.#clock;
    this.#outage = new Outage({
      clock,
      random: this.#fork(),
      network: this.#network,
      hosts: this.#hosts,
      clients,
      runUntil: (endMs, done) => this.#runUntil(endMs, done, 1),
      log: (line) => this.trace.add(clock.now(), '-', line),
    });
    await this.#outage.run();
  }

  /** Stops all processes to free their memory. */
  end(): void {
    for (const host of this.#hosts) host.crash('power cut');
    this.#restoreGlobals();
  }

  get summary(): Summary {
    return {
      events: this.trace.count,
      committed: this.checkers.committedIndex,
      acknowledged: this.#clients.acknowledged,
      reads: this.#clients.reads,
      leaders: this.checkers.leaders,
      changes: this.#operators.changes,
      transfers: this.#operators.transfers,
      restored: this.#restored,
      snapshots: this.checkers.snapshots,
      ...this.#machines.counts,
      hash: this.trace.hash,
    };
  }

  log(id: ServerId, line: () => string): void {
    this.trace.add(this.#clock.now(), `${id}`, line);
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  fatal(id: ServerId, error: unknown): void {
    const host = this.#host(id);
    if (host !== undefined && isStorageError(error) && this.#machines.repairs(host)) return;
    if (host === undefined || !isDeviceFault(error)) {
      this.fail(error);
      return;
    }
    this.log(id, () => `ends its process: ${String(error)}`);
    host.disk.fault = undefined;
    const { run } = host;
    const how = this.#random.int(0, 1) === 0 ? 'kill' : 'power cut';
    // Crash in a new turn, because the calling process's code must not keep running after the
    // crash.
    this.#clock.nextTurn(() => {
      if (host.run === run) this.#nemesis.crash(host, how);
    });
  }

  elected(id: ServerId): void {
    const host = this.#host(id);
    if (host !== undefined) this.#nemesis.elected(host);
    const term = host?.life?.transition?.term ?? 0;
    const holder = this.#hosts.find(({ holdsLease, life }) => {
      const older = life !== host?.life && (life?.transition?.term ?? term) < term;
      return older && holdsLease;
    });
    if (holder !== undefined)
      throw new Violation(`${id} is elected while ${holder.id} has a lease`);
  }

  started(id: ServerId): void {
    this.log(id, () => 'has read its disk');
    const host = this.#host(id);
    if (host !== undefined) this.#stage?.notify(host, 'has started');
    if (this.#calm) host?.life?.calm();
  }

  persisting(id: ServerId, write: Persist): void {
    this.log(id, () => describePersist(write));
    const host = this.#host(id);
    if (host === undefined) return;
    if (write.vote?.votedFor !== undefined) this.#nemesis.voted(host);
    if (write.vote !== undefined) this.#stage?.notify(host, 'stores a vote');
    if (write.snapshot === undefined) return;
    this.#nemesis.installing(host);
    this.#stage?.notify(host, 'installs a snapshot');
  }

  proposing(id: ServerId): void {
    const host = this.#host(id);
    if (host !== undefined) this.#operators.proposing(host);
  }

  applying(id: ServerId, entries: readonly Applied[]): void {
    this.log(id, () => `applies ${entries.map(({ entry }) => describeEntry(entry)).join(', ')}`);
  }

  shipping(id: ServerId, { index }: SnapshotMeta): void {
    this.log(id, () => `opens its snapshot of ${index}`);
    const host = this.#host(id);
    if (host !== undefined) this.#nemesis.shipping(host);
  }

  receiving(id: ServerId, { index }: SnapshotMeta): void {
    this.log(id, () => `receives a snapshot of ${index}`);
    const host = this.#host(id);
    if (host !== undefined) this.#nemesis.shipping(host);
  }

  applied(id: ServerId): void {
    const service = this.#host(id)?.life?.service;
    if (service !== undefined) this.#checkState(id, service);
  }

  restored(id: ServerId, meta: SnapshotMeta): void {
    this.log(id, () => `has restored the snapshot of ${meta.index}`);
    this.#restored++;
    const service = this.#host(id)?.life?.service;
    if (service !== undefined) this.#checkState(id, service);
  }

  /**
   * Runs events until `done` returns true or the clock reaches `endMs`.
   * @param askEvery the number of events between calls to `done`
   */
  async #runUntil(endMs: number, done: () => boolean, askEvery = 64): Promise<void> {
    let events = 0;
    await takeTurns(() => {
      if (this.#failure !== undefined) throw this.#failure.error;
      this.#checkLeases();
      if (++events % askEvery === 0 && done()) return false;
      return this.#clock.runNext(endMs);
    });
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /**
   * Checks that a leader with a lease has applied every acknowledged entry, since it serves reads
   * locally.
   */
  #checkLeases(): void {
    for (const { id, life, mainClock } of this.#hosts) {
      if (life === undefined || mainClock.paused || !life.consensus.holdsLeaderLease()) continue;
      const serves = life.service.leadingTerm !== undefined;
      if (serves && life.service.index < this.checkers.acknowledgedIndex) {
        throw new Violation(
          `${id} has a lease and applied ${life.service.index}, not ${this.checkers.acknowledgedIndex}`,
        );
      }
    }
  }

  /**
   * Checks that servers that have applied the same entries have the same state. Compares the hash
   * of the applied entries if the state machine keeps one, and otherwise the database contents.
   */
  #checkState(id: ServerId, service: Service): void {
    const { chain, index, restoring } = service;
    if (restoring || (chain === undefined && index % imageEvery !== 0)) return;
    const same =
      chain === undefined
        ? this.checkers.isStateOf(index, service.image())
        : sameChain(chain, this.checkers.committedChain(index) ?? emptyChain);
    if (!same)
      throw new Violation(`after entry ${index} the state of ${id} differs from the others`);
  }

  /**
   * Describes why the cluster has not recovered yet. Returns undefined if it has a leader and all
   * members agree.
   */
  #notRecovered(): string | undefined {
    const leader = this.#hosts.find(({ life }) => life?.service.leadingTerm !== undefined);
    const service = leader?.life?.service;
    if (leader === undefined || service === undefined) return 'there is no leader';
    const { servers = [] } = leader.life?.consensus.latest.configuration ?? {};
    const isVoter = servers.some(({ id, role }) => id === leader.id && role === 'voter');
    if (!isVoter) return `the leader ${leader.id} is not a voter`;
    for (const { id, role } of servers) {
      const other = this.#host(id)?.life?.service;
      if (role === 'spare' || other === service) continue;
      if (other?.index !== service.index)
        return `${id} has applied ${other?.index}, not ${service.index}`;
      if (other.image() !== service.image()) {
        throw new Violation(`the state of ${id} differs from the leader's`);
      }
    }
    return this.#operators.unanswered ?? this.#machines.unrepaired;
  }

  /** Describes a server that is leaking temporary files, if there is one. */
  #leftFiles(): string | undefined {
    for (const { id, disk } of this.#hosts) {
      const temporary = disk.paths.filter((path) => path.includes('tmp-'));
      if (temporary.length > temporaryLimit) return `${id} does not remove ${temporary}`;
    }
    return undefined;
  }

  #createNetwork(): Network {
    const { network } = this.#settings;
    const log = (id: ServerId, line: () => string) => this.log(id, line);
    const random = this.#fork();
    if (network.kind === 'sockets') return new SocketNetwork(this.#clock, random, network, log);
    return new MessageNetwork(this.#clock, random, network, log);
  }

  #registers(): Workload {
    const random = this.#followerReads;
    const paddingBytes = () => this.#outage?.snapshotPaddingBytes ?? 0;
    const create = (one: HostSettings): Host<RegisterMachine> => {
      const askLeader = questionToLeader(this.#clock, random ?? this.#random, one.id, () => hosts);
      return this.#createHost(one, (clock) => new RegisterMachine(clock, askLeader, paddingBytes));
    };
    const hosts = this.#settings.hosts.map(create);
    const { clients } = this.#settings;
    const acknowledged = () => this.checkers.acknowledgedIndex;
    return {
      hosts,
      create,
      clients: new RegisterClients(this.#clock, this.#fork(), clients, hosts, acknowledged, random),
    };
  }

  #sql(kind: WorldSettings['kind'], seed: number): Workload {
    const followerReads = this.#followerReads;
    const create = (one: HostSettings): Host<SqlService> => {
      const random = this.#fork();
      const askLeader = () =>
        askOverWire(this.#clock, followerReads ?? this.#random, one.id, hosts);
      const stopped = (reason: string) => this.fail(new Violation(`${one.id} stops: ${reason}`));
      return this.#createHost(
        one,
        (clock) => new SqlService(one.id, clock, random, stopped, askLeader, this.#scenario?.sql),
      );
    };
    const hosts = this.#settings.hosts.map(create);
    const { clients } = this.#settings;
    if (kind === 'once') {
      this.#restoreGlobals = simulateGlobals(this.#clock, this.#fork());
      return { hosts, create, clients: new OnceClients(this.#clock, this.#fork(), clients, hosts) };
    }
    if (kind === 'leases') {
      this.#restoreGlobals = simulateGlobals(this.#clock, this.#fork());
      return { hosts, create, clients: new LeaseClients(this.#clock, this.#fork(), hosts) };
    }
    const options = { ...clients, rule: kind === 'concurrent' ? this.#rule(seed) : undefined };
    return {
      hosts,
      create,
      clients: new SqlClients(this.#clock, this.#fork(), options, hosts, followerReads),
    };
  }

  #rule(seed: number): string | undefined {
    const text = this.#scenario?.rule;
    if (text === undefined) return ruleOfSeed(seed);
    return Object.keys(rules).find((name) => name.includes(text));
  }

  #createHost<S extends Service>(
    { address, members, rate, zeroMs, maxDiskLatencyMs, maxRestoreMs, raft, port }: HostSettings,
    createService: (clock: HostClock) => S,
  ): Host<S> {
    const clock = new HostClock(this.#clock, rate, zeroMs);
    const options = { directories: [directory], minLatencyMs: 0, maxLatencyMs: maxDiskLatencyMs };
    const mainClock = new HostClock(this.#clock, rate, zeroMs);
    const random = this.#fork();
    const host = new Host({
      world: this.#clock,
      threads: port && { mainClock, port },
      options: raft,
      address,
      clock,
      disk: new FaultyDisk(clock, this.#fork(), options),
      random: this.#settings.ties ? coarse(this.#fork()) : this.#fork(),
      network: this.#network,
      around: this,
      members,
      segmentBytes: this.#settings.segmentBytes,
      restoreMs: () => (random.int(0, 1) === 0 ? 0 : random.int(0, maxRestoreMs)),
      createService,
      hasFixedId: this.#settings.hosts.some(({ id }) => id === raft.id),
    });
    host.disk.onChange = (change) => {
      this.#nemesis.changingNames(host, change.kind);
      const isSegment = change.kind === 'remove' && isClosedSegment(change.path);
      if (isSegment) this.#stage?.notify(host, 'removes a segment');
    };
    return host;
  }

  #host(id: ServerId): Host | undefined {
    return this.#hosts.find((host) => host.id === id);
  }

  /**
   * Returns an independent random source for one component, so that components do not affect each
   * other's random numbers.
   */
  #fork(): Random {
    return seededRandom(this.#random.int(0, 0x7fffffff));
  }
}

/** Returns whether this is a disk error that the nemesis injected. */
function isDeviceFault(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return code === 'EIO' || code === 'DQL_NO_SPACE';
}
