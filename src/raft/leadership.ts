import {
  after,
  becomeFollower,
  type Core,
  currentTerm,
  findServer,
  forever,
  formerServer,
  type Leader,
  never,
  servers,
} from './core.ts';
import { Progress } from './progress.ts';
import { reachedByVoters } from './quorum.ts';
import { appendBarrier, replicationTargets } from './replication.ts';
import { Rounds } from './rounds.ts';
import { lastAliveAt } from './snapshots.ts';
import { leaderHeartbeatMs } from './timing.ts';
import type { Index, Instant, ServerId } from './types.ts';

/** A cluster is idle after this many rounds without a new entry or a read that had to wait. */
const idleRounds = 20;
/** An idle leader's lease must outlast the next heartbeat by this many round trips. */
const spareRoundTrips = 3;

/**
 * Makes this server the leader. Its term begins with a barrier, which is a no-op entry. Committing
 * the barrier also commits all earlier entries (Raft paper, section 8: "a blank no-op entry").
 */
export function becomeLeader(core: Core): void {
  const next = (core.log.lastIndex + 1) as Index;
  const progress = new Map<ServerId, Progress>();
  for (const server of servers(core)) {
    if (server.id !== core.options.id) progress.set(server.id, new Progress(next, core.now));
  }
  const { id, isWitness } = core.options;
  core.lastLeader = { id, term: currentTerm(core) };
  const member = findServer(core, id) ?? formerServer(core, id);
  core.state = {
    kind: 'leader',
    self: { id, address: member?.address ?? '', ...(isWitness && { isWitness }) },
    progress,
    rounds: new Rounds(),
    barrierIndex: next,
    tickets: new Map(),
    reads: { waiting: [], round: 0, inRound: [], index: 0 as Index },
    change: undefined,
    parting: undefined,
    transfer: undefined,
    inFlightTimeoutNow: undefined,
    heardOfFullDisk: false,
    beatAt: core.now,
    batchAt: forever,
    waitsSince: forever,
    leaderLeaseUntil: never,
  };
  appendBarrier(core);
}

/**
 * Updates `leader.progress` so that it tracks exactly the other members and the departing server in
 * `parting`. Must be called whenever the membership changes.
 */
export function trackMembers(core: Core, leader: Leader): void {
  const ids = new Set<ServerId>();
  if (leader.parting !== undefined) ids.add(leader.parting.server.id);
  for (const server of servers(core)) {
    if (server.id === core.options.id) continue;
    ids.add(server.id);
    if (leader.progress.has(server.id)) continue;
    leader.progress.set(server.id, new Progress((core.log.lastIndex + 1) as Index, core.now));
  }
  for (const id of leader.progress.keys()) if (!ids.has(id)) leader.progress.delete(id);
  if (leader.beatAt === forever) leader.beatAt = core.now;
}

/**
 * Steps down if a quorum of voters has not responded within the last election timeout, so that
 * clients look for another leader (Raft dissertation, section 6.2). Returns whether this server is
 * still the leader.
 */
export function checkQuorum(core: Core, leader: Leader): boolean {
  const ends = { own: forever, missing: never };
  const since = reachedByVoters(core, leader, (one) => lastAliveAt(core, one), ends) as Instant;
  if (core.now < after(since, core.options.electionTimeoutMs)) return true;
  becomeFollower(core, currentTerm(core), undefined);
  return false;
}

/**
 * Returns true if heartbeats are due, and schedules the next ones. A leader without followers sends
 * none.
 */
export function scheduleHeartbeats(core: Core, leader: Leader): boolean {
  if (leader.progress.size === 0) {
    leader.beatAt = forever;
    return false;
  }
  // The target of a transfer ignores TimeoutNow after a gap of half its election timeout, which may be
  // much shorter than this server's. Half the usual interval suits any server that can follow at all.
  const intervalMs = leaderHeartbeatMs(core.options) / (leader.transfer === undefined ? 1 : 2);
  const usualAt = after(core.now, intervalMs);
  // The next heartbeat tells the followers that a new entry is committed, so it must not be slow.
  if (core.commitIndex < core.log.lastIndex && usualAt < leader.beatAt) leader.beatAt = usualAt;
  if (core.now < leader.beatAt) return false;
  leader.beatAt = idleBeatAt(core, leader) ?? usualAt;
  for (const progress of leader.progress.values())
    progress.checkProgress(core.now, core.log.lastIndex);
  return true;
}

/**
 * Returns the time of the next heartbeats if they may be slower than usual: nothing is happening,
 * and every follower responds quickly enough to keep the lease unbroken.
 */
function idleBeatAt(core: Core, leader: Leader): Instant | undefined {
  const { log, now, options } = core;
  const { quick } = options;
  if (quick?.idleHeartbeatMs === undefined || now >= leader.leaderLeaseUntil) return undefined;
  const { reads, rounds } = leader;
  const activeRound = Math.max(reads.round, rounds.newestBefore(log.lastIndex));
  if (rounds.current - activeRound < idleRounds) return undefined;
  const slackMs = quick.promiseMs - options.leaderLeaseMarginMs - quick.idleHeartbeatMs;
  const keepUp = replicationTargets(core, leader).every(
    ({ progress: { match, promisedUntil, roundTripMs = 0 } }) =>
      match === log.lastIndex &&
      now + core.suspendedMs < promisedUntil &&
      spareRoundTrips * roundTripMs < slackMs,
  );
  return keepUp ? after(now, quick.idleHeartbeatMs) : undefined;
}
