import type { Readable } from 'node:stream';
import { isLocal } from '../../base/address.ts';
import type { Clock } from '../../base/clock.ts';
import type { Instant, ServerId } from '../../base/ids.ts';
import type { Sender, Transition } from '../../raft/events.ts';
import type { Configuration } from '../../raft/types.ts';
import { type Introduction, mayBeAt } from './introduction.ts';
import type { MovedMembers } from './moved-members.ts';
import type { PeerLimits } from './peer-limits.ts';
import { inTime, type PeerQuestions } from './peer-questions.ts';

/** A new connection that claims to come from another server. Nothing after CONNECT has been read as a message. */
export interface Newcomer {
  readonly stream: Readable;
  /** The id and address in CONNECT. */
  readonly sender: Introduction;
  /** Bytes that have arrived after CONNECT. */
  readonly leftover: Buffer;
}

/** The dependencies of `PeerAdmission`. */
export interface AdmissionDependencies {
  readonly self: Sender;
  /** Addresses of servers that this server was told to join. */
  readonly join: readonly string[];
  readonly limits: Pick<PeerLimits, 'strangers' | 'askIntervalMs' | 'askTimeoutMs' | 'patienceMs'>;
  readonly clock: Clock;
  readonly questions: PeerQuestions;
  readonly moved: Pick<MovedMembers, 'cluster' | 'hasMoved'>;
  /** Called when the newcomer is a member. `address` is where it answers. */
  readonly admit: (newcomer: Newcomer, address: string) => void;
  /** Called after the connection of a newcomer that is not a member was closed. */
  readonly refused: (sender: Sender, why: string) => void;
}

const never = Number.NEGATIVE_INFINITY as Instant;

/**
 * Accepts messages from members only. Each new connection from a server is checked before its messages are read:
 *
 * 1. If this server's configuration names the newcomer, it is admitted at once.
 * 2. If this server leads, it knows all members: other newcomers are refused.
 * 3. Otherwise this server may lack newer entries of the log. It asks the members that it knows for their members, and then
 *    asks the leader that they name. The answer of the leader decides.
 * 4. If the newcomer says that it is a member which has moved to another address, its answers at both addresses decide.
 * 5. If no known member names a leader for `patienceMs`, all members may have been replaced while this server was away. Then
 *    this server asks the newcomer itself for its members. A server that waits to be added does so at once.
 */
export class PeerAdmission {
  readonly #deps: AdmissionDependencies;
  /** Undefined until the log is loaded. */
  #place: Transition | undefined;
  /**
   * The configuration before the present one. A leader that removes itself is only in this one, and still sends messages.
   */
  #former: Configuration = { servers: [] };
  /** The addresses of members that other servers have named in this round of questions. */
  #named = new Map<ServerId, string>();
  /** Newcomers without a decision, the oldest first. */
  readonly #waiting = new Map<ServerId, Newcomer>();
  #asking = false;
  #askedAt = never;
  /** Since when no known member names a leader. */
  #noLeaderSince: Instant | undefined;

  constructor(deps: AdmissionDependencies) {
    this.#deps = deps;
  }

