import type { Host } from './host.ts';
import type { Nemesis, NemesisDependencies } from './nemesis.ts';

/** Faults in several steps. In each one a server loses the leadership, and the server or its main thread notices it late. */
export class LeadershipScenarios {
  readonly #deps: NemesisDependencies;
  readonly #nemesis: Nemesis;

  constructor(deps: NemesisDependencies, nemesis: Nemesis) {
    this.#deps = deps;
    this.#nemesis = nemesis;
  }

  /** Transfers the leadership while the old leader is cut off, so that it does not learn of the new leader. */
  transferWhileCutOff(): void {
    const { clock, electionTimeoutMs, hosts, network, random, log } = this.#deps;
    const [leader] = this.#deps.operators.leaders;
    this.#deps.operators.transfer();
    clock.after(random.int(0, 100) / 10, () => {
      if (this.#nemesis.over || leader === undefined) return;
      log(() => `${leader.id} receives nothing from its peers`);
      for (const other of hosts) {
        if (other !== leader) network.cut(other.id, leader.id);
      }
      this.#nemesis.repairNetworkLater();
      this.#probeFor(leader, 3 * electionTimeoutMs);
    });
  }

  /** Transfers the leadership while all messages to the old leader arrive late. */
  transferOnSlowNetwork(): void {
    const { clock, electionTimeoutMs, hosts, network, random, log } = this.#deps;
    const [leader] = this.#deps.operators.leaders;
    if (leader === undefined) return;
    const byMs = random.int(electionTimeoutMs / 4, electionTimeoutMs * 0.8);
    log(() => `messages to ${leader.id} arrive ${byMs} ms later`);
    for (const other of hosts) {
      if (other !== leader) network.slow(other.id, leader.id, byMs);
    }
    this.#nemesis.repairNetworkLater();
    clock.after(random.int(0, electionTimeoutMs), () => {
      if (this.#nemesis.over) return;
      this.#deps.operators.handOver(leader, undefined);
      this.#probeFor(leader, 3 * electionTimeoutMs);
    });
  }

  /** Transfers the leadership in the same turn as a write, often while the leader's disk is slower than the others. */
  transferWithWrite(): void {
    const [leader] = this.#deps.operators.leaders;
    if (leader !== undefined && this.#deps.random.int(0, 99) < 70) this.#nemesis.slowDisk(leader);
    this.#deps.operators.transferWithNextWrite();
  }

  /** Transfers the leadership away and back, while the main thread of the old leader gets no messages from Raft. */
  transferThereAndBack(): void {
    const { clock, electionTimeoutMs, hosts, random, log } = this.#deps;
    const [leader] = this.#deps.operators.leaders;
    this.#deps.operators.transfer();
    clock.after(random.int(0, 100) / 100, () => {
      if (this.#nemesis.over || leader === undefined) return;
      log(() => `the main thread of ${leader.id} gets no messages from Raft`);
      leader.life?.holdUp(random.int(1, 6 * electionTimeoutMs));
      this.#probeFor(leader, 6 * electionTimeoutMs);
    });
    clock.after(random.int(5, electionTimeoutMs), () => {
      const successor = hosts.find(({ life }) => life?.transition?.ready === true);
      if (this.#nemesis.over || leader === undefined || successor === undefined) return;
      if (successor !== leader) this.#deps.operators.handOver(successor, leader.id);
    });
  }

  /**
   * A leader loses the leadership because its peers do not hear it, and gets it back later. Its main thread learns of
   * neither in time, so that clients keep writing there.
   */
  loseAndRegain(): void {
    const { clock, electionTimeoutMs, hosts, network, random, log } = this.#deps;
    const [leader] = this.#deps.operators.leaders;
    if (leader?.life === undefined || !leader.hasThreads) return;
    log(() => `peers do not hear ${leader.id}, and its main thread gets no messages from Raft`);
    leader.life.holdUp(random.int(3 * electionTimeoutMs, 7 * electionTimeoutMs));
    for (const other of hosts) {
      if (other !== leader) network.cut(leader.id, other.id);
    }
    clock.after(random.int(electionTimeoutMs, 4 * electionTimeoutMs), () => {
      if (this.#nemesis.over) return;
      this.#nemesis.repairNetwork();
      const successor = hosts.find(({ id, life }) => life?.transition?.ready && id !== leader.id);
      if (successor !== undefined) this.#deps.operators.handOver(successor, leader.id);
    });
    this.#probeFor(leader, 7 * electionTimeoutMs);
  }

  /** Reads again and again from a server that may have been deposed. */
  #probeFor(host: Host, forMs: number): void {
    const { clock, probe, random } = this.#deps;
    if (this.#nemesis.over || forMs <= 0) return;
    const pauseMs = random.int(1, 20);
    clock.after(pauseMs, () => {
      probe(host);
      this.#probeFor(host, forMs - pauseMs);
    });
  }
}
