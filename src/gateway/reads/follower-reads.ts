import type { Clock } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Index, Instant } from '../../base/ids.ts';
import { nowWithSuspensions } from '../../base/suspensions.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { ClusterView } from '../ports/cluster-view.ts';
import type { Consensus } from '../ports/consensus.ts';
import { SharedRequest } from './shared-request.ts';

export interface FollowerReadsDependencies {
  readonly clock: Clock;
  readonly consensus: Pick<Consensus, 'untilApplied'>;
  readonly cluster: Pick<ClusterView, 'currentAt' | 'newestEntry'>;
  /**
   * The total time allowed for asking the leader for its newest log entry and then applying the log
   * up to that entry.
   */
  readonly limitMs: number;
}

/**
 * A read that tolerates stale data triggers a background refresh if this much time has passed since
 * the leader was last queried.
 */
const refreshMs = 1000;

const nobody: Waiter = { resume: () => {}, fail: () => {} };

/**
 * Implements follower reads (Raft dissertation, section 6.4). The follower asks the leader for its
 * newest entry, and serves the waiting reads once it has applied that entry. All waiting reads
 * share one request to the leader.
 */
export class FollowerReads {
  readonly #deps: FollowerReadsDependencies;
  readonly #request = new SharedRequest("the leader's newest entry", () => this.#ask());
  #leaderIndex = 0 as Index;
  #currentAt = Number.NEGATIVE_INFINITY as Instant;

  constructor(deps: FollowerReadsDependencies) {
    this.#deps = deps;
  }

  /**
   * A log index that the leader is known to have applied. Everything up to it is therefore visible
   * to the leader's clients too.
   */
  get leaderIndex(): Index {
    return this.#leaderIndex;
  }

  /** Resumes the waiter once every write acknowledged before this call has been applied locally. */
  wait(waiter: Waiter): Wait {
    return this.#request.wait(waiter);
  }

  /**
   * Returns true if every write acknowledged more than `ageMs` ago has been applied locally. The
   * age of the local data is measured on this server's clock alone, from just before it asked the
   * leader for its newest entry. Neither clock skew nor network delay can therefore make the data
   * staler than `ageMs`.
   */
  isNewerThan(ageMs: number): boolean {
    const { clock, cluster } = this.#deps;
    const age =
      nowWithSuspensions(clock) -
      Math.max(this.#currentAt, cluster.currentAt?.() ?? this.#currentAt);
    const isNewer = age <= ageMs;
    if (isNewer && age > Math.min(ageMs / 2, refreshMs) && !this.#request.inFlight) {
      this.#request.wait(nobody);
    }
    return isNewer;
  }

  async #ask(): Promise<void> {
    const { clock, cluster, consensus, limitMs } = this.#deps;
    const askedAt = nowWithSuspensions(clock);
    await new Promise<void>((resolve, reject) => {
      const timer = clock.after(limitMs, () => reject(DqliteError.of('notLeader')));
      cluster
        .newestEntry()
        .then((entry) => {
          if (entry.index > this.#leaderIndex) this.#leaderIndex = entry.index;
          return consensus.untilApplied(entry);
        })
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
    this.#currentAt = askedAt;
  }
}
