import type { Readable } from 'node:stream';
import { isLocal } from '../../base/address.ts';
import type { Clock } from '../../base/clock.ts';
import type { Instant, ServerId } from '../../base/ids.ts';
import { sleep } from '../../base/sleep.ts';
import type { Sender, Transition } from '../../raft/events.ts';
import type { Configuration } from '../../raft/types.ts';
import { type Introduction, mayBeAt } from './introduction.ts';
import type { MovedMembers } from './moved-members.ts';
import type { PeerLimits } from './peer-limits.ts';
import { type PeerQueries, queryWithTimeout } from './peer-queries.ts';

/**
 * A new connection that claims to be from another server. Nothing after CONNECT has been parsed
 * yet.
 */
export interface Newcomer {
  readonly stream: Readable;
  /** The id and address from CONNECT. */
  readonly sender: Introduction;
  /** Bytes already received after CONNECT. */
  readonly leftover: Buffer;
}

export interface VettingDependencies {
  readonly self: Sender;
  /** The addresses of the servers that this server was configured to join. */
  readonly join: readonly string[];
  readonly limits: Pick<
    PeerLimits,
    'pendingNewcomers' | 'askIntervalMs' | 'askTimeoutMs' | 'noLeaderTimeoutMs'
  >;
  readonly clock: Clock;
  readonly queries: PeerQueries;
  readonly moved: Pick<MovedMembers, 'cluster' | 'hasMoved'>;
  /**
   * Called when a connecting server turns out to be a member. `address` is where that member can be
   * reached.
   */
  readonly admit: (newcomer: Newcomer, address: string) => void;
  /** Called after a non-member's connection has been closed. */
  readonly refused: (sender: Sender, why: string) => void;
}

const never = Number.NEGATIVE_INFINITY as Instant;

/**
 * Ensures that only members can send Raft messages. Each newly connected server (a newcomer) is
 * vetted before its messages are read:
 *
 * 1. If the newcomer is in this server's configuration, it is admitted immediately.
 * 2. If this server is the leader, its member list is authoritative, so other newcomers are
 *    rejected.
 * 3. Otherwise, this server's log may be out of date. It requests the member list from the members
 *    that it knows, and then from the leader that they report, whose response is final.
 * 4. If the newcomer claims to be a member that has changed its address, both the old and the new
 *    address are queried.
 * 5. If no known member reports a leader for `noLeaderTimeoutMs`, all members may have been
 *    replaced while this server was offline, so it asks the newcomer itself for its member list. A
 *    server that is waiting to be added does this immediately.
 */
export class PeerVetting {
  readonly #deps: VettingDependencies;
  /**
   * This server's latest Raft state, including the leader and the member list. Undefined until the
   * log is loaded.
   */
  #raftState: Transition | undefined;
  /**
   * The previous configuration. It is needed because a leader that is removing itself keeps sending
   * messages, although the current configuration no longer lists it.
   */
  #former: Configuration = { servers: [] };
  /** The member addresses that other servers have reported in the current round of queries. */
  #named = new Map<ServerId, string>();
  /** The connections that have not been admitted or rejected yet, oldest first. */
  readonly #waiting = new Map<ServerId, Newcomer>();
  #asking = false;
  #askedAt = never;
  /** When this server first found that none of the members it knows could name a leader. */
  #noLeaderSince: Instant | undefined;

  constructor(deps: VettingDependencies) {
    this.#deps = deps;
  }

