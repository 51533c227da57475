import type { Index } from '../../base/ids.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { Freshness } from '../ports/freshness.ts';
import type { FollowerReads } from './follower-reads.ts';
import type { ReadProof } from './leader-proof.ts';

export interface FollowerProofDependencies {
  readonly reads: FollowerReads;
  readonly machine: Pick<SqlStateMachine, 'appliedIndex'>;
  readonly replica: Pick<Replica, 'changedIndex'>;
  /** Returns the client's current freshness requirement. */
  readonly accepted: () => Freshness;
}

/** Decides when a session on a follower may respond to a read. */
export class FollowerProof implements ReadProof {
  readonly #deps: FollowerProofDependencies;
  /**
   * `#shownVersion` is the database version most recently passed to `mayShow`. `#shownIndex` is an
   * upper bound on the index of the log entry that produced that version.
   */
  #shownVersion = -1;
  #shownIndex = 0 as Index;

  constructor(deps: FollowerProofDependencies) {
    this.#deps = deps;
  }

  held(): boolean {
    const { accepted, machine, reads } = this.#deps;
    const { atLeast, maxStalenessMs } = accepted();
    if (maxStalenessMs === 0 || machine.appliedIndex < atLeast) return false;
    return reads.isNewerThan(maxStalenessMs);
  }

  wait(waiter: Waiter): Wait {
    return this.#deps.reads.wait(waiter);
  }

  /**
   * Returns whether a response may reveal `version`. This follower may have applied an entry that
   * the leader has not applied yet, in which case a later read on the leader could return older
   * data. That is acceptable only if the client has opted in to stale reads.
   */
  mayShow(version: number): boolean {
    const { accepted, reads, replica } = this.#deps;
    if (accepted().maxStalenessMs > 0) return true;
    if (version !== this.#shownVersion) {
      this.#shownVersion = version;
      this.#shownIndex = replica.changedIndex;
    }
    return this.#shownIndex <= reads.leaderIndex;
  }
}
