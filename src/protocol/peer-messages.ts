import type { Index, ServerId, Term } from '../base/ids.ts';
import type { Entry } from './log.ts';
import type { InstallSnapshotHeader, SnapshotMessage } from './snapshot-messages.ts';

/** A message between servers. These are the RPCs of the Raft paper, with a few extensions. */
export type WirePeerMessage =
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | InstallSnapshotHeader
  | TimeoutNow
  | SnapshotMessage
  | MemoryMessage;

/** The sender's `Memory`, as JSON. Only a server that has sent its own in CONNECT understands it. */
export interface MemoryMessage {
  readonly kind: 'memory';
  readonly memory: string;
}

export interface RequestVote {
  readonly kind: 'requestVote';
  /** The candidate's term or, in a pre-vote, the term in which it would campaign. */
  readonly term: Term;
  readonly candidate: ServerId;
  /** Index and term of the last entry in the candidate's log. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /**
   * Set if the leader requested this election to transfer leadership. Voters may then grant their
   * vote even though they have a leader.
   */
  readonly disruptLeader: boolean;
  /** Set if the sender is only checking that it could win before it increments its term. */
  readonly preVote: boolean;
  /**
   * If non-zero, the sender is also asking whether the receiver is the leader, and this number
   * identifies the inquiry (src/raft/inquiry.ts). C servers ignore it.
   */
  readonly inquiry: number;
  /** Set if the term is, or after the pre-vote will be, drawn at random (src/raft/term-skip.ts). */
  readonly skipsTerms?: true;
}

export interface RequestVoteResult {
  readonly kind: 'requestVoteResult';
  readonly term: Term;
  readonly granted: boolean;
  readonly preVote: boolean;
  /**
   * If the request asked whether the receiver is the leader, this echoes the request's `inquiry`
   * number to confirm that it is not. The value is 0 if the responder is the leader, or is a C
   * server, which ignores the question.
   */
  readonly denial: number;
  /**
   * The admission nonce of an outdated server that would have granted its vote (see
   * src/raft/admission.ts). Other implementations see only a rejection.
   */
  readonly consent?: number;
}

export interface AppendEntries {
  readonly kind: 'appendEntries';
  readonly term: Term;
  /** Index and term of the entry that precedes `entries`. */
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  /** All entries up to this index are committed. */
  readonly leaderCommit: Index;
  readonly entries: readonly Entry[];
  /**
   * A sequence number that the leader puts in its messages and the follower echoes in its response.
   * From the echo, the leader learns how recently the follower recognized its leadership. Leases
   * and ReadIndex depend on this. Always 0 from C servers (docs/design/consensus.md).
   */
  readonly round: number;
  /**
   * Whether the leader's lease lasts at most `promiseMs` (src/raft/options.ts), the minimum time
   * for which a follower refuses to vote for other candidates after hearing from the leader. Older
   * servers never set this, because their leases last a full election timeout.
   */
  readonly hasShortLease: boolean;
  /**
   * If non-zero, the leader uses the fast-failover timeouts of `QuickTiming`, including their
   * shorter lease. The value then suggests an election timeout suited to this follower's round-trip
   * time, on a scale from 1 (shortest) to `maxTimeoutStep` (longest).
   */
  readonly timeoutStep: number;
  /** Set if the leader understands `AppendEntriesResult.standing`. C servers do not. */
  readonly wantsStanding?: true | undefined;
  /** Echoes `Standing.admissionNonce` to let the follower vote (src/raft/admission.ts). */
  readonly admits?: number | undefined;
}

/** `AppendEntries.timeoutStep` is three bits wide. */
export const maxTimeoutStep = 7;

/** The response to AppendEntries and InstallSnapshot. */
export interface AppendEntriesResult {
  readonly kind: 'appendEntriesResult';
  readonly term: Term;
  /**
   * 0 on success. Otherwise the index that the follower rejected: the `prevIndex` of an
   * AppendEntries, or the last index of a snapshot.
   */
  readonly rejected: Index;
  /** The index of the last entry in the follower's log. */
  readonly lastIndex: Index;
  /** Echoes the request's `round`. Always 0 from C servers. */
  readonly round: number;
  /**
   * Whether the follower's disk is full. Such a follower accepts only the entries that the cluster
   * cannot do without, and so skips commands that have already been committed without it. C servers
   * never set this.
   */
  readonly lacksSpace: boolean;
  /**
   * Whether reads on the follower are waiting for new entries, which should then be sent without
   * delay. C servers never set this.
   */
  readonly hasReaders: boolean;
  /** Sent only to a leader that sets `AppendEntries.wantsStanding`. */
  readonly standing?: Standing | undefined;
}

/** Tells the leader how far it can rely on a follower. */
export interface Standing {
  /** How long after receiving the request the follower withholds its vote, even if it restarts. */
  readonly promiseMs: number;
  /** A random number if the follower may have lost state and awaits admission, and otherwise 0. */
  readonly admissionNonce: number;
}

/** Transfers leadership by asking a follower to start an election immediately. */
export interface TimeoutNow {
  readonly kind: 'timeoutNow';
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}
