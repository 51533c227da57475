import type { Host } from './host.ts';
import type { Nemesis, NemesisDependencies } from './nemesis.ts';

/**
 * Multi-step faults in which a server loses leadership, but the whole server or just its main
 * thread is slow to notice.
 */
export class LeadershipScenarios {
  readonly #deps: NemesisDependencies;
  readonly #nemesis: Nemesis;

  constructor(deps: NemesisDependencies, nemesis: Nemesis) {
    this.#deps = deps;
    this.#nemesis = nemesis;
  }

  /** Transfers leadership and cuts off the old leader, so that it does not learn of the new one. */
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

  /** Transfers leadership while all messages to the old leader are delayed. */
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

  /**
   * Transfers leadership in the same event loop iteration as a write, often while the leader's disk
   * is slower than the others.
   */
  transferWithWrite(): void {
    const [leader] = this.#deps.operators.leaders;
    if (leader !== undefined && this.#deps.random.int(0, 99) < 70) this.#nemesis.slowDisk(leader);
    this.#deps.operators.transferWithNextWrite();
  }

  /**
   * Transfers leadership to another server and back again, while the original leader's main thread
   * receives no messages from Raft.
   */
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
   * Makes a leader lose leadership by dropping its outgoing messages, and regain it later. Its main
   * thread learns of both events late, so clients keep writing to it.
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

  /** Reads repeatedly from a server that may have been deposed. */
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
