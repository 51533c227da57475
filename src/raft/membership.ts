import type { ErrorName } from '../base/errors.ts';
import { encodeConfiguration } from '../protocol/configuration.ts';
import {
  after,
  becomeFollower,
  type Core,
  currentTerm,
  findServer,
  isVoter,
  isWitness,
  type Leader,
  type PendingChange,
  servers,
  voters,
} from './core.ts';
import type { Change, Ticket } from './events.ts';
import { trackMembers } from './leadership.ts';
import { knowsCommitted } from './reads.ts';
import { remainingVoters } from './remaining-voters.ts';
import { appendEntry, sendHeartbeat } from './replication.ts';
import { nameSuccessor } from './transfer.ts';
import type { Configuration, Index, Server, ServerId } from './types.ts';

/**
 * Handles a membership change request. Only one change runs at a time, and each affects a single
 * server (Raft dissertation, section 4.1). A change must wait until this term's first entry is
 * committed, because until then other servers may still be using an earlier leader's uncommitted
 * configuration.
 */
export function onChange(core: Core, ticket: Ticket, change: Change): void {
  const why = refusal(core, change);
  if (why !== undefined || core.state.kind !== 'leader') {
    core.outbox.refuse(ticket, why ?? 'notLeader');
    return;
  }
  const index = 0 as Index;
  const pending: PendingChange = {
    ticket,
    change,
    phase: 'held',
    askedAt: core.now,
    askedIndex: core.log.lastIndex,
    target: index,
    round: 0,
    roundAt: core.now,
    index,
  };
  core.state.change = pending;
  // If it is not yet known whether the voters that remain after the change could form a quorum,
  // send heartbeats now. Their responses will show which voters are alive.
  const { verdict } = remainingVoters(core, core.state, pending);
  if (verdict === 'unclear') core.state.beatAt = core.now;
}

function refusal(core: Core, change: Change): ErrorName | undefined {
  const { state } = core;
  if (state.kind !== 'leader') return 'notLeader';
  if (state.transfer !== undefined) return 'serverNotLeader';
  if (state.change !== undefined) return 'changeInProgress';
  return reasonToReject(core, change);
}

/**
 * Returns the reason why the change is invalid for the current membership, or undefined if it is
 * valid.
 */
function reasonToReject(core: Core, change: Change): ErrorName | undefined {
  const member = findServer(core, change.id);
  switch (change.kind) {
    case 'add': {
      if (change.id === 0n) return 'badServerId';
      if (member !== undefined) return 'duplicateServerId';
      const taken = servers(core).some((server) => server.address === change.address);
      return taken ? 'duplicateServerAddress' : undefined;
    }
    case 'assign':
      if (member === undefined) return 'serverNotFound';
      if (member.role === change.role) return 'badServerRole';
      return isLastVoter(core, member) ? 'lastVoter' : undefined;
    case 'remove':
      if (member === undefined) return 'badServerId';
      return isLastVoter(core, member) ? 'lastVoter' : undefined;
    case 'replace':
      if (member === undefined) return 'badServerId';
      if (findServer(core, change.by) !== undefined) return 'duplicateServerId';
      // Reject the replacement only if it would leave no voter at all. Unlike a removal, it may
      // temporarily leave only witnesses (voters that serve no clients), because a witness can act
      // as leader and promote the new server.
      return member.role === 'voter' && voters(core).length === 1 ? 'lastVoter' : undefined;
    case 'move':
      return member === undefined ? 'badServerId' : undefined;
  }
}

/**
 * Returns whether `server` must remain a voter, because it is the only voter, or the only one that
 * is not a witness. Witnesses alone could elect a leader, but a witness does not serve clients.
 */
function isLastVoter(core: Core, server: Server): boolean {
  if (server.role !== 'voter') return false;
  const others = voters(core).filter(({ id }) => id !== server.id);
  if (isWitness(core, server.id)) return others.length === 0;
  return others.every(({ id }) => isWitness(core, id));
}

/** Advances the pending change as far as possible. */
export function advanceChange(core: Core, leader: Leader): void {
  const pending = leader.change;
  if (pending === undefined || leader.transfer !== undefined) return;
  if (pending.phase === 'held') start(core, leader, pending);
  if (pending.phase === 'catchUp') catchUp(core, leader, pending);
  if (pending.phase === 'appended' && core.appliedIndex >= pending.index) {
    leader.change = undefined;
    core.outbox.done(pending.ticket, pending.index);
  }
}

/**
 * Returns whether a new server can decode everything that it will receive: the latest snapshot and
 * the entries after it.
 */
function isReadable({ log }: Core, change: Change): boolean {
  const isNew = change.kind === 'add' || change.kind === 'replace';
  return !isNew || change.knowsExtensions === true || log.lastIndexBeyond(0) <= log.snapshotIndex;
}

function start(core: Core, leader: Leader, pending: PendingChange): void {
  if (!knowsCommitted(core, leader)) return;
  const { change } = pending;
  const why = reasonToReject(core, change);
  if (why !== undefined) {
    refuse(core, leader, pending, why);
    return;
  }
  if (!isReadable(core, change)) {
    core.snapshots.wanted = true;
    return;
  }
  const left = remainingVoters(core, leader, pending);
  if (left.verdict === 'unclear') return;
  if (left.verdict === 'tooFew') {
    refuse(core, leader, pending, 'noMajorityLeft', left.detail);
    return;
  }
  const progress = leader.progress.get(change.id);
  const promotes = change.kind === 'assign' && change.role === 'voter';
  if (!promotes || progress === undefined) {
    append(core, leader, pending);
    return;
  }
  pending.phase = 'catchUp';
  pending.target = core.log.lastIndex;
  pending.round = 1;
  pending.roundAt = core.now;
  progress.heardAt = core.now;
  // Send a heartbeat now. If the server being promoted is a spare, it has received no messages so
  // far, and its response will reveal which entries it needs.
  leader.beatAt = core.now;
}

