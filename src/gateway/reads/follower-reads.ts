import type { Clock } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Index, Instant } from '../../base/ids.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { ClusterView } from '../ports/cluster-view.ts';
import type { Consensus } from '../ports/consensus.ts';
import { SharedQuestion } from './shared-question.ts';

/** The dependencies of `FollowerReads`. */
export interface FollowerReadsDependencies {
  readonly clock: Clock;
  readonly consensus: Pick<Consensus, 'untilApplied'>;
  readonly cluster: Pick<ClusterView, 'currentAt' | 'newestEntry'>;
  /** How long a question may take, with the time until its answer is applied here. */
  readonly limitMs: number;
}

/** A read that accepts old data asks for newer data in the background when the last question is older than this. */
const REFRESH_MS = 1000;

const nobody: Waiter = { resume: () => {}, fail: () => {} };

/**
 * Lets a server that follows answer reads. It asks the leader which entry is the newest, once for all reads that wait, and applies
 * that entry first (Raft dissertation, section 6.4).
 */
export class FollowerReads {
  readonly #deps: FollowerReadsDependencies;
  readonly #question = new SharedQuestion("the leader's newest entry", () => this.#ask());
  #leaderIndex = 0 as Index;
  #currentAt = Number.NEGATIVE_INFINITY as Instant;

  constructor(deps: FollowerReadsDependencies) {
    this.#deps = deps;
  }

  /** The leader has applied this entry, so its clients see it, too. */
  get leaderIndex(): Index {
    return this.#leaderIndex;
  }

  /** Resumes the waiter when everything that was acknowledged before this call is applied here. */
  wait(waiter: Waiter): Wait {
    return this.#question.wait(waiter);
  }

  /**
   * Everything that was acknowledged more than `ageMs` ago is applied here. The age is counted from the moment before the question
   * left, on the clock of this server alone: no other clock and no delay of the network can make the data older.
   */
  isNewerThan(ageMs: number): boolean {
    const { clock, cluster } = this.#deps;
    const age = clock.now() - Math.max(this.#currentAt, cluster.currentAt?.() ?? this.#currentAt);
    const isNewer = age <= ageMs;
    if (isNewer && age > Math.min(ageMs / 2, REFRESH_MS) && !this.#question.underWay) {
      this.#question.wait(nobody);
    }
    return isNewer;
  }

  async #ask(): Promise<void> {
    const { clock, cluster, consensus, limitMs } = this.#deps;
    const askedAt = clock.now();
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
