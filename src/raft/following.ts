import { WireError } from '../base/errors.ts';
import { decodeConfiguration } from '../protocol/configuration.ts';
import type { Standing } from '../protocol/peer-messages.ts';
import { noteAdmission } from './admission.ts';
import { noteContact } from './contact.ts';
import { contradictionIn, isSecondLeader, withdraw } from './contradiction.ts';
import { after, becomeFollower, type Core, currentTerm } from './core.ts';
import type { Sender, Ticket } from './events.ts';
import type { AppendEntries, InstallSnapshot } from './messages.ts';
import type { Entry, EntryName, Index, ServerId, Term } from './types.ts';

/**
 * Handles entries or a heartbeat from the leader (Raft paper, section 5.3). The response is sent
 * once the entries are durable.
 */
export function onAppendEntries(core: Core, from: Sender, message: AppendEntries): void {
  if (message.term < currentTerm(core)) {
    // Reject the message, and respond with round 0 (none) instead of echoing its round number.
    // Round numbers restart in each term, so if the sender has since been reelected, it could
    // mistake the old number for one from its new term.
    // On the wire, a rejection of index 0 is an acceptance, so it must not vouch for any entry.
    const lastIndex = message.prevIndex === 0 ? message.prevIndex : core.log.lastIndex;
    respond(core, from, message.prevIndex, lastIndex, 0, message);
    return;
  }
  if (!mayFollow(core, from, message)) return;
  follow(core, from, message.term, message);
  noteAdmission(core, message);
  core.leaderCommit = message.leaderCommit;
  const { log } = core;
  const { prevIndex, prevTerm, round } = message;
  // Raft's consistency check: the local log must have entry `prevIndex` with term `prevTerm`. The
  // check is skipped if that entry is committed, because every later leader must have it, and
  // `mayFollow` has already looked for a conflict among the committed entries.
  if (prevIndex > core.commitIndex && log.termAt(prevIndex) !== prevTerm) {
    respond(core, from, prevIndex, log.conflictHintIndex(prevIndex, prevTerm), round, message);
    return;
  }
  const entries = core.lacksSpace ? essentialEntries(core, message) : message.entries;
  const appended = appendNew(core, entries);
  const vouched = Math.max(prevIndex + entries.length, core.commitIndex) as Index;
  core.commitIndex = Math.max(core.commitIndex, Math.min(message.leaderCommit, vouched)) as Index;
  const durable = appended ? vouched : (Math.min(vouched, log.durableIndex) as Index);
  // `hasReaders` asks the leader to send entries immediately, because local reads are waiting for
  // them. Set it only if the leader's message has the `hasShortLease` flag. A leader that omits
  // that flag runs C dqlite.
  const hasReaders = message.hasShortLease && core.now < core.hasReadersUntil;
  respond(core, from, 0 as Index, durable, round, message, hasReaders);
}

/**
 * Returns the entries of the message that this server still accepts when its disk is full. The log
 * files that it has already preallocated are kept for entries that the cluster cannot do without,
 * because a write that blocks on a full disk would also block votes. These entries are:
 *
 * - Barriers (no-op entries) and membership changes. They are small, and without them no leader
 *   could serve reads and no server with free space could join.
 * - Commands that are not committed yet. They may need this server to reach a quorum, and until
 *   they commit, no later barrier can. There are few of them, because the leader stops proposing
 *   once it learns of full disks. A leader running C dqlite never learns of full disks, so its
 *   commands are not accepted. Its messages are recognizable because their `round` is 0.
 */
function essentialEntries(
  { commitIndex, log }: Core,
  { entries, leaderCommit, round }: AppendEntries,
): readonly Entry[] {
  const mayBeNeeded = (index: Index): boolean => round > 0 && index > leaderCommit;
  const first = entries.findIndex(
    ({ index, term, type }) =>
      type === 'command' &&
      index > commitIndex &&
      log.termAt(index) !== term &&
      !mayBeNeeded(index),
  );
  return first === -1 ? entries : entries.slice(0, first);
}

/**
 * Returns whether this server may accept a message from a leader whose term is not stale. If it
 * returns false, either the message was invalid and has been ignored, or this server has withdrawn
 * from the cluster because of a conflicting history.
 */
