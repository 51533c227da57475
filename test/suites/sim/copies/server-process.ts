import { DqliteError } from '../../../../src/base/errors.ts';
import { nullLogger } from '../../../../src/base/logger.ts';
import type { Random } from '../../../../src/base/random.ts';
import { RaftNode } from '../../../../src/cluster/consensus/raft-node.ts';
import { keepAddressCurrent } from '../../../../src/cluster/members/joining/address-correction.ts';
import { CloneGuard, type Lookout } from '../../../../src/cluster/members/joining/clone-guard.ts';
import { peerLimits } from '../../../../src/cluster/peers/peer-limits.ts';
import { changeFor } from '../../../../src/gateway/requests/join.ts';
import { mergeMilestones } from '../../../../src/protocol/milestones.ts';
import type { Report } from '../../../../src/protocol/report.ts';
import type { Persist, Transition } from '../../../../src/raft/events.ts';
import { raftOptions } from '../../../../src/raft/options.ts';
import { maxTermSkip } from '../../../../src/raft/terms.ts';
import { StartFailure } from '../../../../src/runtime/process/start-failure.ts';
import { HostClock } from '../host-clock.ts';
import type { VirtualClock } from '../virtual-clock.ts';
import type { CopyChecker } from './copy-checker.ts';
import type { Directory } from './directory.ts';
import type { Wires } from './wires.ts';

export const electionTimeoutMs = 1000;
const askMs = 2000;
const joinPauseMs = 500;

export interface Surroundings {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly wires: Wires;
  readonly checker: CopyChecker;
  log(line: () => string): void;
  fail(error: unknown): void;
}

/**
 * A simulated server process, from its start to its death. Raft, the peer links, the milestones,
 * the clone guard, address correction and the leader's check of a move are the daemon's code. The
 * files and the startup steps around them are modelled.
 */
export class ServerProcess {
  readonly directory: Directory;
  readonly address: string;
  readonly list: readonly string[];
  readonly clock: HostClock;
  readonly node: RaftNode;
  transition: Transition | undefined;
  /** The entries that the state machine has applied. */
  readonly applied: Directory['entries'][number][] = [];
  readonly #around: Surroundings;
  readonly #guard: CloneGuard;
  readonly #run: string;
  #waiting: (() => void)[] = [];
  #writing: Promise<void> = Promise.resolve();
  #isDead = false;

