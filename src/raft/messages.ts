import type { PeerItem } from '../protocol/peer-framer.ts';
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
 * Returns whether this message is passed to Raft unchanged. All others belong to snapshot
 * transfers.
 */
export function isForRaft(item: PeerItem): item is Exclude<PeerMessage, InstallSnapshot> {
  return item.kind in forRaft;
}

const forRaft: { readonly [kind in Exclude<PeerMessage, InstallSnapshot>['kind']]: true } = {
  requestVote: true,
  requestVoteResult: true,
  appendEntries: true,
  appendEntriesResult: true,
  timeoutNow: true,
};

/**
 * A snapshot from the leader. This message is delivered to Raft once the whole snapshot has been
 * received into a temporary file.
 */
export interface InstallSnapshot {
  readonly kind: 'installSnapshot';
  readonly term: Term;
  readonly snapshot: Snapshot;
}
