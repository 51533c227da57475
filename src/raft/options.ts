import type { EntryName, ServerId, Term } from './types.ts';

/**
 * Shorter timeouts for fast failover. A leader that is configured with them uses them immediately
 * and announces this to its followers. A follower uses them only after such an announcement (see
 * timing.ts).
 */
export interface QuickTiming {
  /**
   * The election timeout on a healthy network. It can grow up to `RaftOptions.electionTimeoutMs`.
   */
  readonly electionTimeoutMs: number;
  /**
   * Replaces `RaftOptions.promiseMs`, the minimum time for which a server withholds its vote after
   * hearing from the leader. It must not exceed that value.
   */
  readonly promiseMs: number;
  readonly heartbeatMs: number;
  /** The interval while the cluster is idle. It must be well below `promiseMs`, to keep the lease. */
  readonly idleHeartbeatMs?: number;
}

export interface RaftOptions {
  readonly id: ServerId;
  /**
   * A witness votes and stores the log, but only leads until it can transfer leadership to a voter
   * that is not a witness (see transfer.ts).
   */
  readonly isWitness: boolean;
  /**
   * An entry known to have been committed before this restart. It is used only to detect a diverged
   * history (see contradiction.ts).
   */
  readonly committedBefore?: EntryName | undefined;
  /**
   * Set if this server has discarded its own log because it conflicted with a leader's. The value
   * is that leader's term. This server may have helped to commit entries that both logs contained,
   * so it must not help elect a candidate that lacks them. It therefore votes only for candidates
   * whose last entry is from this term or a later one, since any such log contains those entries.
   */
  readonly minLastTerm?: Term | undefined;
  /**
   * The upper bound for the random number of terms that a restarted server may skip (see
   * term-skip.ts). 0 disables skipping.
   */
  readonly maxTermSkip: number;
  /**
   * The minimum time without a message from the leader before an election starts. The actual delay
   * is randomized between one and two election timeouts. It is shorter only if the connection from
   * the leader breaks (see `suspectLeader` in election.ts).
   */
  readonly electionTimeoutMs: number;
  /**
   * The minimum time for which a server refuses to vote for other candidates after hearing from the
   * leader. The leader's lease relies on this guarantee, so this option also limits the length of
   * the lease. While the leader stays connected, the server withholds its vote for a full
   * election timeout.
   */
  readonly promiseMs: number;
  /**
   * The longest promise that this server reports to a leader, and the time for which it withholds
   * its vote after a restart. It must not depend on settings, which a restart can change.
   */
  readonly maxPromiseMs: number;
  /** How often an idle leader sends a message to each follower. */
  readonly heartbeatMs: number;
  /**
   * Shorter timeouts for fast failover. If omitted, `electionTimeoutMs`, `promiseMs` and
   * `heartbeatMs` always apply.
   */
  readonly quick?: QuickTiming | undefined;
  /**
   * The interval at which the leader sends batches of entries to a follower that is not needed for
   * a quorum. Batches are sent sooner if commits stall (see batching.ts). 0 disables batching.
   */
  readonly batchIntervalMs: number;
  /**
   * The interval at which a restarted server polls the voters to find out whether there is a leader
   * (see inquiry.ts). Infinity disables polling.
   */
  readonly inquiryMs: number;
  /**
   * The maximum clock drift between two servers over `promiseMs`. Every lease is shortened in this
   * proportion.
   */
  readonly leaderLeaseMarginMs: number;
  /** A snapshot is taken once this many entries have been applied since the last one. */
  readonly snapshotThreshold: number;
  /**
   * A snapshot is also taken once the entries since the last one total this many bytes, even if
   * there are fewer than `snapshotThreshold` of them.
   */
  readonly snapshotThresholdBytes: number;
  /**
   * The number of entries that stay in the log even though a snapshot covers them, so that a
   * follower that is only slightly behind does not need the snapshot.
   */
  readonly snapshotTrailing: number;
  /**
   * The maximum total size of the entries that are retained after a snapshot (see
   * `snapshotTrailing`).
   */
  readonly snapshotTrailingBytes: number;
  /**
   * After sending a snapshot to a follower, the leader postpones compacting the entries that the
   * follower still needs. This is the maximum number of log bytes that it retains for that purpose.
   */
  readonly catchUpBytes: number;
  /**
   * When the in-memory log exceeds this size, entries that are both durable and applied are
   * evicted, oldest first. They are read back from disk if a follower needs them.
   */
  readonly logMemoryBytes: number;
  /** The same for the entries that no follower still needs from this server. */
  readonly baseLogMemoryBytes: number;
  /** How long the leader waits for a response after it has finished sending a snapshot. */
  readonly snapshotTimeoutMs: number;
  /** The maximum payload of one AppendEntries. A larger entry is sent in a message of its own. */
  readonly maxMessageBytes: number;
  /** The maximum number of entries in one AppendEntries. */
  readonly maxMessageEntries: number;
  /** The maximum number of unacknowledged messages with entries per follower. */
  readonly maxInflightMessages: number;
  /** The maximum number of unacknowledged bytes per follower. */
  readonly maxInflightBytes: number;
  /**
   * The number of rounds within which a server must catch up to be promoted to voter (see `catchUp`
   * in membership.ts).
   */
  readonly maxCatchUpRounds: number;
  /** The time limit for one catch-up round. */
  readonly maxCatchUpRoundMs: number;
}

/**
 * Fills in defaults for missing options. Where C dqlite has an equivalent option, the default is
 * the same as there.
 */
export function raftOptions(given: Pick<RaftOptions, 'id'> & Partial<RaftOptions>): RaftOptions {
  const electionTimeoutMs = given.electionTimeoutMs ?? 3000;
  const promiseMs = given.promiseMs ?? electionTimeoutMs;
  return {
    isWitness: false,
    maxTermSkip: 0,
    electionTimeoutMs,
    promiseMs,
    maxPromiseMs: promiseMs,
    heartbeatMs: electionTimeoutMs / 10,
    batchIntervalMs: 0,
    inquiryMs: electionTimeoutMs / 20,
    leaderLeaseMarginMs: Math.max(1, (given.quick?.promiseMs ?? promiseMs) / 10),
    snapshotThreshold: 4096,
    snapshotThresholdBytes: 128 << 20,
    snapshotTrailing: 8192,
    snapshotTrailingBytes: 128 << 20,
    catchUpBytes: 4 * 1024 ** 3,
    logMemoryBytes: 64 << 20,
    baseLogMemoryBytes: 64 << 20,
    snapshotTimeoutMs: 30_000,
    maxMessageBytes: 1 << 20,
    maxMessageEntries: 4096,
    maxInflightMessages: 256,
    maxInflightBytes: 16 << 20,
    maxCatchUpRounds: 100,
    maxCatchUpRoundMs: 50_000,
    ...given,
  };
}