  constructor(around: Surroundings, directory: Directory, address: string, list: string[]) {
    this.#around = around;
    this.directory = directory;
    this.address = address;
    this.list = list;
    this.#run = String(around.random.int(1, 2 ** 31 - 1));
    this.clock = new HostClock(around.clock, 1, 0);
    if (address !== directory.address) Object.assign(directory, { address, isJoining: true });
    this.node = this.#createNode();
    this.#guard = new CloneGuard(this.#guardDependencies());
    around.wires.processes.set(address, this);
    this.#log(() => `starts with ${directory.entries.length} entries and the list ${list}`);
    this.#start().catch((error) =>
      error instanceof StartFailure ? this.kill() : around.fail(error),
    );
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  kill(): void {
    if (this.#isDead) return;
    this.#log(() => 'is killed');
    this.#isDead = true;
    this.clock.die();
    // Other processes may still schedule events for this one.
    this.clock.pause();
    this.#around.wires.died(this);
  }

  write(value: number): void {
    const command = Buffer.alloc(8);
    command.writeUInt32LE(value, 4);
    const proposals = [{ ticket: value, command }];
    this.node.driver.request({ type: 'propose', term: this.transition.term, proposals });
  }

  transferTo({ directory }: ServerProcess): void {
    this.node.driver.request({ type: 'transfer', ticket: 0, to: directory.id });
  }

  /** Returns whom this server takes for the members, and how it is connected to them. */
  describe(): string {
    const { peers, refusedMove } = this.node.status();
    const members = this.transition?.configuration.servers.map(({ address, id, role }) => {
      const { address: dialed, inbound, outbound } = peers.find((one) => one.id === id) ?? {};
      return `${role} ${id} at ${address} (${outbound} to ${dialed}, inbound: ${inbound})`;
    });
    return `${this.directory.id} at ${this.address} has ${members?.join(', ')}; ${refusedMove}`;
  }

  report(): Report {
    const { cluster, id } = this.directory;
    const { leader } = this.transition ?? {};
    const self = { version: '', state: 'member', id, address: this.address, cluster, leader };
    return { ...self, ...this.#guard.report, ...this.node.status().rules };
  }

  async #start(): Promise<void> {
    const { directory, node } = this;
    const { signal } = new AbortController();
    node.useCluster(directory.cluster);
    await this.#disk();
    const file = {
      read: async (server) => {
        const { [server]: _, ...noted } = directory.trailer ?? {};
        const members = mergeMilestones(directory.record?.members, noted);
        return { ...directory.record, server, members };
      },
      write: async (record) => {
        await this.#disk();
        directory.record = record;
        this.#around.checker.stored(this);
      },
    };
    const onProgress = (trailer) => this.#unsynced({ trailer });
    await node.load({ host: this.address, isPinned: false }, { file, onProgress });
    await this.#guard.checkAtStart();
    await this.#guard.untilCleared(signal);
    this.#around.checker.begins(this);
    await node.start();
    await Promise.all([this.#guard.watch(signal), this.#join(signal)]);
  }

  async #join(signal: AbortSignal): Promise<void> {
    const { directory } = this;
    const self = { id: directory.id, address: this.address };
    while (directory.isJoining) {
      const reports = await Promise.all(this.list.map((at) => this.#reportOf(at)));
      const { leader } =
        reports.find((one) => one?.cluster === directory.cluster && one.leader) ?? {};
      if (this.transition?.ready) this.#change({ kind: 'move', ...self });
      else if (leader) await this.#ask(leader.address, (other) => other.#admitMove(self));
      await new Promise((resolve) => this.clock.after(joinPauseMs, resolve));
    }
    const correction = {
      ...this.#guardDependencies(),
      cluster: directory.cluster,
      guard: this.#guard,
      membersAt: (at) => this.#ask(at, (other) => other.transition?.configuration.servers),
      announce: async (leader) => {
        if (leader.id === self.id) this.#change({ kind: 'move', ...self });
        else await this.#ask(leader.address, (other) => other.#admitMove(self));
      },
    };
    await keepAddressCurrent(correction, signal);
  }

  async #admitMove(self): Promise<void> {
    if (!this.transition?.ready) return;
    const cluster = {
      report: async () => this.report(),
      isConnected: async () => true,
      serverAt: async (at) =>
        (await this.#reportOf(at)) ??
        (this.#around.wires.listens(this, at) ? 'stalled' : undefined),
    };
    try {
      this.#change(await changeFor(self, this.transition.configuration.servers, cluster));
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
    }
  }

  #change(change): void {
    this.node.driver.request({ type: 'change', ticket: 0, change });
  }

  #createNode(): RaftNode {
    const { address, clock, directory, list } = this;
    const { checker, fail, random, wires } = this.#around;
    const { id, minLastTerm, note } = directory;
    const timing = { electionTimeoutMs, heartbeatMs: 300, promiseMs: 500, inquiryMs: 250 };
    const raft = raftOptions({ id, ...timing, maxTermSkip, minLastTerm, committedBefore: note });
    const peers = { ...peerLimits(3 * electionTimeoutMs), firstRetryMs: 200 };
    const query = (respond) => async (at) => {
      const response = await this.#ask(at, (other) => ({ value: respond(other) }));
      if (response === undefined) throw new Error('no response');
      return response.value;
    };
    return new RaftNode(
      { self: { id, address }, join: list, raft, peers, backlogBytes: 1 << 20 },
      {
        clock,
        random,
        logger: nullLogger,
        fatal: fail,
        store: {
          load: async () => ({
            vote: directory.vote,
            snapshot: undefined,
            entries: directory.entries,
          }),
          persist: (write) => this.#persist(write),
        },
        machine: {
          apply: (entries) => {
            this.applied.push(...entries.map(({ entry }) => entry));
            checker.applied(this, entries);
          },
          transition: (transition) => this.#changed(transition),
        },
        onApplied: ({ index, term }) => this.#unsynced({ note: { index, term } }),
        onSettle: () => {},
        onLeaderLease: () => {},
        listed: async () => list,
        dial: (to) => wires.dial(this, to),
        queries: {
          members: query((other) => other.transition?.configuration.servers ?? []),
          leader: query((other) => other.transition?.leader),
          identity: async (at) => {
            const report = await query((other) => other.report())(at);
            if (report.isClone) throw new Error('a clone');
            return report;
          },
          listens: async (at) => wires.listens(this, at),
        },
      },
    );
  }

  #guardDependencies() {
    const { address, clock, directory } = this;
    const process = this;
    const lookout: Lookout = {
      resolve: async () => {},
      listed: async () => this.list,
      look: async (at) => {
        const sighting = await this.#ask(at, async (other) => {
          const member = other.transition?.configuration.servers.find(
            ({ id }) => id === directory.id,
          );
          const reaches = member && ((await other.#reportOf(member.address)) ?? 'nobody');
          return { report: other.report(), reaches };
        });
        return sighting ?? (this.#around.wires.listens(this, at) ? { isStalled: true } : undefined);
      },
    };
    return {
      identity: { id: directory.id, address },
      run: this.#run,
      listensElsewhere: false,
      movesFreely: false,
      directory: {
        path: '/data',
        cluster: async () => directory.members,
        founding: async () => ({ cluster: directory.cluster }),
        joining: async () => directory.isJoining,
      },
      marker: {
        read: async () => directory.original,
        write: async (original) => {
          this.#log(() => `is a clone of ${original}`);
          directory.original = original;
          this.#around.checker.stored(this);
        },
      },
      lookout,
      raft: {
        consensus: {
          get latest() {
            return process.transition;
          },
        },
        recall: (seen) => this.node.recall(seen),
        status: async () => this.node.status(),
      },
      raftState: {
        until: async (condition) => {
          while (!condition(this.transition))
            await new Promise((resolve) => this.#waiting.push(resolve));
        },
      },
      clock,
      logger: nullLogger,
      onWaiting: (because) => this.#log(() => `waits: ${because}`),
    };
  }

  #changed(transition: Transition): void {
    const { address, directory, list } = this;
    const { configuration, contradiction, isOutdated, leader, state, term } = transition;
    this.#log(
      () =>
        `is ${state} in term ${term}, led by ${leader?.address}${isOutdated ? ', outdated' : ''}`,
    );
    this.transition = transition;
    if (configuration.servers.length > 0) directory.members = configuration.servers;
    if (configuration.servers.some((one) => one.id === directory.id && one.address === address))
      directory.isJoining = false;
    this.#around.checker.changed(this);
    for (const resolve of this.#waiting.splice(0)) resolve();
    if (contradiction === undefined) return;
    this.clock.after(10, () => {
      this.#log(() => `sets its log aside: ${contradiction.why}`);
      this.kill();
      Object.assign(directory, { entries: [], note: undefined, minLastTerm: contradiction.term });
      new ServerProcess(this.#around, directory, address, list);
    });
  }

  #persist({ append, truncateFrom, vote }: Persist): Promise<void> {
    const { directory } = this;
    this.#writing = this.#writing.then(async () => {
      await this.#disk();
      directory.vote = vote ?? directory.vote;
      const kept = directory.entries.slice(0, truncateFrom && truncateFrom - 1);
      directory.entries = [...kept, ...append];
      this.#around.checker.stored(this);
    });
    return this.#writing;
  }

  /** Writes reach the disk a little later, or never if the process dies first. */
  #unsynced(change: Partial<Directory>): void {
    this.clock.after(100, () => Object.assign(this.directory, change));
  }

  #disk(): Promise<void> {
    return new Promise((resolve) => this.clock.after(this.#around.random.int(1, 5), resolve));
  }

  #reportOf(at: string): Promise<Report | undefined> {
    return this.#ask(at, (other) => other.report());
  }

  #ask<T>(at: string, respond: (other: ServerProcess) => T) {
    return this.#around.wires.ask(this, at, askMs, respond);
  }

  #log(line: () => string): void {
    const { cluster, id } = this.directory;
    this.#around.log(() => `${cluster} ${id} at ${this.address} ${line()}`);
  }
}
