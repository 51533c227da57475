import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { sleep } from '../../base/sleep.ts';
import { type MoveRules, moveRefusal } from '../../protocol/milestones.ts';
import type { Report } from '../../protocol/report.ts';
import type { Sender, Transition } from '../../raft/events.ts';
import type { Server } from '../../raft/types.ts';
import { type Introduction, mayBeAt } from './introduction.ts';
import type { PeerLimits } from './peer-limits.ts';
import { type PeerQueries, queryWithTimeout } from './peer-queries.ts';

export interface MovedMembersDependencies {
  readonly self: Sender;
  /** Returns the addresses that --cluster or --join currently resolves to. */
  readonly listed: () => Promise<readonly string[]>;
  readonly rules?: () => MoveRules | undefined;
  /** Connects to a member that the search has found. A standby would otherwise send it nothing. */
  readonly greet?: (member: Sender) => void;
  readonly limits: Pick<PeerLimits, 'askTimeoutMs' | 'searchIntervalMs'>;
  readonly clock: Clock;
  readonly queries: Pick<PeerQueries, 'identity' | 'listens'>;
  readonly warn: (member: Sender, reason: string, message: string) => void;
}

/**
 * Tracks members that have restarted at a different address. Normally, the leader soon records the
 * new address in the configuration. But if all members change address at once, there is no leader
 * to do so, and this server searches for them at the addresses given by --cluster or --join.
 *
 * A server is identified by its member id together with the cluster name, so this only works in
 * clusters that have a name.
 */
export class MovedMembers {
  /** The cluster name, or undefined until it is known. */
  cluster: string | undefined;
  /** Explains the latest move that this server has refused since it last had a leader. */
  refusal: string | undefined;
  readonly #deps: MovedMembersDependencies;
  /**
   * The members that have been found at an address other than the one in the Raft configuration. A
   * member is contacted at `to` for as long as the configuration still lists it at `from`.
   */
  readonly #moved = new Map<ServerId, { readonly from: string; readonly to: string }>();
  /**
   * For each member, the address at which a clone was last seen while the member itself responded.
   * The clone stays refused while its original restarts, until a leader records that address.
   */
  readonly #clones = new Map<ServerId, string>();
  #members: readonly Server[] = [];
  #isLed = false;
  #searching = false;
  #closed = false;

  constructor(deps: MovedMembersDependencies) {
    this.#deps = deps;
  }

  /**
   * Returns the address at which a member can currently be reached.
   * @param address its address in the configuration
   */
  addressOf({ id, address }: Sender): string {
    const moved = this.#moved.get(id);
    return moved?.from === address ? moved.to : address;
  }

  /** Records that the member has been verified to be at `address`. */
  found(id: ServerId, address: string): void {
    const from = this.#members.find((member) => member.id === id)?.address;
    if (from === undefined || from === address) this.#moved.delete(id);
    else this.#moved.set(id, { from, to: address });
  }

