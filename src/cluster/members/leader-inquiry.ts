import { type Dial, pause } from '../../../packages/client/src/internal.ts';
import { leaderKnownBy } from '../../admin/cluster.ts';
import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { anySignal } from '../../base/signals.ts';
import type { Leader } from '../../gateway/ports/cluster-view.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';

export interface LeaderInquiryDependencies {
  readonly self: ServerId;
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
 */
export class LeaderInquiry {
  readonly #deps: LeaderInquiryDependencies;
  #search: Promise<Leader | undefined> | undefined;
  /** When the cached search result expires. Infinity while a search is in progress. */
  #keptUntil = 0;

  constructor(deps: LeaderInquiryDependencies) {
    this.#deps = deps;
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
    const { consensus, dial, self, signal } = this.#deps;
    const { servers } = consensus.latest.configuration;
    const voters = servers.filter(({ id, role }) => role === 'voter' && id !== self);
    const found = new AbortController();
    const ended = anySignal([signal, found.signal, AbortSignal.timeout(searchTimeoutMs)]);
    while (voters.length > 0 && !ended.aborted) {
      const responses = voters.map(({ address }) => anotherLeader(address, self, ended, dial));
      const leader = await Promise.any(responses).catch(() => undefined);
      if (leader !== undefined) {
        found.abort();
        return leader;
      }
      await pause(pauseMs, ended).catch(() => {});
    }
    return undefined;
  }
}

/**
 * Returns the leader according to the server at `address`. Rejects if the response names this
 * server, since that means the other server has not yet learned that this one stepped down.
 */
async function anotherLeader(
  address: string,
  self: ServerId,
  signal: AbortSignal,
  dial: Dial,
): Promise<Leader> {
  const named = await leaderKnownBy(address, signal, dial);
  if (named === undefined || named.id === self) throw new Error(`${address} knows no other leader`);
  return { id: named.id as ServerId, address: named.address };
}
