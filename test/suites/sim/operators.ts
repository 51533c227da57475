import { DqliteError } from '../../../src/base/errors.ts';
import type { Random } from '../../../src/base/random.ts';
import type { Change } from '../../../src/raft/events.ts';
import type { Role, ServerId } from '../../../src/raft/types.ts';
import type { Host } from './host.ts';
import type { VirtualClock } from './virtual-clock.ts';

export interface OperatorDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly hosts: readonly Host[];
  readonly log: (line: () => string) => void;
}

/**
 * The operators of a simulated cluster. They change its membership, transfer leadership, and check
 * that servers respond.
 */
export class Operators {
  /** Suspends random membership changes, which could make a lost disk part of every quorum. */
  holdsChanges = false;
  readonly #deps: OperatorDependencies;
  /**
   * The outstanding requests. `run` is the host's `run` counter when the request was sent, which
   * shows whether the server has since crashed or restarted.
   */
  readonly #unanswered = new Set<{ host: Host; run: number; what: string }>();
  #nextWriteOn: Host | undefined;
  #asked = 0;
  #changes = 0;
  #transfers = 0;
  #over = false;

  constructor(deps: OperatorDependencies) {
    this.#deps = deps;
  }

  /** The number of successful membership changes. */
  get changes(): number {
    return this.#changes;
  }

  /** The number of successful leadership transfers. */
  get transfers(): number {
    return this.#transfers;
  }

  /** Stops sending requests. */
  stop(): void {
    this.#over = true;
  }

  /**
   * A description of a request that a running process has not responded to, or undefined if there
   * is none.
   */
  get unanswered(): string | undefined {
    for (const { host, run, what } of this.#unanswered) {
      if (host.run === run) return `${host.id} is not responding: ${what}`;
    }
    return undefined;
  }

  /** The servers that consider themselves leader. There may be more than one. */
  get leaders(): Host[] {
    return this.#deps.hosts.filter(
      (host) => !host.paused && host.life?.consensus.latest.state === 'leader',
    );
  }

  /** Requests one membership change, or several in quick succession. */
  changeMembers(): void {
    const { clock, random } = this.#deps;
    const count = this.#happens(40) ? random.int(2, 4) : 1;
    for (let at = 0; at < count; at++) {
      clock.after(random.int(0, 10 * at), () => {
        if (!this.#over) this.#changeAtRandom();
      });
    }
  }

  #changeAtRandom(): void {
    const { hosts, random } = this.#deps;
    const target = hosts[random.int(0, hosts.length - 1)];
    if (target === undefined || this.holdsChanges) return;
    for (const leader of this.leaders) {
      const consensus = leader.life?.consensus;
      if (consensus === undefined) continue;
      const { servers } = consensus.latest.configuration;
      const role = servers.find(({ id }) => id === target.id)?.role;
      // Most changes are valid. The rest include some that the leader must reject.
      const wanted = this.#happens(70) ? this.#sensible(target, role) : this.#anything(target);
      // Set `force` on every second change that is a role assignment or removal. The leader then
      // applies the change even if it leaves no working majority.
      const mayForce = wanted.kind === 'assign' || wanted.kind === 'remove';
      const force = this.#asked++ % 2 === 0 && mayForce;
      const change: Change = force ? { ...wanted, force } : wanted;
      this.change(leader, change);
    }
  }

  /** Requests a membership change from `leader`. */
  change(leader: Host, change: Change): void {
    const response = leader.life?.consensus.change(change);
    if (response === undefined) return;
    const what = `${change.kind} ${change.id}${change.kind === 'assign' ? ` ${change.role}` : ''}`;
    this.#ask(leader, what, response, () => this.#changes++);
  }

  #sensible({ id, address }: Host, role: Role | undefined): Change {
    if (role === undefined) return { kind: 'add', id, address };
    if (role !== 'voter') return { kind: 'assign', id, role: 'voter' };
    if (this.#happens(40)) return { kind: 'remove', id };
    return { kind: 'assign', id, role: this.#happens(50) ? 'standby' : 'spare' };
  }

  #anything({ id, address }: Host): Change {
    const roles: readonly Role[] = ['voter', 'standby', 'spare'];
    const role = roles[this.#deps.random.int(0, 2)] ?? 'voter';
    const changes: readonly Change[] = [
      { kind: 'add', id, address },
      { kind: 'assign', id, role },
      { kind: 'remove', id },
    ];
    return changes[this.#deps.random.int(0, 2)] ?? { kind: 'remove', id };
  }

  /** Requests a leadership transfer. */
  transfer(): void {
    const { hosts, random } = this.#deps;
    for (const leader of this.leaders) {
      const { servers } = leader.life?.consensus.latest.configuration ?? { servers: [] };
      const voters = servers.filter(({ id, role }) => role === 'voter' && id !== leader.id);
      // Most transfers target a voter. The rest include some that the leader must reject.
      const candidates = voters.length > 0 && this.#happens(80) ? voters : hosts;
      const to = candidates[random.int(0, candidates.length - 1)]?.id;
      this.handOver(leader, this.#happens(30) ? undefined : to);
    }
  }

  /** Requests a transfer in the same turn in which the leader proposes its next write. */
  transferWithNextWrite(): void {
    [this.#nextWriteOn] = this.leaders;
  }

  /** Called just before a server proposes a command to Raft. */
  proposing(host: Host): void {
    if (this.#nextWriteOn !== host) return;
    this.#nextWriteOn = undefined;
    // Defer the transfer, because the caller must receive its proposal's ticket first.
    queueMicrotask(() => {
      if (!this.#over) this.handOver(host, undefined);
    });
  }

  /**
   * Asks `leader` to transfer leadership.
   * @param to the target, or undefined for any voter
   */
  handOver(leader: Host, to: ServerId | undefined): void {
    const transfer = leader.life?.consensus.transfer(to);
    if (transfer === undefined) return;
    this.#ask(leader, `hand over to ${to ?? 'anyone'}`, transfer, () => this.#transfers++);
  }

  #ask(host: Host, what: string, promise: Promise<void>, done: () => void): void {
    const { log } = this.#deps;
    log(() => `${host.id} is asked: ${what}`);
    const asked = { host, run: host.run, what };
    this.#unanswered.add(asked);
    const responded = (error: unknown) => {
      this.#unanswered.delete(asked);
      log(() => `${host.id} answers: ${what}: ${error ?? 'done'}`);
      if (error === undefined) done();
      else if (!(error instanceof DqliteError)) throw error;
    };
    promise.then(() => responded(undefined), responded);
  }

  #happens(percent: number): boolean {
    return this.#deps.random.int(0, 99) < percent;
  }
}
