import { after, type Core, forever, type Leader, never, voters } from './core.ts';
import type { Ticket } from './events.ts';
import { reachedByVoters } from './quorum.ts';
import { appendBarrier } from './replication.ts';
import type { Instant, Server } from './types.ts';

/**
 * Handles a linearizable read (ReadIndex; Raft dissertation, section 6.4). The read gets the present commit index as
 * soon as it is certain that this server is still the leader: at once if the leader has a lease, else after the next
 * round of messages.
 */
export function onRead(core: Core, ticket: Ticket): void {
  const { state } = core;
  if (state.kind !== 'leader') {
    core.outbox.refuse(ticket, 'notLeader');
    return;
  }
  state.reads.waiting.push(ticket);
}

/**
 * Ends the reads whose round was confirmed by a majority. Returns true when a new round has begun for the waiting
 * reads; each follower must get a message then. There is one round at a time.
 */
export function advanceReads(core: Core, leader: Leader): boolean {
  const { reads } = leader;
  if (reads.inRound.length > 0 && majorityRound(core, leader) >= reads.round) {
    for (const ticket of reads.inRound) core.outbox.done(ticket, reads.index);
    reads.inRound = [];
  }
  if (reads.waiting.length === 0 || !knowsCommitted(core, leader)) return false;
  if (
    core.now < leader.leaseUntil ||
    voters(core).every((server) => server.id === core.options.id)
  ) {
    for (const ticket of reads.waiting) core.outbox.done(ticket, core.commitIndex);
    reads.waiting = [];
    return false;
  }
  if (reads.inRound.length > 0) return false;
  reads.inRound = reads.waiting;
  reads.waiting = [];
  reads.index = core.commitIndex;
  reads.round = leader.rounds.begin(core.now, core.log.lastIndex);
  for (const progress of leader.progress.values()) progress.probeFrom(reads.round, core.now);
  return true;
}

/**
 * Appends a barrier when the round of reads waits for a voter whose answers the leader cannot count. A follower that confirms an entry
 * has accepted this leader after the entry was made.
 */
export function proveByEntry(core: Core, leader: Leader): void {
  const { reads, rounds } = leader;
  if (reads.inRound.length === 0 || leader.transfer !== undefined || core.lacksSpace) return;
  if (rounds.newestBefore(core.log.lastIndex) >= reads.round) return;
  const needsEntry = ({ id }: Server): boolean => {
    const progress = leader.progress.get(id);
    if (progress?.isBeyondCounting !== true) return false;
    return core.now < after(progress.heardAt, core.options.electionTimeoutMs);
  };
  if (voters(core).some(needsEntry)) appendBarrier(core);
}

/** Whether the leader knows which entries are committed. It does when an entry of its own term is (Raft paper, section 8). */
export function knowsCommitted(core: Core, leader: Leader): boolean {
  return core.commitIndex >= leader.barrierIndex;
}

/** The newest round in which a majority of the voters accepted this leader. */
function majorityRound(core: Core, leader: Leader): number {
  const own = leader.rounds.current;
  return reachedByVoters(core, leader, ({ contactRound }) => contactRound, { own, missing: 0 });
}

/**
 * Updates the lease: the time until which no other server can be elected. A majority of the voters refuses other
 * candidates for `promiseMs` after it has accepted this leader (election.ts). The lease is a little shorter,
 * because clocks may differ.
 *
 * There is no lease until the first entry of the term is applied, during a transfer of leadership, and as long as a
 * TimeoutNow may arrive.
 */
export function renewLease(core: Core, leader: Leader): void {
  leader.leaseUntil = mayLease(core, leader) ? leaseUntil(core, leader) : never;
}

function mayLease(core: Core, leader: Leader): boolean {
  if (core.appliedIndex < leader.barrierIndex || leader.transfer !== undefined) return false;
  return leader.looseTimeoutNow === undefined;
}

function leaseUntil(core: Core, leader: Leader): Instant {
  const ends = { own: forever, missing: never };
  const reached = reachedByVoters(core, leader, ({ contactAt }) => contactAt, ends);
  const { leaseMarginMs, quick } = core.options;
  const { promiseMs } = quick ?? core.options;
  return after(reached as Instant, promiseMs - leaseMarginMs);
}
