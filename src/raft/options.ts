import type { EntryName, ServerId, Term } from './types.ts';

/**
 * Shorter times for quick failover. A leader that has them uses them at once and announces it. A
 * follower uses them only toward such a leader (timing.ts). All servers must have the same values.
 */
export interface QuickTiming {
  /** The election timeout on a healthy network. It grows up to `RaftOptions.electionTimeoutMs`. */
  readonly electionTimeoutMs: number;
  /** Replaces `RaftOptions.promiseMs`, and must not be longer. */
  readonly promiseMs: number;
  readonly heartbeatMs: number;
}

/** The settings of Raft. */
export interface RaftOptions {
  readonly id: ServerId;
  /** This server votes and keeps the log, but leads only until it can hand over to a voter that is no witness (transfer.ts). */
  readonly isWitness: boolean;
  /** An entry that was committed before this start. It only serves to notice a contradiction (contradiction.ts). */
  readonly committedBefore?: EntryName | undefined;
  /**
   * This server has given up its log for that of the leader of this term. It may have helped to commit the entries that both logs share, and
   * every log that has an entry of this term or a later one has them. So it helps no other log to win an election.
   */
  readonly leastLastTerm?: Term | undefined;
  /**
   * The election timeout: an election starts at the earliest when the leader has been silent for this time. The exact
   * time is random, between one and two election timeouts. Only when the connection from the leader has broken, it is
   * shorter (`suspectLeader` in election.ts).
   */
  readonly electionTimeoutMs: number;
  /**
   * For at least this time after it has heard the leader, a server votes for no other server. The lease of the leader relies on this promise,
   * so the lease is as long. As long as the connection from the leader exists, the promise takes a whole election timeout.
   */
  readonly promiseMs: number;
  /** How often an idle leader sends a message to each follower. */
  readonly heartbeatMs: number;
  /** Without it, the three times above always apply. */
  readonly quick?: QuickTiming | undefined;
  /** A follower that commits do not wait for gets entries this often, unless commits stall (batching.ts). 0: all followers get each entry at once. */
  readonly batchIntervalMs: number;
  /** How often a server that has started asks whether another one leads (inquiry.ts). Infinity: never. */
  readonly inquiryMs: number;
  /** How much the clocks of two servers can differ after `promiseMs`. Each lease is shorter by this time. */
  readonly leaseMarginMs: number;
  /** Take a snapshot when this number of entries has been applied since the last one. */
  readonly snapshotThreshold: number;
  /** Take a snapshot earlier when the entries since the last one have this size. */
  readonly snapshotThresholdBytes: number;
  /** How many entries before a snapshot stay in memory. They are for followers that are only a little behind. */
  readonly snapshotTrailing: number;
  /** The most data that these entries may have. */
  readonly snapshotTrailingBytes: number;
  /** Beyond that, the leader keeps at most this much of the log for a follower that catches up after a snapshot. */
  readonly catchUpBytes: number;
  /**
   * Entries that are on the disk and applied leave the memory, the oldest first, when the log in memory has more data than this. A
   * follower that needs one gets it from the disk.
   */
  readonly logMemoryBytes: number;
  /** How long the leader waits for an answer to a snapshot, after it has sent the whole snapshot. */
  readonly snapshotTimeoutMs: number;
  /** The most data in one AppendEntries. A larger entry gets its own message. */
  readonly maxMessageBytes: number;
  /** The most entries in one AppendEntries. */
  readonly maxMessageEntries: number;
  /** How many messages with entries the leader sends to a follower before it has to wait for an answer. */
  readonly maxInflightMessages: number;
  /** How much data it sends before it has to wait. */
  readonly maxInflightBytes: number;
  /** A server that is to become a voter has to catch up within this number of rounds (`catchUp` in membership.ts). */
  readonly maxCatchUpRounds: number;
  /** How long one of these rounds may take. */
  readonly maxCatchUpRoundMs: number;
}

/**
 * Adds the default values for options that are not given. C servers have the same defaults, as far as they have these
 * options.
 */
export function raftOptions(given: Pick<RaftOptions, 'id'> & Partial<RaftOptions>): RaftOptions {
  const electionTimeoutMs = given.electionTimeoutMs ?? 3000;
  const promiseMs = given.promiseMs ?? electionTimeoutMs;
  return {
    isWitness: false,
    electionTimeoutMs,
    promiseMs,
    heartbeatMs: electionTimeoutMs / 10,
    batchIntervalMs: 0,
    inquiryMs: electionTimeoutMs / 20,
    leaseMarginMs: Math.max(1, (given.quick?.promiseMs ?? promiseMs) / 10),
    snapshotThreshold: 4096,
    snapshotThresholdBytes: 128 << 20,
    snapshotTrailing: 8192,
    snapshotTrailingBytes: 128 << 20,
    catchUpBytes: 4 * 1024 ** 3,
    logMemoryBytes: 64 << 20,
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
