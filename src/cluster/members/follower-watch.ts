import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import type { PeerStatus, RaftStatus } from '../../raft/status.ts';

/** A member has a problem when its log makes no progress for this many election timeouts. */
const BEHIND_AFTER_TIMEOUTS = 3;

/**
 * How well the log of each member follows the log of this server. Empty unless this server leads. Spares are left out,
 * because they have no log.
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

function since(at: Instant, now: Instant): number {
  return Math.max(0, Math.round(now - at));
}

function problemOf(peer: PeerStatus, now: Instant, electionTimeoutMs: number): string {
  const { followedAt, heardAt, lacksSpace, state } = peer;
  if (now - followedAt < BEHIND_AFTER_TIMEOUTS * electionTimeoutMs) return '';
  if (now - heardAt >= electionTimeoutMs) return 'it does not answer the leader';
  if (lacksSpace) return 'its disk is full';
  if (state === 'snapshot') return 'it is receiving a snapshot';
  return 'it answers, but writes nothing to its log';
}

/** The dependencies of `FollowerWatch`. */
export interface FollowerWatchDependencies {
  readonly electionTimeoutMs: number;
  /** The state of Raft on this server. Rejects when Raft has stopped. */
  readonly status: () => Promise<RaftStatus | undefined>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * While this server leads: logs a warning when the log of a member does not follow, and a line when it follows again. Such a
 * voter does not help to commit writes, so an operator should know.
 */
export class FollowerWatch {
  readonly #deps: FollowerWatchDependencies;
  /** The problem of each member in the last warning about it. */
  readonly #warned = new Map<bigint, string>();
  /** The members whose log has gone back, and about which this server has warned. */
  #wentBack = new Set<bigint>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: FollowerWatchDependencies) {
    this.#deps = deps;
  }

  /** Checks the members once in each election timeout, until `stop`. */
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
    const ids = peers.filter(({ wentBack }) => wentBack).map(({ id }) => id);
    for (const server of ids.filter((id) => !this.#wentBack.has(id))) {
      this.#deps.logger.warn(
        { server },
        'a member has lost entries that it had acknowledged, and gets them again',
      );
    }
    this.#wentBack = new Set(ids);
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
