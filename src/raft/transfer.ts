import { longestGapMs } from './contact.ts';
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
 * Starts a transfer of leadership (Raft dissertation, section 3.10). The target first gets all entries, and then has to
 * start an election at once. Proposals are still accepted; the main thread stops proposing when it gets the transition.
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
  const target = to ?? furthest(core, state);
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
 * A witness leads only because no other voter had its entries. It hands over as soon as one that is no witness has them all. After a failed
 * transfer it tries again.
 */
export function handOverAsWitness(core: Core, leader: Leader): void {
  if (leader.transfer !== undefined || leader.change !== undefined) return;
  const target = furthest(core, leader);
  const progress = target === undefined ? undefined : leader.progress.get(target);
  if (target === undefined || progress?.match !== core.log.lastIndex) return;
  const answers = core.now < after(progress.heardAt, core.options.electionTimeoutMs);
  if (answers) begin(core, leader, undefined, target);
}

function begin(core: Core, leader: Leader, ticket: Ticket | undefined, to: ServerId): void {
  const deadline = after(core.now, core.options.electionTimeoutMs);
  leader.transfer = {
    ticket,
    to,
    orderUntil: deadline,
    deadline,
    sentIndex: undefined,
    answered: false,
  };
  // Send a heartbeat now. The answer shows that the process of the target is running.
  leader.beatAt = core.now;
}

/** The best target: the voter with the longest log that is no witness. Voters that answer and have space on the disk are preferred. */
function furthest(core: Core, leader: Leader): ServerId | undefined {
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
 * Sends TimeoutNow to the target when it has all entries. With `again` the message is repeated, because it may be lost.
 * After one election timeout the leader gives up.
 *
 * The message is sent only if the target has just answered. Otherwise the process of the target may hang, and would
 * find the message much later, when it runs again. It would then depose the leader for no reason.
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
    // A TimeoutNow may still arrive. The target obeys only if its log ends exactly at the given index, so add an entry.
    if (transfer.sentIndex !== undefined) appendBarrier(core);
    return;
  }
  if (leader.progress.get(target.id)?.match !== log.lastIndex) return;
  // Wait until all proposals are committed. Otherwise the clients would not learn their outcome.
  if (core.commitIndex < log.lastIndex) return;
  const { lastIndex, lastTerm } = log;
  if (transfer.sentIndex === lastIndex && !again) return;
  if (!transfer.answered || core.now >= transfer.orderUntil) return;
  transfer.answered = false;
  transfer.sentIndex = lastIndex;
  // Until then the target may still obey.
  const obeyedUntil = after(core.now, longestGapMs(core));
  transfer.deadline = Math.max(transfer.deadline, obeyedUntil) as Instant;
  leader.looseTimeoutNow = { to: target.id, lastIndex };
  outbox.send(target, { kind: 'timeoutNow', term: currentTerm(core), lastIndex, lastTerm });
}

/**
 * Chooses the next leader when this leader was removed or demoted, and steps down. The voters then need not wait until
 * they notice that the leader is silent. The new leader must have the whole log. If no voter has it yet, there will be
 * a normal election.
 */
export function nameSuccessor(core: Core, leader: Leader): void {
  const { lastIndex, lastTerm } = core.log;
  const target = voters(core).find(
    ({ id }) => leader.progress.get(id)?.match === lastIndex && !isWitness(core, id),
  );
  if (target === undefined) return;
  core.outbox.send(target, { kind: 'timeoutNow', term: currentTerm(core), lastIndex, lastTerm });
}

/** A TimeoutNow is obeyed no more once its target's log has grown beyond it. */
function forgetTimeoutNow(leader: Leader): void {
  const loose = leader.looseTimeoutNow;
  if (loose === undefined) return;
  if ((leader.progress.get(loose.to)?.match ?? 0) > loose.lastIndex) {
    leader.looseTimeoutNow = undefined;
  }
}
