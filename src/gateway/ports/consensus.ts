import type { ServerId } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Change, Transition } from '../../raft/events.ts';

/**
 * The sessions' interface to Raft, which runs on another thread. Only the methods that return a
 * promise wait for that thread.
 */
export interface Consensus {
  /**
   * The most recent status that Raft has reported: this server's state, the leader and the members.
   */
  readonly latest: Transition;
  /**
   * Returns true if this server is the leader and holds the lease. No other server can then be
   * leader, so local reads are linearizable (Raft dissertation, section 6.4.1).
   */
  holdsLeaderLease(): boolean;
  /**
   * Resolves once a quorum has confirmed that this server was still the leader at some point after
   * this call, and everything committed by then has been applied locally. Rejects with `notLeader`
   * or `leadershipLost`.
   */
  confirmLeadership(): Promise<void>;
  /** Resolves once this server has applied `entry`, which the leader has reported as committed. */
  untilApplied(entry: EntryName): Promise<void>;
  /**
   * Changes the cluster membership. Resolves once the change is committed, or rejects with the
   * reason why it cannot be made.
   */
  change(change: Change): Promise<void>;
  /** Transfers leadership, and resolves once another server is the leader. */
  transfer(to: ServerId | undefined): Promise<void>;
}
