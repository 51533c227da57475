import type { Clock } from '../../../base/clock.ts';
import type { ServerId } from '../../../base/ids.ts';
import { anySignal } from '../../../base/signals.ts';
import type { Leader } from '../../../gateway/ports/cluster-view.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import { pause } from '../../../wire/deadline.ts';
import { leaderKnownBy, type Member, membersKnownBy } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';

export interface LeaderInquiryDependencies {
  readonly self: ServerId;
  /** This server's address. */
  readonly address: string;
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly clock: Clock;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
}

/** The time limit for finding a leader. A planned leadership change takes tens of milliseconds. */
const searchTimeoutMs = 1000;
/** The delay between rounds of queries. */
const pauseMs = 20;
/** How long the result of a search is cached for other clients. */
const keptMs = 250;

/**
 * Finds the leader by querying the voters. Spares and removed servers need this because the leader
 * sends them no messages. A demoted leader also uses it to redirect its clients to the new leader.
 *
 * A server that the members have not accepted finds no leader. It may be a clone, whose clients must
 * not end up at the original.
 */
export class LeaderInquiry {
  readonly #deps: LeaderInquiryDependencies;
  #search: Promise<Leader | undefined> | undefined;
  /** When the cached search result expires. Infinity while a search is in progress. */
  #keptUntil = 0;
  /** Whether this process has been a working member of the cluster. */
  #wasAccepted = false;

  constructor(deps: LeaderInquiryDependencies) {
    this.#deps = deps;
  }

  /** Call this whenever the leader changes. */
  raftStateChanged(): void {
    this.#wasAccepted ||= this.#deps.consensus.latest.leader !== undefined;
  }

  /**
   * Resolves to the leader, or to undefined if no voter knows one. Concurrent calls share one
   * search.
   */
  findLeader(): Promise<Leader | undefined> {
    const { clock } = this.#deps;
    if (this.#search !== undefined && clock.now() < this.#keptUntil) return this.#search;
    this.#keptUntil = Number.POSITIVE_INFINITY;
    this.#search = this.#ask().finally(() => {
      this.#keptUntil = clock.now() + keptMs;
    });
    return this.#search;
  }

  async #ask(): Promise<Leader | undefined> {
    const { consensus, self, signal } = this.#deps;
    const { servers } = consensus.latest.configuration;
    const voters = servers.filter(({ id, role }) => role === 'voter' && id !== self);
    const found = new AbortController();
    const ended = anySignal([signal, found.signal, AbortSignal.timeout(searchTimeoutMs)]);
    while (voters.length > 0 && !ended.aborted) {
      const responses = voters.map(({ address }) => this.#leaderKnownBy(address, ended));
      const leader = await Promise.any(responses).catch(() => undefined);
      if (leader !== undefined) {
        found.abort();
        return leader;
      }
      await pause(pauseMs, ended).catch(() => {});
    }
    return undefined;
  }

  /**
   * Returns the leader according to a voter. Rejects if the response names this server, since that
   * means the voter has not yet learned that this one stepped down.
   */
  async #leaderKnownBy(voter: string, signal: AbortSignal): Promise<Leader> {
    const { dial, self } = this.#deps;
    const named = await leaderKnownBy(voter, signal, dial);
    if (named === undefined || named.id === self) throw new Error(`${voter} knows no other leader`);
    if (!this.#isAcceptedBy(await membersKnownBy(voter, signal, dial))) {
      // The refusal is likely to last, so ask less often than during an election.
      await pause(keptMs, signal);
      throw new Error(`${voter} has not accepted this server`);
    }
    this.#wasAccepted = true;
    return { id: named.id as ServerId, address: named.address };
  }

  /** Being listed is enough only for a spare. The leader contacts every other member itself. */
  #isAcceptedBy(members: readonly Member[]): boolean {
    const { address, self } = this.#deps;
    const own = members.find(({ id }) => id === self);
    if (own !== undefined && own.address !== address) return false;
    return this.#wasAccepted || own?.role === 'spare';
  }
}
