import { type Core, findServer, servers } from './core.ts';
import type { Entry, Index, Instant, Role, ServerId } from './types.ts';

/** A range of the committed log, along with how up to date this server's view of the log is. */
export interface CommittedRange {
  /**
   * Consecutive entries in log order. Empty if the requested entries are not committed yet, and
   * undefined if the log starts after them.
   */
  readonly entries: readonly Entry[] | undefined;
  /** An upper bound on the cluster's commit index as of `knownAt`. */
  readonly commitIndex: Index;
  /**
   * The latest time at which `commitIndex` is known to have been current. On a follower, this is
   * when the message that carried it arrived, or -Infinity if the follower has not heard from a
   * leader yet.
   */
  readonly knownAt: Instant;
  readonly leads: boolean;
  /** Whether this server's disk is full. A follower with a full disk stops accepting entries. */
  readonly lacksSpace: boolean;
  /** This server's role, or undefined if it is not a member. */
  readonly role: Role | undefined;
  /** The number of other members that hold a copy of the data. */
  readonly others: number;
  /** The ids of all members, including this server. */
  readonly members: readonly ServerId[];
}

/**
 * The result of looking up a `CommittedRange` in memory only. If `onDisk` is true, the requested
 * entries have been evicted from memory, so `entries` is empty and the caller must read them from
 * disk.
 */
export type CommittedRangeInMemory = CommittedRange & { readonly onDisk: boolean };

/** The maximum number of entries in a range. */
const maxEntries = 4096;

/**
 * Returns committed entries starting at `from`, up to `maxBytes` of data. The first entry is
 * returned even if it is larger.
 */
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
    members: servers(core).map(({ id }) => id),
  };
}

/**
 * Returns the latest time at which this server's commit index is known to have been current. On a
 * leader, that is now or the end of its lease, whichever is earlier, because no other leader can
 * commit anything during the lease.
 */
function knownAt(state: Core['state'], now: Instant): Instant {
  if (state.kind === 'leader') return Math.min(now, state.leaderLeaseUntil) as Instant;
  return state.kind === 'follower' ? state.heardAt : (Number.NEGATIVE_INFINITY as Instant);
}
