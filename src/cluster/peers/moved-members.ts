import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Sender, Transition } from '../../raft/events.ts';
import type { Server } from '../../raft/types.ts';
import { type Introduction, mayBeAt } from './introduction.ts';
import type { PeerLimits } from './peer-limits.ts';
import { inTime, type PeerQuestions } from './peer-questions.ts';

/** The dependencies of `MovedMembers`. */
export interface MovedMembersDependencies {
  readonly self: Sender;
  /** The servers that --cluster or --join names at present. */
  readonly listed: () => Promise<readonly string[]>;
  readonly limits: Pick<PeerLimits, 'askTimeoutMs' | 'searchIntervalMs'>;
  readonly clock: Clock;
  readonly questions: Pick<PeerQuestions, 'identity' | 'listens'>;
}

/**
 * Knows where members answer that have come back at another address. The leader soon writes the new address into the
 * configuration. Without a leader nobody can do so, because all members may have moved at once. Then this server looks for them in its list.
 *
 * The id of a member and the name of the cluster prove who a server is. So this works only in clusters that have a name.
 */
export class MovedMembers {
  /** The name of the cluster. Undefined until it is known. */
  cluster: string | undefined;
  readonly #deps: MovedMembersDependencies;
  /** `to` holds as long as the configuration has the address `from`. */
  readonly #moved = new Map<ServerId, { readonly from: string; readonly to: string }>();
  #members: readonly Server[] = [];
  #isLed = false;
  #searching = false;
  #closed = false;

  constructor(deps: MovedMembersDependencies) {
    this.#deps = deps;
  }

  /** The address at which a member answers. @param address its address in the configuration */
  addressOf({ id, address }: Sender): string {
    const moved = this.#moved.get(id);
    return moved?.from === address ? moved.to : address;
  }

  /** The member has proved that it answers at `address`. */
  found(id: ServerId, address: string): void {
    const from = this.#members.find((member) => member.id === id)?.address;
    if (from === undefined || from === address) this.#moved.delete(id);
    else this.#moved.set(id, { from, to: address });
  }

  /** Call this when the members or the leader have changed. */
  placeChanged({ configuration, leader }: Transition): void {
    this.#followConfiguration(configuration.servers);
    this.#isLed = leader !== undefined;
    void this.#search();
  }

  close(): void {
    this.#closed = true;
  }

  /** Whether the member that introduces itself so answers at its new address, and no longer at its old one. */
  async hasMoved(sender: Introduction): Promise<boolean> {
    const { address, cluster, id } = sender;
    const member = this.#members.find((one) => one.id === id);
    if (member === undefined || cluster === undefined || cluster !== this.cluster) return false;
    if (this.#isAnother(sender, member)) return false;
    const [here, isThere] = await Promise.all([this.#ask(address), this.#mayRun(member)]);
    // Two servers run with copies of one data directory. They must not vote as one.
    return !isThere && here?.id === id && here.cluster === cluster;
  }

  /** Whether the member answers at its address in the configuration, or a process that listens there is too slow to say who it is. */
  async #mayRun({ address, id }: Server): Promise<boolean> {
    const { clock, limits, questions } = this.#deps;
    const askedAt = clock.now();
    const there = await this.#ask(address);
    if (there !== undefined) return there.id === id && there.address === address;
    if (clock.now() - askedAt < limits.askTimeoutMs / 2) return false;
    const listens = (signal: AbortSignal) => questions.listens(address, signal);
    return (await inTime(clock, limits.askTimeoutMs, listens)) === true;
  }

  /**
   * A new address in the configuration replaces what this server has found, with one exception: members have exchanged their addresses,
   * and this one has the old address of another until it tells its own. See `move` in `src/raft/events.ts`.
   */
  #followConfiguration(servers: readonly Server[]): void {
    const before = this.#members;
    this.#members = servers;
    for (const [id, { from, to }] of this.#moved) {
      const address = servers.find((member) => member.id === id)?.address;
      if (address === from) continue;
      const isOfAnother = before.some((member) => member.address === address && member.id !== id);
      if (address === undefined || address === to || !isOfAnother) this.#moved.delete(id);
      else this.#moved.set(id, { from: address, to });
    }
  }

  /** Whether the certificate of a server names another member than the one that it claims to be. */
  #isAnother(sender: Introduction, member: Server): boolean {
    if (mayBeAt(sender, member.address)) return false;
    return this.#members.some(({ address }) => mayBeAt(sender, address));
  }

  /** Whether this server should have a leader, and has none. The leader does not talk to spares. */
  #isLost(): boolean {
    const { id } = this.#deps.self;
    const { role = 'spare' } = this.#members.find((member) => member.id === id) ?? {};
    return !this.#closed && !this.#isLed && role !== 'spare' && this.cluster !== undefined;
  }

  async #search(): Promise<void> {
    if (this.#searching) return;
    this.#searching = true;
    const { clock, limits, listed, self } = this.#deps;
    while (this.#isLost()) {
      await new Promise<void>((resolve) => void clock.after(limits.searchIntervalMs, resolve));
      if (!this.#isLost()) break;
      const others = (await listed()).filter((address) => address !== self.address);
      await Promise.all(others.map((address) => this.#look(address)));
    }
    this.#searching = false;
  }

  async #look(address: string): Promise<void> {
    const found = await this.#ask(address);
    if (found === undefined || found.id === this.#deps.self.id) return;
    const member = this.#members.find(({ id }) => id === found.id);
    const isThere = member?.address === found.address && found.cluster === this.cluster;
    if (isThere || (await this.hasMoved(found))) this.found(found.id, found.address);
  }

  #ask(address: string): Promise<Introduction | undefined> {
    const { clock, limits, questions } = this.#deps;
    return inTime(clock, limits.askTimeoutMs, (signal) => questions.identity(address, signal));
  }
}
