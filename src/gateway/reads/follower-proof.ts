import type { Index } from '../../base/ids.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { Freshness } from '../ports/freshness.ts';
import type { FollowerReads } from './follower-reads.ts';
import type { ReadProof } from './read-proof.ts';

/** The dependencies of `FollowerProof`. */
export interface FollowerProofDependencies {
  readonly reads: FollowerReads;
  readonly machine: Pick<SqlStateMachine, 'appliedIndex'>;
  readonly replica: Pick<Replica, 'changedIndex'>;
  /** What the client accepts now. */
  readonly accepted: () => Freshness;
}

/** Tells one session on a server that follows when it may answer a read. */
export class FollowerProof implements ReadProof {
  readonly #deps: FollowerProofDependencies;
  /** The version that the answer shows, and an entry that is not older than it. */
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
   * The read may have seen an entry that the leader has not applied yet. If its answer left now, the next read could ask the leader
   * and see older data. Who accepts old data accepts that, too.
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
