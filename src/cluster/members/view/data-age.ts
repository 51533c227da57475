import type { Clock, Timer } from '../../../base/clock.ts';
import type { Index, Instant, ServerId } from '../../../base/ids.ts';
import { nowWithSuspensions } from '../../../base/suspensions.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { EntryName } from '../../../protocol/log.ts';

export interface DataAgeDependencies {
  readonly clock: Clock;
  readonly consensus: Pick<Consensus, 'confirmLeadership' | 'latest' | 'holdsLeaderLease'>;
  readonly machine: {
    readonly appliedIndex: Index;
    readonly follows: boolean;
    readonly leadingTerm: number | undefined;
  };
  /** Asks the leader for its latest log entry (see `ClusterView.newestEntry`). */
  readonly newestEntry: () => Promise<EntryName>;
}

const intervalMs = 1000;
/** A request that the leader has not responded to is retried after this long. */
const retryAfterMs = 10_000;

/**
 * Tracks how stale this server's data is, even while no client is reading. Reads with
 * `max-staleness` need this information most after quorum is lost, and by then it is too late to
 * ask the leader.
 *
 * Heartbeats cannot establish the age, because a follower does not know how long they were in
 * flight. Instead, the follower polls the leader and measures from just before it sent the request.
 */
export class DataAge {
  readonly #deps: DataAgeDependencies;
  #currentAt = Number.NEGATIVE_INFINITY as Instant;
  /**
   * The leader's latest index as of time `at`, kept until this server has applied the entry at that
   * index.
   */
  #unapplied: { readonly at: Instant; readonly index: Index } | undefined;
  #request: { readonly at: Instant; readonly leader: ServerId } | undefined;
  #timer: Timer | undefined;

  constructor(deps: DataAgeDependencies) {
    this.#deps = deps;
  }

  /** Every write acknowledged before this time (see `nowWithSuspensions`) has been applied. */
  get currentAt(): Instant {
    this.#catchUp();
    return this.#currentAt;
  }

  start(): void {
    this.#timer = this.#deps.clock.after(intervalMs, () => this.start());
    this.refresh();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Refreshes the estimate immediately. Must be called when the leader changes. */
  refresh(): void {
    const { clock, consensus, machine } = this.#deps;
    const now = nowWithSuspensions(clock);
    const { leader } = consensus.latest;
    this.#catchUp();
    if (machine.leadingTerm !== undefined) this.#confirm(now);
    else if (machine.follows && leader !== undefined && this.#unapplied === undefined) {
      this.#ask(leader.id, now);
    }
  }

  /** A leader has no lease while its quorum depends on C servers. */
  #confirm(at: Instant): void {
    const { consensus } = this.#deps;
    const confirmed = (): void => {
      if (at > this.#currentAt) this.#currentAt = at;
    };
    if (consensus.holdsLeaderLease()) confirmed();
    else consensus.confirmLeadership().then(confirmed, () => {});
  }

  #ask(leader: ServerId, at: Instant): void {
    if (this.#request?.leader === leader && at < this.#request.at + retryAfterMs) return;
    const request = { at, leader };
    this.#request = request;
    const ended = (entry?: EntryName): void => {
      if (this.#request !== request) return;
      this.#request = undefined;
      if (entry !== undefined) this.#unapplied = { at, index: entry.index };
    };
    // Ignore a failed request. The reported age of the data keeps growing until a later one
    // succeeds.
    this.#deps.newestEntry().then(ended, () => ended());
  }

  /**
   * Advances `currentAt` if the entry that the leader last reported has been applied by now. Unlike
   * a read, this does not wait for the entry, because waiting would force this follower to apply
   * entries immediately instead of in batches.
   */
  #catchUp(): void {
    const unapplied = this.#unapplied;
    if (unapplied === undefined || this.#deps.machine.appliedIndex < unapplied.index) return;
    this.#unapplied = undefined;
    if (unapplied.at > this.#currentAt) this.#currentAt = unapplied.at;
  }
}
