import type { Index, ServerId, Term } from '../base/ids.ts';
import type { Entry } from './log.ts';
import type { InstallSnapshotHeader, SnapshotMessage } from './snapshot-messages.ts';

/** A message between servers. They are the messages of the Raft paper, with a few more fields. */
export type WirePeerMessage =
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | InstallSnapshotHeader
  | TimeoutNow
  | SnapshotMessage;

export interface RequestVote {
  readonly kind: 'requestVote';
  /** The term of the candidate. In a pre-vote: the term that the server would start as a candidate. */
  readonly term: Term;
  readonly candidate: ServerId;
  /** Index and term of the last entry in the candidate's log. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The leader has asked for this election, to transfer its leadership. Voters may then vote although they have a leader. */
  readonly disruptLeader: boolean;
  /** The server only asks whether it would get the vote. It does this before it starts a new term. */
  readonly preVote: boolean;
  /** The number of a question whether the receiver leads (src/raft/inquiry.ts). 0: the sender does not ask. C servers ignore it. */
  readonly inquiry: number;
}

export interface RequestVoteResult {
  readonly kind: 'requestVoteResult';
  readonly term: Term;
  readonly granted: boolean;
  readonly preVote: boolean;
  /** The `inquiry` of the request, if the server that answers does not lead. 0: it leads, or it is a C server. */
  readonly denial: number;
}

export interface AppendEntries {
  readonly kind: 'appendEntries';
  readonly term: Term;
  /** Index and term of the entry before `entries`. */
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  /** All entries up to this index are committed. */
  readonly leaderCommit: Index;
  readonly entries: readonly Entry[];
  /**
   * The leader numbers its rounds of messages. The follower repeats the number in its answer. So the leader knows at
   * what time the follower still accepted it as leader, which it needs for its lease and for ReadIndex. C servers send
   * no round; it is 0 then (docs/design/consensus.md).
   */
  readonly round: number;
  /**
   * The lease of the leader is no longer than `promiseMs` (src/raft/options.ts). Older servers never say this: their leases are as
   * long as an election timeout.
   */
  readonly hasShortLease: boolean;
  /**
   * Above 0, the leader's lease is the even shorter one of `QuickTiming`, and it proposes an election
   * timeout that suits the round trips to this follower: 1 is the shortest, `maxTimeoutStep` the longest.
   */
  readonly timeoutStep: number;
}

/** `AppendEntries.timeoutStep` has three bits. */
export const maxTimeoutStep = 7;

/** The answer to AppendEntries and InstallSnapshot. */
export interface AppendEntriesResult {
  readonly kind: 'appendEntriesResult';
  readonly term: Term;
  /** 0 if the follower accepted the message. Else the index that it refused: `prevIndex`, or that of the snapshot. */
  readonly rejected: Index;
  /** The last entry that the follower has. */
  readonly lastIndex: Index;
  /** The `round` of the message that this answers; 0 from C servers. */
  readonly round: number;
  /** The disk of the follower is full, so it accepts no committed commands. C servers never say this. */
  readonly lacksSpace: boolean;
  /** Reads on the follower wait for new entries, so it wants each one at once. C servers never say this. */
  readonly hasReaders: boolean;
}

/** The leader asks a follower to start an election at once, to transfer its leadership. */
export interface TimeoutNow {
  readonly kind: 'timeoutNow';
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}