  /** Call this whenever the membership or the leader changes. */
  raftStateChanged({ configuration, leader }: Transition): void {
    this.#followConfiguration(configuration.servers);
    this.#isLed = leader !== undefined;
    if (this.#isLed) this.refusal = undefined;
    void this.#search();
  }

  close(): void {
    this.#closed = true;
  }

  /**
   * Checks that a member has really changed its address: it must respond at the address that
   * `sender` claims, with all its data, and no longer at its old one.
   * @param isListed whether the operator has listed the address. The member is then contacted even
   * if it is outdated, which is how it finds out.
   * @param named its address according to the others, for a server that has no member list yet
   */
  async hasMoved(sender: Introduction, isListed = false, named?: string): Promise<boolean> {
    const { address, cluster, id } = sender;
    const member =
      this.#members.find((one) => one.id === id) ?? (named ? { id, address: named } : undefined);
    if (member === undefined || cluster === undefined || cluster !== this.cluster) return false;
    if (this.#isAnother(sender, member)) return false;
    if (this.#clones.get(id) === address) return false;
    const [here, there] = await Promise.all([this.#ask(address), this.#stateOf(member)]);
    if (here?.id !== id || here.cluster !== cluster) return false;
    const rules = this.#deps.rules?.() ?? {};
    // Two members that take each other for outdated must not both refuse the other's connection.
    const isContacted = isListed || this.#moved.get(id)?.to === address;
    const refusal = moveRefusal(isContacted ? { isPinned: rules.isPinned } : rules, here);
    if (refusal !== undefined) {
      if (this.#isLost())
        this.refusal = `${this.#deps.self.address} has refused server ${id}, because ${refusal}`;
      this.#deps.warn(sender, refusal, 'refused the move of a member');
      return false;
    }
    // The old address must no longer respond. If both do, two servers are running on copies of one
    // data directory, and would vote under the same id.
    if (there === 'running' && address !== member.address) this.#clones.set(id, address);
    if (there === 'gone' && this.#isLost() && this.addressOf(member) !== address) {
      const risk = `if it is an outdated copy of ${member.address}, acknowledged writes may be lost`;
      this.#deps.warn(sender, risk, 'accepted the move of a member without a leader to check it');
    }
    return there === 'gone';
  }

  /**
   * Looks for the member at its configured address. `stalled` means that some process accepts
   * connections there, but is too slow to identify itself.
   */
  async #stateOf({ address, id }: Sender): Promise<'running' | 'stalled' | 'gone'> {
    const { clock, limits, queries } = this.#deps;
    const askedAt = clock.now();
    const there = await this.#ask(address);
    if (there !== undefined)
      return there.id === id && there.address === address ? 'running' : 'gone';
    if (clock.now() - askedAt < limits.askTimeoutMs / 2) return 'gone';
    const listens = (signal: AbortSignal) => queries.listens(address, signal);
    return (await queryWithTimeout(clock, limits.askTimeoutMs, listens)) ? 'stalled' : 'gone';
  }

  /**
   * Forgets the address at which a moved member was found, once the Raft configuration lists a new
   * address for that member.
   *
   * The exception is when the new address previously belonged to another member. That address is
   * only a placeholder, assigned because the other member moved to this member's old address (see
   * `move` in `src/raft/events.ts`), so the address at which the member was found is still needed.
   */
  #followConfiguration(servers: readonly Server[]): void {
    const before = this.#members;
    this.#members = servers;
    for (const { address, id } of servers) {
      if (this.#clones.get(id) === address) this.#clones.delete(id);
    }
    for (const [id, { from, to }] of this.#moved) {
      const address = servers.find((member) => member.id === id)?.address;
      if (address === from) continue;
      const isOfAnother = before.some((member) => member.address === address && member.id !== id);
      if (address === undefined || address === to || !isOfAnother) this.#moved.delete(id);
      else this.#moved.set(id, { from: address, to });
    }
  }

  /**
   * Returns whether a server's certificate belongs to a different member than the one it claims to
   * be.
   */
  #isAnother(sender: Introduction, member: Sender): boolean {
    if (mayBeAt(sender, member.address)) return false;
    return this.#members.some(({ address }) => mayBeAt(sender, address));
  }

  /**
   * Returns whether this server should know a leader but does not. Spares are exempt, because the
   * leader never contacts them.
   */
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
      await sleep(clock, limits.searchIntervalMs);
      if (!this.#isLost()) break;
      const others = (await listed()).filter((address) => address !== self.address);
      await Promise.all(others.map((address) => this.#probeAddress(address)));
    }
    this.#searching = false;
  }

  async #probeAddress(address: string): Promise<void> {
    const found = await this.#ask(address);
    if (found === undefined || found.id === this.#deps.self.id) return;
    const member = this.#members.find(({ id }) => id === found.id);
    const isThere = member?.address === found.address && found.cluster === this.cluster;
    if (!isThere && !(await this.hasMoved(found, true))) return;
    this.found(found.id, found.address);
    this.#deps.greet?.(found);
  }

  #ask(address: string): Promise<Report | undefined> {
    const { clock, limits, queries } = this.#deps;
    return queryWithTimeout(clock, limits.askTimeoutMs, (signal) =>
      queries.identity(address, signal),
    );
  }
}
