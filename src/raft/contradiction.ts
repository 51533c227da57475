import { encodeConfiguration } from '../protocol/configuration.ts';
import { after, becomeFollower, type Core, currentTerm, forever } from './core.ts';
import type { Contradiction, Sender } from './events.ts';
import type { AppendEntries, InstallSnapshot } from './messages.ts';
import type { EntryName, Index, SnapshotMeta } from './types.ts';

/*
 * Raft assumes that a disk never loses acknowledged writes. If a data directory is replaced with an
 * older copy, a leader that is missing committed entries can be elected, and the cluster's history
 * diverges. A server on the other branch cannot follow that leader, because its state machine has
 * applied entries that the leader does not have. Such a server withdraws from the cluster and
 * leaves its log untouched.
 */

/**
 * Returns the reason why this server's history conflicts with that of the leader that sent
 * `message`, or undefined if there is no sign of a conflict.
 */
export function contradictionIn(
  core: Core,
  leader: Sender,
  message: AppendEntries | InstallSnapshot,
): string | undefined {
  if (hasOtherLeader(core, leader, message) && core.log.lastTerm === message.term) {
    return `this server has entries of another leader of term ${message.term}`;
  }
  const committed = knownCommitted(core);
  if (
    message.kind === 'installSnapshot' &&
    hasOtherChange(core, committed, message.snapshot.meta)
  ) {
    return `its change of members in entry ${message.snapshot.meta.configurationIndex} contradicts a committed entry`;
  }
  const differs = (entry: EntryName): boolean => contradicts(core, committed, entry);
  const found =
    message.kind === 'installSnapshot'
      ? [message.snapshot.meta].find(differs)
      : ([{ index: message.prevIndex, term: message.prevTerm }].find(differs) ??
        message.entries.find(differs));
  return found && `its entry ${found.index} of term ${found.term} contradicts a committed one`;
}

/**
 * Handles the news that another member follows a leader which has committed `entry` in its own term.
 * A returning server on another branch withdraws at once. Its term may be the higher one, with which
 * it would otherwise replace the history of the running cluster.
 */
export function onLedElsewhere(core: Core, from: Sender, entry: EntryName): void {
  const { log, state } = core;
  if (state.kind === 'leader' || (state.kind === 'follower' && state.leader !== undefined)) return;
  // A leader of a later term would have had that entry. C dqlite's recovery reuses term 1.
  const own = log.termAt(Math.min(entry.index, log.lastIndex) as Index) ?? 0;
  const isForked = own > entry.term || contradicts(core, knownCommitted(core), entry);
  if (!isForked || entry.term < 2 || core.contradiction !== undefined) return;
  const why = `its entry ${entry.index} of term ${entry.term} contradicts a committed one`;
  withdraw(core, { leader: from.address, term: entry.term, why });
}

/**
 * Returns whether a server other than `leader` has already led the message's term. Two leaders in
 * one term are only possible if some voter has lost the record of its vote.
 */
function hasOtherLeader(
  { lastLeader }: Core,
  leader: Sender,
  { term }: AppendEntries | InstallSnapshot,
): boolean {
  return lastLeader?.term === term && lastLeader.id !== leader.id;
}

/**
 * Returns whether the message's term already has a live leader: either this server, or another one
 * that it still hears from.
 */
export function isSecondLeader(
  core: Core,
  leader: Sender,
  message: AppendEntries | InstallSnapshot,
): boolean {
  const { state } = core;
  if (message.term !== currentTerm(core)) return false;
  if (state.kind !== 'follower') return state.kind === 'leader';
  return hasOtherLeader(core, leader, message) && core.now < after(state.heardAt, state.promiseMs);
}

/**
 * Returns the highest index known to be committed. After a restart, the commit index falls back to
 * the snapshot's index, but the previous run may have recorded a higher one.
 */
function knownCommitted({ commitIndex, log, options }: Core): Index {
  const noted = options.committedBefore;
  const isLater = noted !== undefined && noted.index > commitIndex;
  return isLater && log.termAt(noted.index) === noted.term ? noted.index : commitIndex;
}

/**
 * Returns whether the snapshot's members changed in an entry at which this server has committed
 * something else. That reveals a fork even after the leader has compacted the entries around it.
 */
function hasOtherChange({ log }: Core, committed: Index, meta: SnapshotMeta): boolean {
  const { configuration, index } = log.configuration;
  if (meta.configurationIndex <= index || meta.configurationIndex > committed) return false;
  // A rebuilt snapshot may give its own index for unchanged members.
  return !encodeConfiguration(meta.configuration).equals(encodeConfiguration(configuration));
}

function contradicts({ log }: Core, committed: Index, { index, term }: EntryName): boolean {
  if (index > committed || term === 0) return false;
  const own = log.termAt(index);
  if (own !== undefined) return own !== term;
  // The local entry at `index` has been compacted into the snapshot, so its term is unknown, but it
  // cannot exceed the snapshot's term because terms never decrease along a log. A higher `term` is
  // therefore a conflict. A snapshot with term 1 is exempt, because C dqlite's recovery procedure
  // appends an entry with term 1 regardless of the terms before it.
  const newest = log.snapshot?.term ?? 0;
  return term > newest && newest > 1;
}

/** Withdraws this server from the cluster: from now on, it neither follows a leader nor votes. */
export function withdraw(core: Core, contradiction: Contradiction): void {
  becomeFollower(core, contradiction.term, undefined);
  core.contradiction = contradiction;
  core.inquiry = undefined;
  if (core.state.kind === 'follower') core.state.electionAt = forever;
}
