import { maxGapMs } from './contact.ts';
import {
  after,
  type Core,
  currentTerm,
  findServer,
  isWitness,
  type Leader,
  voters,
} from './core.ts';
import type { Ticket } from './events.ts';
import type { Progress } from './progress.ts';
import { appendBarrier } from './replication.ts';
import { isFit } from './space.ts';
import type { Instant, Server, ServerId } from './types.ts';

/**
 * Starts a leadership transfer (Raft dissertation, section 3.10). The target is brought up to date
 * and then told to start an election immediately. Raft keeps accepting proposals meanwhile. It is
 * up to the main thread to stop submitting them once a `Transition` tells it about the transfer.
 */
export function onTransfer(core: Core, ticket: Ticket, to: ServerId | undefined): void {
  const { options, outbox, state } = core;
  if (state.kind !== 'leader') {
    outbox.refuse(ticket, 'notLeader');
    return;
  }
  if (state.transfer !== undefined) {
    outbox.refuse(ticket, 'serverNotLeader');
    return;
  }
  const target = to ?? bestTransferTarget(core, state);
  if (target === undefined) {
    outbox.refuse(ticket, 'serverNotFound');
    return;
  }
  if (target === options.id) {
    outbox.done(ticket, core.appliedIndex);
    return;
  }
  if (findServer(core, target)?.role !== 'voter') {
    outbox.refuse(ticket, 'badServerId');
    return;
  }
  if (isWitness(core, target)) {
    outbox.refuse(ticket, 'badServerRole', 'a witness does not take over leadership');
    return;
  }
  begin(core, state, ticket, target);
}

/**
 * Transfers leadership away from this server, which is a witness and so cannot serve clients. A
 * witness is elected only when no other voter has all of its entries. The transfer starts as soon
 * as a regular voter has caught up, and is retried if it fails.
 */
export function handOverAsWitness(core: Core, leader: Leader): void {
  if (leader.transfer !== undefined || leader.change !== undefined) return;
  const target = bestTransferTarget(core, leader);
  const progress = target === undefined ? undefined : leader.progress.get(target);
  if (target === undefined || progress?.match !== core.log.lastIndex) return;
  const responses = core.now < after(progress.heardAt, core.options.electionTimeoutMs);
  if (responses) begin(core, leader, undefined, target);
}

function begin(core: Core, leader: Leader, ticket: Ticket | undefined, to: ServerId): void {
  const deadline = after(core.now, core.options.electionTimeoutMs);
  leader.transfer = {
    ticket,
    to,
    sendTimeoutNowUntil: deadline,
    deadline,
    sentIndex: undefined,
    responded: false,
  };
  // Send a heartbeat now, since the response shows that the target's process is running.
  leader.beatAt = core.now;
}

/**
 * Returns the best transfer target: the non-witness voter with the longest log, preferring voters
 * that are responsive and have free disk space.
 */
function bestTransferTarget(core: Core, leader: Leader): ServerId | undefined {
  let best: { server: Server; progress: Progress } | undefined;
  for (const server of voters(core)) {
    const progress = leader.progress.get(server.id);
    if (progress === undefined || progress.isWitness) continue;
    if (best === undefined || isBetter(core, progress, best.progress)) best = { server, progress };
  }
  return best?.server.id;
}

function isBetter(core: Core, a: Progress, b: Progress): boolean {
  const fitA = isFit(core, a);
  return fitA === isFit(core, b) ? a.match > b.match : fitA;
}

/**
 * Sends TimeoutNow to the target once it has caught up. If `again` is set, the message is
 * retransmitted in case it was lost. The leader aborts the transfer after one election timeout.
 *
 * The message is only sent right after the target has responded. Otherwise, the target's process
 * might be hung, read the message much later when it resumes, and depose the leader for no reason.
 */
export function advanceTransfer(core: Core, leader: Leader, again: boolean): void {
  const { log, outbox } = core;
  const { transfer } = leader;
  forgetTimeoutNow(leader);
  if (transfer === undefined) return;
  const target = findServer(core, transfer.to);
  if (core.now >= transfer.deadline || target?.role !== 'voter') {
    leader.transfer = undefined;
    if (transfer.ticket !== undefined) outbox.refuse(transfer.ticket, 'transferFailed');
    // A TimeoutNow may still be in flight. The target only acts on it if its log ends exactly at
    // the given index, so append an entry to invalidate it.
    if (transfer.sentIndex !== undefined) appendBarrier(core);
    return;
  }
  if (leader.progress.get(target.id)?.match !== log.lastIndex) return;
  // Delay the transfer until all proposed entries are committed. If this server lost leadership
  // before then, their clients would never learn the outcome.
  if (core.commitIndex < log.lastIndex) return;
  const { lastIndex, lastTerm } = log;
  if (transfer.sentIndex === lastIndex && !again) return;
  if (!transfer.responded || core.now >= transfer.sendTimeoutNowUntil) return;
  transfer.responded = false;
  transfer.sentIndex = lastIndex;
  // Extend the transfer's deadline to cover the period in which the target may still act on the
  // message.
  const obeyedUntil = after(core.now, maxGapMs(core));
  transfer.deadline = Math.max(transfer.deadline, obeyedUntil) as Instant;
  leader.inFlightTimeoutNow = { to: target.id, lastIndex };
  outbox.send(target, { kind: 'timeoutNow', term: currentTerm(core), lastIndex, lastTerm });
}

/**
 * Picks a successor when this leader steps down after being removed or demoted, so that the voters
 * need not wait for an election timeout. The successor must have the entire log. If no voter has it
 * yet, a normal election follows.
 */
export function nameSuccessor(core: Core, leader: Leader): void {
  const { lastIndex, lastTerm } = core.log;
  const target = voters(core).find(
    ({ id }) => leader.progress.get(id)?.match === lastIndex && !isWitness(core, id),
  );
  if (target === undefined) return;
  core.outbox.send(target, { kind: 'timeoutNow', term: currentTerm(core), lastIndex, lastTerm });
}

/**
 * Forgets an outstanding TimeoutNow once the target's log has grown past it, since the target would
 * now ignore it.
 */
function forgetTimeoutNow(leader: Leader): void {
  const loose = leader.inFlightTimeoutNow;
  if (loose === undefined) return;
  if ((leader.progress.get(loose.to)?.match ?? 0) > loose.lastIndex) {
    leader.inFlightTimeoutNow = undefined;
  }
}