/**
 * Catches up the server being promoted to voter, in rounds. A round ends when the server has every
 * entry that existed when the round began. Once a round takes less than an election timeout, the
 * server is close enough to be promoted: it will not delay commits any longer than an election
 * would (Raft dissertation, section 4.2.1).
 */
function catchUp(core: Core, leader: Leader, pending: PendingChange): void {
  const { options } = core;
  const progress = leader.progress.get(pending.change.id);
  // A server that cannot vote yet has not caught up: promoting it could cost the quorum.
  const match = progress === undefined || progress.awaitsAdmission ? 0 : progress.match;
  const tookMs = core.now - pending.roundAt;
  const slow = tookMs >= options.electionTimeoutMs;
  if (match >= core.log.lastIndex) {
    append(core, leader, pending);
    return;
  }
  if (match < pending.target) {
    const last = pending.round >= options.maxCatchUpRounds && slow;
    if (last || tookMs >= options.maxCatchUpRoundMs) refuse(core, leader, pending, 'noConnection');
    return;
  }
  if (!slow) {
    append(core, leader, pending);
    return;
  }
  if (pending.round >= options.maxCatchUpRounds) {
    refuse(core, leader, pending, 'noConnection');
    return;
  }
  pending.round++;
  pending.roundAt = core.now;
  pending.target = core.log.lastIndex;
}

function refuse(
  core: Core,
  leader: Leader,
  pending: PendingChange,
  why: ErrorName,
  detail?: string,
): void {
  leader.change = undefined;
  core.outbox.refuse(pending.ticket, why, detail);
}

/**
 * Appends the new configuration to the log. It takes effect immediately, before it is committed
 * (Raft paper, section 6).
 */
function append(core: Core, leader: Leader, pending: PendingChange): void {
  const server = findServer(core, pending.change.id);
  const data = encodeConfiguration(changed({ servers: servers(core) }, pending.change));
  const index = appendEntry(core, 'change', data);
  pending.index = index;
  pending.phase = 'appended';
  const own = findServer(core, core.options.id);
  if (own !== undefined && own.address !== leader.self.address) {
    leader.self = { ...leader.self, address: own.address };
  }
  if (server !== undefined && server.id !== core.options.id && isLeaving(core, server)) {
    const deadline = after(core.now, core.options.electionTimeoutMs);
    leader.parting = { server, index, deadline };
  }
  trackMembers(core, leader);
}

/** Returns whether the change stops replication to `server`. */
function isLeaving(core: Core, server: Server): boolean {
  const now = findServer(core, server.id);
  return server.role !== 'spare' && (now === undefined || now.role === 'spare');
}

/**
 * Stops replicating to a departed server once it has learned of the change, or after one election
 * timeout.
 */
export function advanceParting(core: Core, leader: Leader): void {
  const { parting } = leader;
  if (parting === undefined) return;
  const progress = leader.progress.get(parting.server.id);
  const knows = (progress?.match ?? 0) >= parting.index && core.commitIndex >= parting.index;
  if (!knows && core.now < parting.deadline) return;
  if (knows && progress !== undefined) sendHeartbeat(core, leader, parting.server, progress);
  leader.parting = undefined;
  trackMembers(core, leader);
}

/** Returns the configuration that results from the change. */
function changed({ servers: all }: Configuration, change: Change): Configuration {
  switch (change.kind) {
    case 'add':
      return { servers: [...all, { id: change.id, address: change.address, role: 'spare' }] };
    case 'assign':
      return { servers: withChanged(all, change.id, { role: change.role }) };
    case 'remove':
      return { servers: all.filter((server) => server.id !== change.id) };
    case 'replace':
      return { servers: withChanged(all, change.id, { id: change.by, role: 'spare' }) };
    case 'move':
      return { servers: moved(all, change.id, change.address) };
  }
}

/**
 * Returns the member list with the address of server `id` changed to `address`. No two members may
 * ever share an address, so if another member is listed at `address` (the two may have swapped), it
 * is given the old address of server `id`.
 */
function moved(all: readonly Server[], id: ServerId, address: string): Server[] {
  const former = all.find((server) => server.id === id)?.address ?? address;
  const exchanged = all.map((server) =>
    server.address === address ? { ...server, address: former } : server,
  );
  return withChanged(exchanged, id, { address });
}

function withChanged(all: readonly Server[], id: ServerId, fields: Partial<Server>): Server[] {
  return all.map((server) => (server.id === id ? { ...server, ...fields } : server));
}

/**
 * Returns whether this leader must step down because it is no longer a voter. It "steps down
 * (returns to follower state) once it has committed" the entry with that change (Raft paper,
 * section 6).
 */
export function isDeposed(core: Core): boolean {
  return !isVoter(core) && core.appliedIndex >= core.log.configuration.index;
}

/**
 * Makes a leader that is no longer a voter step down, after choosing a successor. The other servers
 * must already have been told that the membership change is committed.
 */
export function depose(core: Core, leader: Leader): void {
  nameSuccessor(core, leader);
  becomeFollower(core, currentTerm(core), undefined);
}
