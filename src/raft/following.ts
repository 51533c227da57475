import { WireError } from '../base/errors.ts';
import { decodeConfiguration } from '../protocol/configuration.ts';
import { noteContact } from './contact.ts';
import { contradictionIn, isSecondLeader, withdraw } from './contradiction.ts';
import { after, becomeFollower, type Core, currentTerm } from './core.ts';
import type { Sender, Ticket } from './events.ts';
import type { AppendEntries, InstallSnapshot } from './messages.ts';
import type { Entry, EntryName, Index, ServerId, Term } from './types.ts';

/**
 * Handles entries or a heartbeat of the leader (Raft paper, section 5.3). The answer is sent when the entries are on
 * the disk.
 */
export function onAppendEntries(core: Core, from: Sender, message: AppendEntries): void {
  if (message.term < currentTerm(core)) {
    // Answer with round 0. The round of this message belongs to an old leadership. If the sender is the leader again,
    // it could take the number for a round of its new leadership.
    answer(core, from, message.prevIndex, core.log.lastIndex, 0);
    return;
  }
  if (!mayFollow(core, from, message)) return;
  follow(core, from, message.term, message);
  core.leaderCommit = message.leaderCommit;
  const { log } = core;
  const { prevIndex, prevTerm, round } = message;
  // Every later leader has all entries that are committed here, and `mayFollow` has compared them.
  if (prevIndex > core.commitIndex && log.termAt(prevIndex) !== prevTerm) {
    answer(core, from, prevIndex, log.agreeableIndex(prevIndex, prevTerm), round);
    return;
  }
  const entries = core.lacksSpace ? essentialEntries(core, message) : message.entries;
  const appended = appendNew(core, entries);
  const vouched = Math.max(prevIndex + entries.length, core.commitIndex) as Index;
  core.commitIndex = Math.max(core.commitIndex, Math.min(message.leaderCommit, vouched)) as Index;
  const durable = appended ? vouched : (Math.min(vouched, log.durableIndex) as Index);
  // Leaders without a short lease are older, and would misread the answer.
  const hasReaders = message.hasShortLease && core.now < core.hasReadersUntil;
  answer(core, from, 0 as Index, durable, round, hasReaders);
}

/**
 * The entries that a server with a full disk accepts. It saves its spare segments for those that the
 * cluster cannot do without, because votes would have to wait behind a write that finds no space.
 *
 * Barriers and membership changes are small: without them no leader could answer reads, and no
 * server with space could join. Uncommitted commands may need this server for their quorum, and
 * every later barrier waits behind them. There are few of them, because the leader stops proposing
 * when it hears of full disks. A C leader, whose messages have no round, never hears of that.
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

/** Whether this server may accept a message of a leader whose term is not old. If not, it has ignored the message, or has withdrawn. */
function mayFollow(core: Core, from: Sender, message: AppendEntries | InstallSnapshot): boolean {
  const wrong = flaw(core, from, message);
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

/** Why a correct leader would never send this message; undefined if the message is correct. */
function flaw(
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
    if (entry.index !== message.prevIndex + 1 + offset) return 'entries without order';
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
 * Accepts `leader` as the leader of `term`, and restarts the election timer. Only AppendEntries
 * say how long the leader's lease is.
 */
function follow(
  core: Core,
  leader: Sender,
  term: Term,
  lease?: Pick<AppendEntries, 'hasShortLease' | 'timeoutStep'>,
): void {
  const { options, timing } = core;
  core.gaveWay = false;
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
  state.leasePromiseMs = timing.leasePromiseMs(usualMs);
  state.electionAt = after(core.now, timing.silenceMs(state.jitter, core.now));
}

/**
 * Handles a part of a message from `peer`. On a slow link one message can take longer than the
 * quick election timeout, so the time that it has taken so far counts as a stall of a live leader.
 */
export function onMessageArriving({ now, state, timing }: Core, peer: ServerId): void {
  if (state.kind !== 'follower' || state.leader?.id !== peer || state.suspected) return;
  timing.noteStall(now - state.heardAt, now);
  const electionAt = after(state.heardAt, timing.silenceMs(state.jitter, now));
  if (electionAt > state.electionAt) state.electionAt = electionAt;
}

/**
 * Adds the entries that this server does not have. Returns false if there are none. "If an existing entry conflicts
 * with a new one (same index but different terms), delete the existing entry and all that follow it. Append any new
 * entries not already in the log" (Raft paper, figure 2).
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
    core.unappliedBytes += entry.data.length;
  }
  return true;
}

/** After a read the leader sends each entry at once for this time. The first read after that may wait for a batch (batching.ts). */
const readersRememberedMs = 60_000;

/** Remembers that this entry is committed. The ticket is done at once: a read waits until the entry is applied. */
export function onCommitted(core: Core, ticket: Ticket, entry: EntryName): void {
  core.outbox.done(ticket, entry.index);
  core.hasReadersUntil = after(core.now, readersRememberedMs);
  if (entry.index > (core.heardCommitted?.index ?? core.commitIndex)) core.heardCommitted = entry;
}

/** Commits up to an entry that is known to be committed, as soon as this server has it. */
export function useCommitted(core: Core, { index, term }: EntryName): void {
  // An entry of another term would be one that the leader replaces.
  if (index > core.commitIndex && core.log.termAt(index) !== term) return;
  core.commitIndex = Math.max(core.commitIndex, index) as Index;
  core.heardCommitted = undefined;
}

/** Answers the leader. `rejected` is 0 if its message was accepted. */
function answer(
  core: Core,
  to: Sender,
  rejected: Index,
  lastIndex: Index,
  round: number,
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
  });
}

/** Handles a snapshot of the leader (Raft paper, section 7). It has arrived completely, and is in a temporary file. */
export function onInstallSnapshot(core: Core, from: Sender, message: InstallSnapshot): void {
  const { log, outbox } = core;
  const { snapshot, term } = message;
  const { index } = snapshot.meta;
  if (term < currentTerm(core)) {
    outbox.discard(snapshot);
    answer(core, from, index, log.lastIndex, 0);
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
    answer(core, from, 0 as Index, Math.min(index, log.durableIndex) as Index, 0);
    return;
  }
  log.resetTo(snapshot.meta);
  outbox.install(snapshot);
  core.commitIndex = index;
  core.appliedIndex = index;
  core.unappliedBytes = 0;
  core.snapshots.gate.restored();
  answer(core, from, 0 as Index, index, 0);
}

/**
 * Handles a chunk of a snapshot that has arrived. It counts as a heartbeat, because real heartbeats have to wait for the
 * snapshot.
 */
export function onSnapshotArriving(core: Core, from: Sender, term: Term): void {
  if (term < currentTerm(core)) return;
  if (core.state.kind === 'leader' && term === currentTerm(core)) return;
  follow(core, from, term);
}