  /** Decides about a newcomer, at once or after questions to other servers. Calls `admit` or `refused`. */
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
    if (oldest !== undefined && this.#waiting.size >= this.#deps.limits.strangers) {
      this.#refuse(oldest, 'too many unknown servers wait');
    }
    this.#waiting.set(id, newcomer);
    void this.#ask();
  }

  /** Call this when the members or the leader have changed. */
  placeChanged(place: Transition): void {
    const before = this.#place?.configuration;
    this.#place = place;
    if (before !== undefined && before !== place.configuration) this.#former = before;
    if (place.state === 'leader') this.#named.clear();
    for (const newcomer of [...this.#waiting.values()]) this.#decide(newcomer);
    void this.#ask();
  }

  close(): void {
    for (const { stream } of this.#waiting.values()) stream.destroy();
    this.#waiting.clear();
  }

  /** Decides without asking other servers. Returns false when this is not possible. */
  #decide(newcomer: Newcomer): boolean {
    if (this.#place === undefined) return false;
    const { id, address } = newcomer.sender;
    const known = this.#addressOf(id);
    if (known === address) {
      this.#admit(newcomer, known);
      return true;
    }
    if (known !== undefined || this.#place.state !== 'leader') return false;
    this.#refuse(newcomer, 'it is not a member');
    return true;
  }

  /** The address of a member in the cluster's configuration. Undefined when this server does not know the member. */
  #addressOf(id: ServerId): string | undefined {
    const servers = [...(this.#place?.configuration.servers ?? []), ...this.#former.servers];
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

  /** Asks other servers in rounds, until no newcomer waits. */
  async #ask(): Promise<void> {
    if (this.#asking || this.#place === undefined) return;
    this.#asking = true;
    this.#noLeaderSince = undefined;
    while (this.#waiting.size > 0) {
      await this.#untilNextRound();
      await Promise.all([this.#askMembers(), this.#askNewcomer()]);
    }
    this.#asking = false;
  }

  /** Limits how often this server asks, however many unknown servers connect. */
  async #untilNextRound(): Promise<void> {
    const { clock, limits } = this.#deps;
    const waitMs = this.#askedAt + limits.askIntervalMs - clock.now();
    if (waitMs > 0) await new Promise<void>((resolve) => void clock.after(waitMs, resolve));
    this.#askedAt = clock.now();
  }

  /**
   * Asks the known members for their members, and then the leader that they name. Refuses newcomers unknown to the leader.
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
    const members = leader && (await this.#question('members', leader.address));
    if (members === undefined) return;
    this.#learn(members);
    for (const newcomer of unknown) {
      if (this.#waiting.get(newcomer.sender.id) !== newcomer) continue;
      this.#refuse(newcomer, 'the leader does not name it as a member');
    }
  }

  /** Asks one member for its members, and for the leader if newcomers are still unknown. Resolves to the leader. */
  async #askMember(address: string): Promise<Sender | undefined> {
    const members = await this.#question('members', address);
    if (members === undefined) return undefined;
    this.#learn(members);
    return this.#unknown().length > 0 ? this.#question('leader', address) : undefined;
  }

  /** Remembers the members that another server names, and decides about newcomers with them. */
  #learn(members: readonly Sender[]): void {
    // A list without this server comes from another cluster, or this server was removed.
    if (!members.some(({ id }) => id === this.#deps.self.id)) return;
    for (const { id, address } of members) this.#named.set(id, address);
    for (const newcomer of [...this.#waiting.values()]) this.#decide(newcomer);
  }

  /**
   * Lets one newcomer prove that it is a member. This is for newcomers that no other server can judge, and for members whose
   * address in CONNECT differs from their address in the configuration.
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

  /** Where the newcomer answers. Undefined when it does not prove that it is a member. */
  async #provenAddress(sender: Introduction): Promise<string | undefined> {
    const { address, cluster, id } = sender;
    const { moved } = this.#deps;
    if (this.#isKnown(sender) && cluster !== undefined && cluster === moved.cluster) {
      return (await moved.hasMoved(sender)) ? address : undefined;
    }
    const members = await this.#question('members', address);
    return members && this.#addressIn(members, id);
  }

  /**
   * The newcomer's address in the configuration. `members` is the newcomer's own list of members. Undefined when the list
   * belongs to another cluster.
   */
  #addressIn(members: readonly Sender[], id: ServerId): string | undefined {
    const known = this.#addressOf(id);
    const named = members.find((member) => member.id === id)?.address;
    // The list of a member that has just been added is empty.
    if (known !== undefined) return named === known || members.length === 0 ? known : undefined;
    const self = members.find((member) => member.id === this.#deps.self.id);
    const here = this.#addressOf(this.#deps.self.id);
    const namesThis = self !== undefined && (here === undefined || here === self.address);
    return namesThis ? named : undefined;
  }

  /** Waiting newcomers that are not among the known members. */
  #unknown(): Newcomer[] {
    return [...this.#waiting.values()].filter(({ sender }) => !this.#isKnown(sender));
  }

  #knowsNoServer(): boolean {
    return this.#deps.join.length === 0 && this.#place?.configuration.servers.length === 0;
  }

  #foundNoLeaderForLong(): boolean {
    const { clock, limits } = this.#deps;
    return clock.now() - (this.#noLeaderSince ?? clock.now()) >= limits.patienceMs;
  }

  #isKnown({ id }: Sender): boolean {
    return this.#addressOf(id) !== undefined;
  }

  /** The addresses of all other servers that this server knows. */
  #others(): string[] {
    const { join, self } = this.#deps;
    const members = [...(this.#place?.configuration.servers ?? []), ...this.#former.servers];
    const others = members.filter(({ id }) => id !== self.id).map(({ address }) => address);
    return [...new Set([...others, ...join])].filter((address) => address !== self.address);
  }

  /**
   * Whether this server may connect to an address that a newcomer has sent. A newcomer must not make it connect to services
   * of its own machine. Only servers with local addresses have members with local addresses.
   */
  #mayDial(address: string): boolean {
    const { self } = this.#deps;
    return address !== self.address && (!isLocal(address) || isLocal(self.address));
  }

  /** Asks the server at `address`. Resolves to undefined when it does not answer in time. */
  #question<Q extends keyof PeerQuestions>(
    question: Q,
    address: string,
  ): Promise<Awaited<ReturnType<PeerQuestions[Q]>> | undefined> {
    const { clock, limits, questions } = this.#deps;
    type Answer = Awaited<ReturnType<PeerQuestions[Q]>>;
    const ask = (signal: AbortSignal) => questions[question](address, signal) as Promise<Answer>;
    return inTime(clock, limits.askTimeoutMs, ask);
  }
}
