import { after, becomeFollower, type Core, currentTerm, forever } from './core.ts';
import type { Contradiction, Sender } from './events.ts';
import type { AppendEntries, InstallSnapshot } from './messages.ts';
import type { EntryName, Index } from './types.ts';

/*
 * Raft relies on disks that keep what they have acknowledged. When a data directory is replaced by an older copy, a leader can be elected
 * that lacks committed entries, and the cluster has two histories. A server with the other history cannot follow that leader: its state
 * machine has applied entries that the leader does not have. Such a server takes no more part, and its log stays as it is.
 */

/** Why this server cannot have the history of the leader that has sent `message`. Undefined: nothing speaks against it. */
export function contradictionIn(
  core: Core,
  leader: Sender,
  message: AppendEntries | InstallSnapshot,
): string | undefined {
  if (hasOtherLeader(core, leader, message) && core.log.lastTerm === message.term) {
    return `this server has entries of another leader of term ${message.term}`;
  }
  const committed = knownCommitted(core);
  const differs = (entry: EntryName): boolean => contradicts(core, committed, entry);
  const found =
    message.kind === 'installSnapshot'
      ? [message.snapshot.meta].find(differs)
      : ([{ index: message.prevIndex, term: message.prevTerm }].find(differs) ??
        message.entries.find(differs));
  return found && `its entry ${found.index} of term ${found.term} contradicts a committed one`;
}

/** Whether another server than `leader` has led the term of the message. A voter has then forgotten its vote. */
function hasOtherLeader(
  { lastLeader }: Core,
  leader: Sender,
  { term }: AppendEntries | InstallSnapshot,
): boolean {
  return lastLeader?.term === term && lastLeader.id !== leader.id;
}

/** Whether this server leads the term of the message, or still hears another server that does. */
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

/** After a start the commit index is that of the snapshot, but the last run may have left a note of a later one. */
function knownCommitted({ commitIndex, log, options }: Core): Index {
  const noted = options.committedBefore;
  const isLater = noted !== undefined && noted.index > commitIndex;
  return isLater && log.termAt(noted.index) === noted.term ? noted.index : commitIndex;
}

function contradicts({ log }: Core, committed: Index, { index, term }: EntryName): boolean {
  if (index > committed || term === 0) return false;
  const own = log.termAt(index);
  if (own !== undefined) return own !== term;
  // The snapshot has the entry. Terms only rise along a log, except that the recovery of C dqlite appends an entry of term 1.
  const newest = log.snapshot?.term ?? 0;
  return term > newest && newest > 1;
}

/** From now on this server neither follows nor votes. */
export function withdraw(core: Core, contradiction: Contradiction): void {
  becomeFollower(core, contradiction.term, undefined);
  core.contradiction = contradiction;
  core.inquiry = undefined;
  if (core.state.kind === 'follower') core.state.electionAt = forever;
}
