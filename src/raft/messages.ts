import type {
  AppendEntries,
  AppendEntriesResult,
  RequestVote,
  RequestVoteResult,
  TimeoutNow,
} from '../protocol/peer-messages.ts';
import type { Snapshot, Term } from './types.ts';

export type { AppendEntries, AppendEntriesResult, RequestVote, RequestVoteResult, TimeoutNow };

/** A peer message as Raft sees it. Only InstallSnapshot has a different form on the wire. */
export type PeerMessage =
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | InstallSnapshot
  | TimeoutNow;

/**
 * A snapshot from the leader. This message is delivered to Raft once the whole snapshot has been
 * received into a temporary file.
 */
export interface InstallSnapshot {
  readonly kind: 'installSnapshot';
  readonly term: Term;
  readonly snapshot: Snapshot;
}