function mayFollow(core: Core, from: Sender, message: AppendEntries | InstallSnapshot): boolean {
  const wrong = reasonToIgnore(core, from, message);
  if (wrong !== undefined) {
    core.outbox.ignore(from, wrong);
    return false;
  }
  const why = contradictionIn(core, from, message);
  if (why !== undefined) {
    withdraw(core, { leader: from.address, term: message.term, why });
    return false;
  }
  core.lastLeader = { id: from.id, term: message.term };
  return true;
}

/**
 * Returns the reason why no correct leader would send this message, or undefined if it is valid.
 */
function reasonToIgnore(
  core: Core,
  from: Sender,
  message: AppendEntries | InstallSnapshot,
): string | undefined {
  if (isSecondLeader(core, from, message)) return 'another leader in our own term';
  if (message.kind === 'installSnapshot') {
    const isLater = message.snapshot.meta.term > message.term;
    return isLater ? 'a snapshot of a later term than its leader' : undefined;
  }
  for (const [offset, entry] of message.entries.entries()) {
    if (entry.index !== message.prevIndex + 1 + offset) return 'entries out of order';
    if (entry.term > message.term) return 'an entry of a later term than its leader';
    if (entry.type === 'change' && !isConfiguration(entry)) return 'an undecodable configuration';
  }
  return undefined;
}

function isConfiguration(entry: Entry): boolean {
  try {
    decodeConfiguration(entry.data);
    return true;
  } catch (error) {
    if (error instanceof WireError) return false;
    throw error;
  }
}

/**
 * Accepts `leader` as the leader of `term` and resets the election timer. Only AppendEntries
 * messages announce the length of the leader's lease.
 */
function follow(
  core: Core,
  leader: Sender,
  term: Term,
  lease?: Pick<AppendEntries, 'hasShortLease' | 'timeoutStep'>,
): void {
  const { options, timing } = core;
  core.hasYielded = false;
  core.inquiry = undefined;
  if (term > currentTerm(core) || core.state.kind !== 'follower') {
    becomeFollower(core, term, leader);
  }
  noteContact(core, leader.id, term);
  if (lease !== undefined) timing.announce(lease.timeoutStep);
  const { state } = core;
  if (state.kind !== 'follower') return;
  const known = state.leader;
  if (known?.id !== leader.id || known.address !== leader.address) state.leader = leader;
  state.suspected = false;
  state.heardAt = core.now;
  state.postponed = false;
  state.promiseMs = timing.connectedPromiseMs;
  const usualMs = lease?.hasShortLease ? options.promiseMs : options.electionTimeoutMs;
  state.leaderLeasePromiseMs = timing.leaderLeasePromiseMs(usualMs);
  state.electionAt = after(core.now, timing.silenceMs(state.jitter, core.now));
}

/**
 * Handles the arrival of part of a message from `peer`. On a slow link, receiving a single message
 * can take longer than the election timeout. If `peer` is the leader, it is evidently alive, so the
 * time since its last complete message is recorded as a network delay, which lengthens the adaptive
 * election timeout.
 */
export function onMessageArriving({ now, state, timing }: Core, peer: ServerId): void {
  if (state.kind !== 'follower' || state.leader?.id !== peer || state.suspected) return;
  timing.noteStall(now - state.heardAt, now);
  const electionAt = after(state.heardAt, timing.silenceMs(state.jitter, now));
  if (electionAt > state.electionAt) state.electionAt = electionAt;
}

/**
 * Appends the entries that this server is missing, and returns false if there are none. "If an
 * existing entry conflicts with a new one (same index but different terms), delete the existing
 * entry and all that follow it. Append any new entries not already in the log" (Raft paper, figure
 * 2).
 */
function appendNew(core: Core, entries: readonly Entry[]): boolean {
  const { log, outbox } = core;
  const first = entries.findIndex(
    (entry) => entry.index > core.commitIndex && log.termAt(entry.index) !== entry.term,
  );
  if (first === -1) return false;
  const index = entries[first]?.index ?? (0 as Index);
  if (index <= log.lastIndex) {
    core.unappliedBytes -= log.bytesFrom(index);
    log.truncateFrom(index);
    outbox.truncate(index);
  }
  for (const entry of entries.slice(first)) {
    log.append(entry);
    outbox.append(entry);
    core.unappliedBytes += log.weightOf(entry);
  }
  return true;
}

