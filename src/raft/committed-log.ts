import { type Core, findServer, servers } from './core.ts';
import type { Entry, Index, Instant, Role } from './types.ts';

/** A range of the committed log, and how new this server's knowledge of the log is. */
export interface CommittedRange {
  /** In their order, without gaps. Empty: there are no such entries yet. Undefined: the log begins later. */
  readonly entries: readonly Entry[] | undefined;
  /** Everything that the cluster had committed at `knownAt` has at most this index. */
  readonly commitIndex: Index;
  /** On a follower this is when the message has arrived that told it. -Infinity: no leader was heard yet. */
  readonly knownAt: Instant;
  readonly leads: boolean;
  /** The disk of this server is full. As a follower it then stops taking entries. */
  readonly lacksSpace: boolean;
  /** The role of this server. Undefined: it is no member. */
  readonly role: Role | undefined;
  /** How many other members hold the data. */
  readonly others: number;
}

/** The same before the disk is read. `onDisk`: the entries are only there, and `entries` is empty. */
export type CommittedRangeInMemory = CommittedRange & { readonly onDisk: boolean };

/** How many entries a range has at most. */
const maxEntries = 4096;

/** Committed entries from `from` on. They have `maxBytes` of data at most, or there is only one. */
export function committedFrom(
  core: Core,
  from: Index,
  maxBytes: number,
  now: Instant,
): CommittedRangeInMemory {
  const { commitIndex, leaderCommit, log, options, state } = core;
  const count = Math.min(maxEntries, commitIndex - from + 1);
  const isLater = from < log.firstIndex;
  const onDisk = count > 0 && !isLater && !log.holds(from);
  const entries = count > 0 && !isLater && !onDisk ? log.slice(from, count, maxBytes) : [];
  const leads = state.kind === 'leader';
  return {
    entries: isLater ? undefined : entries,
    onDisk,
    commitIndex: Math.max(commitIndex, leaderCommit) as Index,
    knownAt: knownAt(state, now),
    leads,
    lacksSpace: core.lacksSpace,
    role: findServer(core, options.id)?.role,
    others: servers(core).filter(({ id, role }) => id !== options.id && role !== 'spare').length,
  };
}

/** While the leader's lease lasts, no other leader can commit anything. */
function knownAt(state: Core['state'], now: Instant): Instant {
  if (state.kind === 'leader') return Math.min(now, state.leaseUntil) as Instant;
  return state.kind === 'follower' ? state.heardAt : (Number.NEGATIVE_INFINITY as Instant);
}
