import { pause } from '../../../packages/client/src/deadline.ts';
import type { Dial } from '../../../packages/client/src/socket.ts';
import { leaderKnownBy } from '../../admin/cluster.ts';
import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { anySignal } from '../../base/signals.ts';
import type { Leader } from '../../gateway/ports/cluster-view.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';

/** The dependencies of `LeaderInquiry`. */
export interface LeaderInquiryDependencies {
  readonly self: ServerId;
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly clock: Clock;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
}

/** The longest search for a leader. A planned change of leader takes some tens of milliseconds. */
const LONGEST_SEARCH_MS = 1000;
/** The pause between two rounds of questions. */
const PAUSE_MS = 20;
/** How long the result of a search is used for further clients. */
const KEPT_MS = 250;

/**
 * Finds the leader by asking the voters. Spares and removed servers need this, because the leader sends them no messages. So
 * does a leader that was demoted, to tell its clients which server leads now.
 */
export class LeaderInquiry {
  readonly #deps: LeaderInquiryDependencies;
  #search: Promise<Leader | undefined> | undefined;
  /** Until when the result of the last search is used. Infinity while a search is under way. */
  #keptUntil = 0;

  constructor(deps: LeaderInquiryDependencies) {
    this.#deps = deps;
  }

  /** Resolves to the leader, or to undefined when no voter names one. Calls at the same time share one search. */
  findLeader(): Promise<Leader | undefined> {
    const { clock } = this.#deps;
    if (this.#search !== undefined && clock.now() < this.#keptUntil) return this.#search;
    this.#keptUntil = Number.POSITIVE_INFINITY;
    this.#search = this.#ask().finally(() => {
      this.#keptUntil = clock.now() + KEPT_MS;
    });
    return this.#search;
  }

  async #ask(): Promise<Leader | undefined> {
    const { consensus, dial, self, signal } = this.#deps;
    const { servers } = consensus.latest.configuration;
    const voters = servers.filter(({ id, role }) => role === 'voter' && id !== self);
    const found = new AbortController();
    const ended = anySignal([signal, found.signal, AbortSignal.timeout(LONGEST_SEARCH_MS)]);
    while (voters.length > 0 && !ended.aborted) {
      const answers = voters.map(({ address }) => anotherLeader(address, self, ended, dial));
      const leader = await Promise.any(answers).catch(() => undefined);
      if (leader !== undefined) {
        found.abort();
        return leader;
      }
      await pause(PAUSE_MS, ended).catch(() => {});
    }
    return undefined;
  }
}

/**
 * The leader that the server at `address` names. Rejects when it names this server: it has not heard yet that this server
 * does not lead any more.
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