/**
 * How long after a read a follower keeps asking the leader to send entries immediately rather than
 * in batches. The first read after this period may have to wait for a batch (see batching.ts).
 */
export const readersRememberedMs = 60_000;

/**
 * Handles the news that `entry` is committed, which a follower gets from the leader in order to
 * serve a read. The request `ticket` completes immediately, and the caller then waits for the entry
 * to be applied before it reads.
 */
export function onCommitted(core: Core, ticket: Ticket, entry: EntryName): void {
  core.outbox.done(ticket, entry.index);
  core.hasReadersUntil = after(core.now, readersRememberedMs);
  if (entry.index > (core.heardCommitted?.index ?? core.commitIndex)) core.heardCommitted = entry;
}

/**
 * Advances the commit index to an entry that is known to be committed, once that entry is in the
 * local log.
 */
export function useCommitted(core: Core, { index, term }: EntryName): void {
  // Do nothing if the local entry is missing or has a different term. In the latter case, the
  // leader is going to overwrite it.
  if (index > core.commitIndex && core.log.termAt(index) !== term) return;
  core.commitIndex = Math.max(core.commitIndex, index) as Index;
  core.heardCommitted = undefined;
}

/** Responds to the leader. `rejected` is 0 if the message was accepted. */
function respond(
  core: Core,
  to: Sender,
  rejected: Index,
  lastIndex: Index,
  round: number,
  request?: AppendEntries,
  hasReaders = false,
): void {
  const { lacksSpace } = core;
  const term = currentTerm(core);
  core.outbox.sendDurably(to, {
    kind: 'appendEntriesResult',
    term,
    rejected,
    lastIndex,
    round,
    lacksSpace,
    hasReaders,
    standing: standingFor(core, request),
  });
}

/**
 * Returns how far the leader can rely on this server, or undefined if it would not understand.
 * @param request undefined for a snapshot, whose response renews no lease
 */
function standingFor(
  { admission, options, state }: Core,
  request: AppendEntries | undefined,
): Standing | undefined {
  const isWanted =
    request === undefined
      ? admission !== undefined && admission.leader?.catchUpTo === undefined
      : request.wantsStanding;
  if (!isWanted) return undefined;
  const promiseMs = state.kind === 'follower' ? state.leaderLeasePromiseMs : 0;
  return {
    promiseMs: Math.floor(Math.min(promiseMs, options.maxPromiseMs)),
    admissionNonce: admission?.nonce ?? 0,
  };
}

/**
 * Handles a snapshot from the leader (Raft paper, section 7). By this point, it has been fully
 * received into a temporary file.
 */
export function onInstallSnapshot(core: Core, from: Sender, message: InstallSnapshot): void {
  const { log, outbox } = core;
  const { snapshot, term } = message;
  const { index } = snapshot.meta;
  // A response must not conceal that this server awaits admission, and only an AppendEntries shows
  // whether the leader can be told.
  if (core.admission !== undefined && core.admission.leader?.term !== term) {
    outbox.discard(snapshot);
    return;
  }
  if (term < currentTerm(core)) {
    outbox.discard(snapshot);
    respond(core, from, index, log.lastIndex, 0);
    return;
  }
  if (!mayFollow(core, from, message)) {
    outbox.discard(snapshot);
    return;
  }
  follow(core, from, term);
  if (index <= core.commitIndex || log.termAt(index) === snapshot.meta.term) {
    outbox.discard(snapshot);
    core.commitIndex = Math.max(core.commitIndex, index) as Index;
    respond(core, from, 0 as Index, Math.min(index, log.durableIndex) as Index, 0);
    return;
  }
  log.resetTo(snapshot.meta);
  outbox.install(snapshot);
  core.commitIndex = index;
  core.appliedIndex = index;
  core.unappliedBytes = 0;
  core.snapshots.gate.restored();
  respond(core, from, 0 as Index, index, 0);
}

/**
 * Treats an incoming snapshot chunk as a heartbeat, because real heartbeats are queued behind the
 * snapshot.
 */
export function onSnapshotArriving(core: Core, from: Sender, term: Term): void {
  if (term < currentTerm(core)) return;
  if (core.state.kind === 'leader' && term === currentTerm(core)) return;
  follow(core, from, term);
}
