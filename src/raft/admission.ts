import type { Random } from '../base/random.ts';
import { type Admission, becomeFollower, type Core, currentTerm } from './core.ts';
import type { AppendEntries } from './messages.ts';
import type { Progress } from './progress.ts';
import type { Index, ServerId } from './types.ts';

/*
 * A server that has lost state may have forgotten votes, entries and its term. It could elect a
 * leader that lacks committed entries, or give a deposed leader a quorum. It therefore replicates,
 * but neither votes nor counts toward a quorum, until a leader admits it:
 *
 * 1. The server puts a nonce in its responses.
 * 2. The leader appends a barrier and commits it without the server. This proves that the leader
 *    is current. It also defeats any candidate that holds a forgotten vote, since that candidate
 *    lacks the barrier.
 * 3. Once the server has the barrier, and so every committed entry, the leader echoes the nonce.
 *
 * If so many servers run on outdated copies that no leader is left, as after a restore of all disks,
 * the newest log wins. An outdated server answers a vote request with its *consent*, which counts
 * only if every voter and every standby has voted or consented. No member then has a newer log or a
 * later term, so the winner needs no proof in step 2.
 */

export function newAdmission(random: Random, isOutdated = false): Admission {
  return { nonce: random.int(1, 2 ** 31 - 1), isOutdated, leader: undefined };
}

/** Handles the news that this server's data directory is behind what another member remembers. */
export function onOutdated(core: Core): void {
  if (core.admission !== undefined) return;
  if (upholdsLeader(core)) {
    admit(core);
    return;
  }
  core.admission = newAdmission(core.random, true);
  if (core.state.kind !== 'follower') becomeFollower(core, currentTerm(core), undefined);
}

/**
 * Returns whether this server has elected the present leader, and holds all that it has committed in
 * its term. The news then comes from another history, which yields (see contradiction.ts), and
 * waiting for admission would only take the leader's quorum away.
 */
function upholdsLeader({ commitIndex, leaderCommit, log, state, vote }: Core): boolean {
  if (state.kind === 'leader') return commitIndex >= state.barrierIndex;
  if (state.kind !== 'follower' || state.leader === undefined) return false;
  const isCaughtUp = commitIndex >= leaderCommit && log.termAt(commitIndex) === vote.term;
  return isCaughtUp && vote.votedFor === state.leader.id;
}

/**
 * Must be called on a new leader, which the election itself has admitted.
 * @param consents the nonces of the servers whose consent decided the election
 */
export function admitElectors(core: Core, consents: ReadonlyMap<ServerId, number>): void {
  const { state } = core;
  if (core.admission !== undefined) admit(core);
  if (state.kind !== 'leader') return;
  for (const [id, progress] of state.progress) {
    progress.admissionNonce = consents.get(id) ?? 0;
    if (consents.has(id)) progress.catchUpIndex = state.barrierIndex;
  }
}

/** Must be called on a follower for each AppendEntries from the current leader. */
export function noteAdmission(core: Core, message: AppendEntries): void {
  const { admission } = core;
  if (admission === undefined) return;
  const { admits, leaderCommit, prevIndex, term, wantsStanding } = message;
  if (admits === admission.nonce) admit(core);
  else if (admission.leader?.term !== term) {
    const catchUpTo = wantsStanding ? undefined : (Math.max(prevIndex, leaderCommit, 1) as Index);
    admission.leader = { term, catchUpTo };
  }
}

/**
 * C servers admit nobody. Under such a leader, a follower votes again
 * once it has all the entries that the leader expected it to have.
 */
export function admitIfCaughtUp(core: Core): void {
  const leader = core.admission?.leader;
  if (leader?.catchUpTo === undefined || leader.term !== currentTerm(core)) return;
  if (core.log.durableIndex >= leader.catchUpTo) admit(core);
}

function admit(core: Core): void {
  core.admission = undefined;
  core.outbox.admit(core.vote);
}

/**
 * Records the nonce in a follower's response, or 0 if it has none. Returns true if this begins an
 * admission, in which case the leader must append a barrier.
 */
export function beginsAdmission({ log }: Core, progress: Progress, nonce: number): boolean {
  progress.awaitsAdmission = nonce !== 0;
  progress.isEchoDue = nonce !== 0;
  if (nonce === 0 || nonce === progress.admissionNonce) return false;
  progress.admissionNonce = nonce;
  progress.admissionIndex = (log.lastIndex + 1) as Index;
  return true;
}

/** Returns whether the leader's next message should admit this follower. */
export function mayAdmit({ commitIndex }: Core, progress: Progress): boolean {
  if (!progress.isEchoDue || progress.match < progress.catchUpIndex) return false;
  return Math.min(commitIndex, progress.match) >= progress.admissionIndex;
}
