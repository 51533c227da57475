import type { Random } from '../../../src/base/random.ts';
import type { Host } from './host.ts';
import type { MachineFaults } from './machine-faults.ts';
import type { Nemesis } from './nemesis.ts';
import type { Network } from './network.ts';
import type { Clients } from './service.ts';
import type { VirtualClock } from './virtual-clock.ts';
import { electionTimeoutMs } from './world-settings.ts';

/** A server event that a script can wait for. */
export type Cue = 'has started' | 'stores a vote' | 'installs a snapshot' | 'removes a segment';

/** The parts of the world that a script may use. */
export interface StageDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly clients: Clients;
  readonly machines: MachineFaults;
  readonly nemesis: Nemesis;
  readonly log: (line: () => string) => void;
}

/** How long a script waits for something before it abandons the round. */
const warnAfterMs = 5 * electionTimeoutMs;

/**
 * Aborts a round in which the cluster did not do what the script expected. This is not a test
 * failure.
 */
class MissedCue extends Error {}

/**
 * Runs a scenario's script repeatedly until the faults end. Scripts wait for events rather than for
 * fixed times, so that they keep working when Raft's timing changes.
 */
export class Stage {
  readonly hosts: readonly Host[];
  readonly random: Random;
  readonly nemesis: Nemesis;
  readonly network: Network;
  readonly clients: Clients;
  readonly machines: MachineFaults;
  readonly #deps: StageDependencies;
  #awaited: { readonly host: Host; readonly cue: Cue; hasCome: boolean } | undefined;

  constructor(deps: StageDependencies) {
    this.#deps = deps;
    this.hosts = deps.hosts;
    this.random = deps.random;
    this.nemesis = deps.nemesis;
    this.machines = deps.machines;
    this.network = deps.network;
    this.clients = deps.clients;
  }

  /**
   * Runs the script again and again. The returned promise never resolves: once the fault injection
   * ends, the script's current wait simply never completes.
   */
  async repeat(play: (stage: Stage) => Promise<void>): Promise<never> {
    const { hosts } = this.#deps;
    for (;;) {
      try {
        await this.until(() => hosts.some(serves));
        await this.wait(10, 30);
        await play(this);
      } catch (error) {
        if (!(error instanceof MissedCue)) throw error;
        this.#deps.log(() => 'the script gives up this round');
      }
      this.nemesis.repairNetwork();
      for (const host of hosts) if (host.life === undefined) host.start();
    }
  }

  /**
   * Returns the leader and two other servers. In a single-server cluster, all three are the same
   * server.
   */
  cast(): [leader: Host, first: Host, second: Host] {
    const { hosts } = this.#deps;
    const [leader, rival] = hosts.filter(serves);
    if (leader === undefined || rival !== undefined) throw new MissedCue();
    const others = hosts.filter((host) => host !== leader);
    const [first = leader, second = leader] = this.random.int(0, 1) ? others : others.reverse();
    return [leader, first, second];
  }

  /** Waits for a random time between the two bounds. */
  wait(minMs: number, maxMs = minMs): Promise<void> {
    const ms = this.random.int(minMs * 10, maxMs * 10) / 10;
    return new Promise((resolve) => {
      this.#deps.clock.after(ms, () => this.nemesis.over || resolve());
    });
  }

  /** Waits until the condition holds, or abandons the round on timeout. */
  async until(holds: () => boolean, pollMs = 2): Promise<void> {
    const endMs = this.#deps.clock.now() + warnAfterMs;
    while (!holds()) {
      if (this.#deps.clock.now() > endMs) throw new MissedCue();
      await this.wait(pollMs);
    }
  }

  /** Waits until Raft on one of these hosts is ready to lead, and returns that host. */
  async untilLeads(...hosts: Host[]): Promise<Host> {
    await this.until(() => hosts.some(leads));
    return hosts.find(leads) as Host;
  }

  /** Waits for the host's next occurrence of `cue`. */
  async untilCue(host: Host, cue: Cue): Promise<void> {
    const awaited = { host, cue, hasCome: false };
    this.#awaited = awaited;
    await this.until(() => awaited.hasCome, 0.3);
  }

  /**
   * Called by the simulation whenever something happens on a host that a script could be waiting
   * for with `untilCue`.
   */
  notify(host: Host, cue: Cue): void {
    if (this.#awaited?.host === host && this.#awaited.cue === cue) this.#awaited.hasCome = true;
  }

  /** Cuts the paths between `host` and each of `others`, in both directions. */
  separate(host: Host, ...others: Host[]): void {
    this.#deps.log(() => `${host.id} is cut off from ${others.map(({ id }) => id)}`);
    for (const { id } of others) {
      this.network.cut(host.id, id);
      this.network.cut(id, host.id);
    }
  }

  /**
   * Sends `count` writes to the host at once. Each takes about `bytes` in the log, if the state
   * machine supports padding.
   */
  write(host: Host, count = 1, bytes = 0): void {
    for (let i = 0; i < count; i++) this.clients.writeTo(host.id, bytes);
  }

  /** Calls `action` every few milliseconds for the given duration. */
  async keep(forMs: number, action: () => void): Promise<void> {
    const endMs = this.#deps.clock.now() + forMs;
    while (this.#deps.clock.now() < endMs) {
      action();
      await this.wait(1, 5);
    }
  }

  /** Crashes a host and restarts it immediately. */
  restart(host: Host, how: 'power cut' | 'kill'): void {
    host.crash(how);
    host.start();
  }
}

/** Returns whether the path names a closed log segment. */
export function isClosedSegment(path: string): boolean {
  return /\/\d+-\d+$/.test(path);
}

function leads({ life }: Host): boolean {
  return life?.transition?.ready === true;
}

function serves(host: Host): boolean {
  return leads(host) && host.life?.service.leadingTerm !== undefined;
}
