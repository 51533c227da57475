import { after, type Core, type Leader, voters } from './core.ts';
import type { Ticket } from './events.ts';
import { reachedByVoters } from './quorum.ts';
import { appendBarrier } from './replication.ts';
import type { Server } from './types.ts';

/**
 * Handles a linearizable read (ReadIndex; Raft dissertation, section 6.4). The read completes with
 * the current commit index once this server is known to still be the leader: immediately if it
 * holds a lease, and otherwise after the next round of messages.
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
 * Completes the pending reads for which a quorum has confirmed, by responding to a round of
 * messages, that this server is still the leader. Returns true if a new round was started for the
 * queued reads, in which case every follower must be sent a message. Only one round runs at a time.
 */
export function advanceReads(core: Core, leader: Leader): boolean {
  const { reads } = leader;
  if (reads.inRound.length > 0 && majorityRound(core, leader) >= reads.round) {
    for (const ticket of reads.inRound) core.outbox.done(ticket, reads.index);
    reads.inRound = [];
  }
  if (reads.waiting.length === 0 || !knowsCommitted(core, leader)) return false;
  if (
    core.now < leader.leaderLeaseUntil ||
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
  reads.round = leader.rounds.begin(core.now, core.log.lastIndex, core.suspendedMs);
  for (const progress of leader.progress.values()) progress.probeFrom(reads.round, core.now);
  return true;
}

/**
 * Appends a barrier (a no-op entry) as a last resort for confirming leadership before a read. This
 * is needed if a voter's responses cannot be matched to the leader's messages, either by their
 * round number or by counting them. By acknowledging the barrier, the voter proves that it still
 * accepted this leader after the read began.
 */
export function proveByEntry(core: Core, leader: Leader): void {
  const { reads, rounds } = leader;
  if (reads.inRound.length === 0 || leader.transfer !== undefined || core.lacksSpace) return;
  if (rounds.newestBefore(core.log.lastIndex) >= reads.round) return;
  const needsEntry = ({ id }: Server): boolean => {
    const progress = leader.progress.get(id);
    if (progress?.needsEntryProof !== true) return false;
    return core.now < after(progress.heardAt, core.options.electionTimeoutMs);
  };
  if (voters(core).some(needsEntry)) appendBarrier(core);
}

/**
 * Returns whether the leader knows which entries are committed, which is the case once an entry of
 * its own term has committed (Raft paper, section 8).
 */
export function knowsCommitted(core: Core, leader: Leader): boolean {
  return core.commitIndex >= leader.barrierIndex;
}

/** Returns the latest round in which a quorum of voters accepted this leader. */
function majorityRound(core: Core, leader: Leader): number {
  const own = leader.rounds.current;
  return reachedByVoters(core, leader, ({ contactRound }) => contactRound, { own, missing: 0 });
}
