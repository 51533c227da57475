import type { Clock, Timer } from '../../base/clock.ts';
import type { Index, Instant, ServerId } from '../../base/ids.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { EntryName } from '../../protocol/log.ts';

/** The dependencies of `DataAge`. */
export interface DataAgeDependencies {
  readonly clock: Clock;
  readonly consensus: Pick<Consensus, 'latest' | 'leaseHeld'>;
  readonly machine: {
    readonly appliedIndex: Index;
    readonly follows: boolean;
    readonly leadingTerm: number | undefined;
  };
  /** See `ClusterView.newestEntry`. */
  readonly newestEntry: () => Promise<EntryName>;
}

const INTERVAL_MS = 1000;
/** A leader that has not answered is asked again after this time. */
const PATIENCE_MS = 10_000;

/**
 * Knows how old the data of this server is, even if no client reads here. Once the majority is lost
 * it is too late to ask, and reads with `max-staleness` need the answer just then.
 *
 * Heartbeats cannot tell the age, because a follower does not know how long they were under way. So
 * a follower asks the leader, and counts from the moment before it asked.
 */
export class DataAge {
  readonly #deps: DataAgeDependencies;
  #currentAt = Number.NEGATIVE_INFINITY as Instant;
  /** The newest entry of the leader at some moment. It is not applied here yet. */
  #unapplied: { readonly at: Instant; readonly index: Index } | undefined;
  #question: { readonly at: Instant; readonly leader: ServerId } | undefined;
  #timer: Timer | undefined;

  constructor(deps: DataAgeDependencies) {
    this.#deps = deps;
  }

  /** Everything that was acknowledged before this instant is applied here. */
  get currentAt(): Instant {
    this.#catchUp();
    return this.#currentAt;
  }

  start(): void {
    this.#timer = this.#deps.clock.after(INTERVAL_MS, () => this.start());
    this.refresh();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Renews the knowledge now. Call it when the leader has changed. */
  refresh(): void {
    const { clock, consensus, machine } = this.#deps;
    const now = clock.now();
    const { leader } = consensus.latest;
    this.#catchUp();
    if (machine.leadingTerm !== undefined && consensus.leaseHeld()) this.#currentAt = now;
    else if (machine.follows && leader !== undefined && this.#unapplied === undefined) {
      this.#ask(leader.id, now);
    }
  }

  #ask(leader: ServerId, at: Instant): void {
    if (this.#question?.leader === leader && at < this.#question.at + PATIENCE_MS) return;
    const question = { at, leader };
    this.#question = question;
    const ended = (entry?: EntryName): void => {
      if (this.#question !== question) return;
      this.#question = undefined;
      if (entry !== undefined) this.#unapplied = { at, index: entry.index };
    };
    // Without an answer the data simply grows older.
    this.#deps.newestEntry().then(ended, () => ended());
  }

  /** Does not wait for the entry as a read does, because that would switch off follower batches. */
  #catchUp(): void {
    const unapplied = this.#unapplied;
    if (unapplied === undefined || this.#deps.machine.appliedIndex < unapplied.index) return;
    this.#unapplied = undefined;
    if (unapplied.at > this.#currentAt) this.#currentAt = unapplied.at;
  }
}
