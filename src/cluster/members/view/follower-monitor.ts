import type { Clock, Timer } from '../../../base/clock.ts';
import type { Instant, ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { MemberLog } from '../../../protocol/responses.ts';
import type { PeerStatus, RaftStatus } from '../../../raft/status.ts';

/**
 * The leader reports a member as lagging if the member's log makes no progress for this many
 * election timeouts.
 */
const behindAfterTimeouts = 3;
/** A member that the leader has not heard from for this long is down, or cut off from the cluster. */
const silentAfterMs = 10_000;

/**
 * Returns how closely each member's log tracks this server's. Empty unless this server is the
 * leader. Spares are omitted, because they have no log.
 */
export function logsOfMembers(
  raft: RaftStatus,
  now: Instant,
  electionTimeoutMs: number,
): MemberLog[] {
  if (raft.state !== 'leader') return [];
  const { durableIndex, id, lastIndex } = raft;
  const own = { id, lastIndex: durableIndex, lag: lastIndex - durableIndex };
  const followers = raft.peers.filter(({ state }) => state !== 'idle');
  return [
    { ...own, answeredMs: 0, followedMs: 0, problem: '' },
    ...followers.map((peer) => ({
      id: peer.id,
      lastIndex: peer.match,
      lag: Math.max(0, lastIndex - peer.match),
      answeredMs: since(peer.heardAt, now),
      followedMs: since(peer.followedAt, now),
      problem: problemOf(peer, now, electionTimeoutMs),
    })),
  ];
}

/** Returns the members that are out of touch with this server. Empty unless it is the leader. */
export function silentMembers({ peers, state }: RaftStatus, now: Instant): ServerId[] {
  if (state !== 'leader') return [];
  return peers.filter(({ heardAt }) => now - heardAt >= silentAfterMs).map(({ id }) => id);
}

function since(at: Instant, now: Instant): number {
  return Math.max(0, Math.round(now - at));
}

function problemOf(peer: PeerStatus, now: Instant, electionTimeoutMs: number): string {
  const { followedAt, heardAt, lacksSnapshot, lacksSpace, respondsLikeC, state } = peer;
  if (now - followedAt < behindAfterTimeouts * electionTimeoutMs) return '';
  if (now - heardAt >= electionTimeoutMs) return 'it is not responding to the leader';
  if (lacksSpace) return 'its disk is full';
  // C dqlite reports no version, so the leader cannot tell whether the member has this limit.
  if (lacksSnapshot && respondsLikeC)
    return 'it needs a snapshot, and runs C dqlite, which since 1.18.7 refuses one over 500 MiB: see "Back to C servers" in docs/operations/migration.md';
  if (state === 'snapshot') return 'it is receiving a snapshot';
  return 'it responds, but is not appending to its log';
}

export interface FollowerMonitorDependencies {
  readonly electionTimeoutMs: number;
  /** Returns the local Raft status. Rejects if Raft has stopped. */
  readonly status: () => Promise<RaftStatus | undefined>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * While this server is the leader, logs a warning when a member stops keeping up with the log, and
 * a notice when it recovers. Operators need to know, because a lagging voter does not help commit
 * writes.
 */
export class FollowerMonitor {
  readonly #deps: FollowerMonitorDependencies;
  /** The problem most recently reported for each member. */
  readonly #warned = new Map<bigint, string>();
  /** The members for which a warning about lost log entries has already been logged. */
  #lostEntries = new Set<bigint>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: FollowerMonitorDependencies) {
    this.#deps = deps;
  }

  /** Checks the members once per election timeout, until `stop` is called. */
  start(): void {
    const { clock, electionTimeoutMs } = this.#deps;
    if (this.#stopped) return;
    this.#timer = clock.after(electionTimeoutMs, () => void this.#check().then(() => this.start()));
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { clock, electionTimeoutMs, logger, status } = this.#deps;
    try {
      const raft = await status();
      const logs = raft === undefined ? [] : logsOfMembers(raft, clock.now(), electionTimeoutMs);
      for (const log of logs) this.#report(log);
      this.#reportLosses(raft?.peers ?? []);
      const ids = new Set(logs.map(({ id }) => id));
      for (const id of this.#warned.keys()) if (!ids.has(id)) this.#warned.delete(id);
    } catch (error) {
      if (!this.#stopped) logger.warn({ err: error }, 'cannot check the logs of the members');
    }
  }

  #reportLosses(peers: readonly PeerStatus[]): void {
    const ids = peers.filter(({ lostEntries }) => lostEntries).map(({ id }) => id);
    for (const server of ids.filter((id) => !this.#lostEntries.has(id))) {
      this.#deps.logger.warn(
        { server },
        'a member has lost entries that it had acknowledged: resending them',
      );
    }
    this.#lostEntries = new Set(ids);
  }

  #report({ id: server, followedMs, lag, problem }: MemberLog): void {
    const { logger } = this.#deps;
    const before = this.#warned.get(server) ?? '';
    if (problem === before) return;
    if (problem === '') {
      this.#warned.delete(server);
      logger.info({ server, lag }, 'the member follows the log again');
    } else {
      this.#warned.set(server, problem);
      logger.warn({ server, lag, followedMs, problem }, 'a member does not follow the log');
    }
  }
}