  /** Vets a newcomer, querying other servers if necessary, and then calls `admit` or `refused`. */
  arrived(newcomer: Newcomer): void {
    const { id } = newcomer.sender;
    if (id === 0n || id === this.#deps.self.id) {
      this.#refuse(newcomer, 'it sent the id 0, or the id of this server');
      return;
    }
    if (this.#decide(newcomer)) return;
    const { stream } = newcomer;
    stream.on('error', () => {});
    stream.on('close', () => this.#forget(newcomer));
    this.#waiting.get(id)?.stream.destroy();
    this.#waiting.delete(id);
    const [oldest] = this.#waiting.values();
    if (oldest !== undefined && this.#waiting.size >= this.#deps.limits.pendingNewcomers) {
      this.#refuse(oldest, 'too many unknown servers are waiting for admission');
    }
    this.#waiting.set(id, newcomer);
    void this.#ask();
  }

  /** Call this whenever the membership or the leader changes. */
  raftStateChanged(raftState: Transition): void {
    const before = this.#raftState?.configuration;
    this.#raftState = raftState;
    if (before !== undefined && before !== raftState.configuration) this.#former = before;
    if (raftState.state === 'leader') this.#named.clear();
    for (const newcomer of [...this.#waiting.values()]) this.#decide(newcomer);
    void this.#ask();
  }

  close(): void {
    for (const { stream } of this.#waiting.values()) stream.destroy();
    this.#waiting.clear();
  }

  /**
   * Tries to admit or reject a connection without querying other servers. Returns false if that is
   * not possible.
   */
  #decide(newcomer: Newcomer): boolean {
    if (this.#raftState === undefined) return false;
    const { id, address } = newcomer.sender;
    const known = this.#addressOf(id);
    if (known === address) {
      this.#admit(newcomer, known);
      return true;
    }
    if (known !== undefined || this.#raftState.state !== 'leader') return false;
    this.#refuse(newcomer, 'it is not a member');
    return true;
  }

  /**
   * Returns a member's address in the cluster configuration, or undefined if this server does not
   * know the member.
   */
  #addressOf(id: ServerId): string | undefined {
    const servers = [...(this.#raftState?.configuration.servers ?? []), ...this.#former.servers];
    return servers.find((server) => server.id === id)?.address ?? this.#named.get(id);
  }

  #admit(newcomer: Newcomer, address: string): void {
    const { sender } = newcomer;
    if (!mayBeAt(sender, address)) {
      const hosts = sender.hosts?.join(', ');
      this.#refuse(newcomer, `its certificate is for ${hosts}, and the member is at ${address}`);
      return;
    }
    this.#forget(newcomer);
    this.#deps.admit(newcomer, address);
  }

  #refuse(newcomer: Newcomer, why: string): void {
    this.#forget(newcomer);
    newcomer.stream.destroy();
    this.#deps.refused(newcomer.sender, why);
  }

  #forget(newcomer: Newcomer): void {
    const { id } = newcomer.sender;
    if (this.#waiting.get(id) === newcomer) this.#waiting.delete(id);
  }

  /**
   * Queries other servers in rounds until every waiting connection has been admitted or rejected.
   */
  async #ask(): Promise<void> {
    if (this.#asking || this.#raftState === undefined) return;
    this.#asking = true;
    this.#noLeaderSince = undefined;
    while (this.#waiting.size > 0) {
      await this.#untilNextRound();
      await Promise.all([this.#askMembers(), this.#askNewcomer()]);
    }
    this.#asking = false;
  }

  /** Rate-limits the queries, no matter how many unknown servers connect. */
  async #untilNextRound(): Promise<void> {
    const { clock, limits } = this.#deps;
    const waitMs = this.#askedAt + limits.askIntervalMs - clock.now();
    if (waitMs > 0) await sleep(clock, waitMs);
    this.#askedAt = clock.now();
  }

  /**
   * Requests the member list from the known members, and then from the leader that they report.
   * Rejects newcomers that the leader does not know.
   */
  async #askMembers(): Promise<void> {
    const unknown = this.#unknown();
    if (unknown.length === 0) return;
    this.#named = new Map();
    const leaders = await Promise.all(this.#others().map((address) => this.#askMember(address)));
    if (this.#unknown().length === 0) return;
    if (leaders.every((leader) => leader === undefined)) {
      this.#noLeaderSince ??= this.#askedAt;
      return;
    }
    this.#noLeaderSince = undefined;
    const leader = leaders.find((one) => one !== undefined && one.id !== this.#deps.self.id);
    const members = leader && (await this.#request('members', leader.address));
    if (members === undefined) return;
    this.#learn(members);
    for (const newcomer of unknown) {
      if (this.#waiting.get(newcomer.sender.id) !== newcomer) continue;
      this.#refuse(newcomer, 'the leader does not list it as a member');
    }
  }

  /**
   * Asks one member for its member list. If that leaves any connecting server unidentified, also
   * asks the member who the leader is, and resolves to the response.
   */
  async #askMember(address: string): Promise<Sender | undefined> {
    const members = await this.#request('members', address);
    if (members === undefined) return undefined;
    this.#learn(members);
    return this.#unknown().length > 0 ? this.#request('leader', address) : undefined;
  }

  /**
   * Records the members that another server reported, and checks whether any waiting connection can
   * now be admitted or rejected.
   */
  #learn(members: readonly Sender[]): void {
    // Ignore a list that does not include this server. Either it comes from another cluster, or
    // this server has been removed.
    if (!members.some(({ id }) => id === this.#deps.self.id)) return;
    for (const { id, address } of members) this.#named.set(id, address);
    for (const newcomer of [...this.#waiting.values()]) this.#decide(newcomer);
  }

  /**
   * Asks one connecting server to prove that it is a member. This is needed if no other server can
   * vouch for it, or if the address in its CONNECT request differs from the one in the
   * configuration.
   */
  async #askNewcomer(): Promise<void> {
    const othersCannotTell = this.#knowsNoServer() || this.#foundNoLeaderForLong();
    const newcomer = [...this.#waiting.values()].find(
      ({ sender }) => othersCannotTell || this.#isKnown(sender),
    );
    if (newcomer === undefined) return;
    const { address, id } = newcomer.sender;
    const named = this.#mayDial(address) ? await this.#provenAddress(newcomer.sender) : undefined;
    if (this.#waiting.get(id) !== newcomer) return;
    if (named === undefined) this.#refuse(newcomer, 'it did not prove that it is a member');
    else this.#admit(newcomer, named);
  }

  /**
   * Verifies that a connecting server is a member, and returns the address at which it can be
   * reached. Returns undefined if its membership cannot be verified.
   */
  async #provenAddress(sender: Introduction): Promise<string | undefined> {
    const { address, cluster, id } = sender;
    const { moved } = this.#deps;
    if (this.#isKnown(sender) && cluster !== undefined && cluster === moved.cluster) {
      return (await moved.hasMoved(sender, false, this.#addressOf(id))) ? address : undefined;
    }
    const members = await this.#request('members', address);
    return members && this.#addressIn(members, id);
  }

  /**
   * Looks up a connecting server's address in the member list that the server itself supplied.
   * Returns undefined if the list belongs to another cluster.
   */
  #addressIn(members: readonly Sender[], id: ServerId): string | undefined {
    const known = this.#addressOf(id);
    const named = members.find((member) => member.id === id)?.address;
    // Accept an empty list too, because a member that has only just been added does not know the
    // configuration yet.
    if (known !== undefined) return named === known || members.length === 0 ? known : undefined;
    const self = members.find((member) => member.id === this.#deps.self.id);
    const here = this.#addressOf(this.#deps.self.id);
    const namesThis = self !== undefined && (here === undefined || here === self.address);
    return namesThis ? named : undefined;
  }

  /** Returns the connections still to be vetted whose senders are not known to be members. */
  #unknown(): Newcomer[] {
    return [...this.#waiting.values()].filter(({ sender }) => !this.#isKnown(sender));
  }

  #knowsNoServer(): boolean {
    return this.#deps.join.length === 0 && this.#raftState?.configuration.servers.length === 0;
  }

  #foundNoLeaderForLong(): boolean {
    const { clock, limits } = this.#deps;
    return clock.now() - (this.#noLeaderSince ?? clock.now()) >= limits.noLeaderTimeoutMs;
  }

  #isKnown({ id }: Sender): boolean {
    return this.#addressOf(id) !== undefined;
  }

  /** Returns the addresses of all other known servers. */
  #others(): string[] {
    const { join, self } = this.#deps;
    const members = [...(this.#raftState?.configuration.servers ?? []), ...this.#former.servers];
    const others = members.filter(({ id }) => id !== self.id).map(({ address }) => address);
    return [...new Set([...others, ...join])].filter((address) => address !== self.address);
  }

  /**
   * Returns whether it is safe to dial an address supplied by an unverified server. Such a server
   * must not be able to make this one connect to other services on the local machine, so a local
   * address is allowed only if this server's own address is local too.
   */
  #mayDial(address: string): boolean {
    const { self } = this.#deps;
    return address !== self.address && (!isLocal(address) || isLocal(self.address));
  }

  /** Queries the server at `address`. Resolves to undefined if it does not respond in time. */
  #request<Q extends keyof PeerQueries>(
    request: Q,
    address: string,
  ): Promise<Awaited<ReturnType<PeerQueries[Q]>> | undefined> {
    const { clock, limits, queries } = this.#deps;
    type QueryResult = Awaited<ReturnType<PeerQueries[Q]>>;
    const ask = (signal: AbortSignal) => queries[request](address, signal) as Promise<QueryResult>;
    return queryWithTimeout(clock, limits.askTimeoutMs, ask);
  }
}
