import { assert } from '../base/assert.ts';
import { isNotNeeded, waitsForBatch, watchCommits } from './batching.ts';
import {
  after,
  becomeFollower,
  type Core,
  currentTerm,
  forever,
  type Leader,
  servers,
} from './core.ts';
import type { Sender } from './events.ts';
import type { AppendEntriesResult } from './messages.ts';
import type { Progress } from './progress.ts';
import { reachedByVoters } from './quorum.ts';
import { entriesFor, entryFromDisk, readFromDisk } from './released-entries.ts';
import { isDueBeforeRest, shipSnapshot } from './snapshots.ts';
import { leaderHeartbeatMs, timeoutStep } from './timing.ts';
import type { Entry, Index, Server, Term } from './types.ts';

/** Adds an entry to the log of the leader. Its disk and the followers get the entry at the same time. Returns the index. */
export function appendEntry(core: Core, type: Entry['type'], data: Buffer): Index {
  const { log, outbox } = core;
  // C servers crash when they get other entries.
  assert(data.length > 0 && data.length % 8 === 0, 'entries are whole words');
  const index = (log.lastIndex + 1) as Index;
  const entry: Entry = { index, term: currentTerm(core), type, data };
  log.append(entry);
  outbox.append(entry);
  core.unappliedBytes += data.length;
  return index;
}

/** Adds an entry that changes no database. */
export function appendBarrier(core: Core): void {
  appendEntry(core, 'barrier', Buffer.alloc(8));
}

/** Whether a member gets entries and heartbeats. Voters and standbys do. A spare does only while it is being promoted. */
function isFed(leader: Leader, server: Server): boolean {
  if (server.role !== 'spare') return true;
  return leader.change?.phase === 'catchUp' && leader.change.change.id === server.id;
}

/** All servers that get entries and heartbeats, with their progress. */
export function fed(core: Core, leader: Leader): { server: Server; progress: Progress }[] {
  const all: { server: Server; progress: Progress }[] = [];
  for (const server of servers(core)) {
    const progress = leader.progress.get(server.id);
    if (progress !== undefined && isFed(leader, server)) all.push({ server, progress });
  }
  const { parting } = leader;
  const progress = parting && leader.progress.get(parting.server.id);
  if (parting !== undefined && progress !== undefined)
    all.push({ server: parting.server, progress });
  return all;
}

/** Sends entries to all followers that can take more. With `heartbeat` each follower gets at least one message. */
export function replicate(core: Core, leader: Leader, heartbeat: boolean): void {
  leader.batchAt = forever;
  watchCommits(core, leader);
  for (const { server, progress } of fed(core, leader)) {
    if (!heartbeat && waitsForBatch(core, leader, progress)) continue;
    let sent = false;
    while (sendEntries(core, leader, server, progress)) sent = true;
    if (heartbeat) beatOne(core, leader, server, progress, sent);
  }
}

function beatOne(
  core: Core,
  leader: Leader,
  server: Server,
  progress: Progress,
  sent: boolean,
): void {
  const heartbeatMs = leaderHeartbeatMs(core.options);
  const alive = core.now < after(progress.heardAt, core.options.electionTimeoutMs);
  if (progress.fromDisk?.entries?.length === 0) progress.fromDisk = undefined;
  const wanted = alive ? progress.burst(core.now, heartbeatMs) : 1;
  for (let count = sent ? 1 : 0; count < wanted; count++) {
    sendHeartbeat(core, leader, server, progress);
  }
}

/** Sends one message with entries. Returns false if there is nothing to send, or if the leader has to wait for answers. */
function sendEntries(core: Core, leader: Leader, server: Server, progress: Progress): boolean {
  const { log, options } = core;
  if (progress.next > log.lastIndex || progress.state === 'snapshot') return false;
  if (!hasEntries(core, progress.next)) {
    if (!progress.lacksSpace && shipSnapshot(core, leader, server, progress)) {
      showHistory(core, leader, server, progress);
    }
    return false;
  }
  if (!progress.hasCapacity(options)) return false;
  const maxBytes = Math.min(options.maxMessageBytes, options.maxInflightBytes);
  const entries =
    entriesFor(core, progress, options.maxMessageEntries, maxBytes) ??
    readFromDisk(core, server.id, progress);
  if (entries === undefined) return false;
  send(core, leader, server, progress, progress.next, entries);
  const lastIndex = (progress.next + entries.length - 1) as Index;
  if (lastIndex === log.lastIndex) progress.sentAllAt = core.now;
  if (progress.state === 'probe') progress.probeEnd = lastIndex;
  else progress.addInflight(lastIndex, bytesOf(entries), core.now);
  return true;
}

/** How many entries `showHistory` names at most. */
const mostShownTerms = 4;

/**
 * A snapshot replaces the log of the follower, and does not tell which entries it was made of. So the leader first names the entries with which
 * its last terms began, as far as the follower has entries there. A follower with another history notices it (contradiction.ts), and keeps its log.
 */
function showHistory(core: Core, leader: Leader, server: Server, progress: Progress): void {
  if (!progress.echoes) return;
  const { match, toldIndex } = progress;
  const starts = core.log.termStarts.filter(({ index }) => index > match && index <= toldIndex);
  for (const { index, term } of starts.slice(-mostShownTerms)) {
    send(core, leader, server, progress, (index + 1) as Index, [], term);
  }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

/**
 * Sends a heartbeat. In the state `probe` this repeats the message that waits for an answer, because it may be lost. It
 * has the same entries, so the answers to both messages mean the same.
 */
export function sendHeartbeat(
  core: Core,
  leader: Leader,
  server: Server,
  progress: Progress,
): void {
  const { log, options } = core;
  // If the follower needs a snapshot, the leader does not have the entries for it. Then it sends a heartbeat for the
  // end of the log. The follower refuses it, but that answer also shows that the follower is alive.
  const usable = progress.state !== 'snapshot' && hasEntries(core, progress.next);
  const next = usable ? progress.next : ((log.lastIndex + 1) as Index);
  if (usable && progress.probeEnd !== undefined) {
    // Do not send the entries again and again to a follower that does not answer.
    const silent = core.now > after(progress.heardAt, options.electionTimeoutMs);
    if (silent) progress.probeEnd = (next - 1) as Index;
  }
  const count = usable && progress.probeEnd !== undefined ? progress.probeEnd - next + 1 : 0;
  const repeated = count > 0 ? entriesFor(core, progress, count, Number.POSITIVE_INFINITY) : [];
  // The entries have left the memory since. The follower is asked without them which ones it has.
  if (repeated === undefined) progress.probeEnd = (next - 1) as Index;
  const entries = repeated ?? [];
  send(core, leader, server, progress, next, entries);
}

/** Whether the log has the entry `next`, and knows the term of the entry before it. */
function hasEntries({ log }: Core, next: Index): boolean {
  // An empty server may be one that cannot read extensions. It can read a snapshot that covers them.
  const { lastExtensionIndex, snapshotIndex } = log;
  if (next === 1 && lastExtensionIndex > 0 && lastExtensionIndex <= snapshotIndex) return false;
  return next >= log.firstIndex && log.termAt((next - 1) as Index) !== undefined;
}

function send(
  core: Core,
  leader: Leader,
  server: Server,
  progress: Progress,
  next: Index,
  entries: readonly Entry[],
  prevTerm = core.log.termAt((next - 1) as Index) ?? (0 as Term),
): void {
  const prevIndex = (next - 1) as Index;
  // Do not give a commit index after the last entry of this message. The follower may have other entries there, from an
  // earlier leader. C servers would take them for committed.
  const leaderCommit = Math.min(core.commitIndex, prevIndex + entries.length) as Index;
  const round = currentRound(core, leader);
  const term = currentTerm(core);
  core.outbox.send(server, {
    kind: 'appendEntries',
    term,
    prevIndex,
    prevTerm,
    leaderCommit,
    entries,
    round,
    hasShortLease: true,
    timeoutStep: timeoutStep(core.options, progress.roundTripMs),
  });
  progress.sent(core.now, round);
}

/** The round for messages that are sent now. A new round begins after one thousandth of the election timeout. */
function currentRound(core: Core, leader: Leader): number {
  const { rounds } = leader;
  const startedAt = rounds.startedAt(rounds.current);
  const apartMs = core.options.electionTimeoutMs / 1000;
  if (startedAt !== undefined && core.now < after(startedAt, apartMs)) return rounds.current;
  return rounds.begin(core.now, core.log.lastIndex);
}

/** Handles the answer of a follower to entries, a heartbeat or a snapshot (Raft paper, section 5.3). */
export function onAppendEntriesResult(
  core: Core,
  from: Sender,
  message: AppendEntriesResult,
): void {
  if (message.term > currentTerm(core)) {
    becomeFollower(core, message.term, undefined);
    return;
  }
  if (message.term < currentTerm(core) || core.state.kind !== 'leader') return;
  const leader = core.state;
  const progress = leader.progress.get(from.id);
  if (progress === undefined) return;
  progress.lacksSpace = message.lacksSpace;
  if (message.lacksSpace) leader.heardOfFullDisk = true;
  progress.isWitness = from.isWitness === true;
  // One such answer may have been overtaken. To forget `match` is always safe: it only costs messages.
  const refusesAcknowledged = message.rejected > 0 && message.rejected <= progress.match;
  if (refusesAcknowledged && progress.refusesAcknowledged) progress.forgetMatch();
  else progress.refusesAcknowledged = refusesAcknowledged;
  if (leader.transfer?.to === from.id) leader.transfer.answered = true;
  if (message.rejected === 0) accepted(core, leader, progress, message);
  else rejected(core, progress, message);
  progress.answered(core.now, message.round, progress.match, leader.rounds);
}

/**
 * Handles an answer that accepts the message. The question is which entries of the follower are the same as those of
 * the leader.
 *
 * dqlited servers report only entries that the message has confirmed. C servers, whose answers have no round, report
 * the end of their log, which may have entries of an earlier leader. Such entries are gone when the follower has an
 * entry of this term. Before that, the leader trusts only the entries of the message that it has sent.
 */
function accepted(
  core: Core,
  leader: Leader,
  progress: Progress,
  message: AppendEntriesResult,
): void {
  const trusted = message.round > 0 || progress.match >= leader.barrierIndex;
  const vouched = trusted ? message.lastIndex : vouchedFor(progress);
  const last = Math.min(message.lastIndex, core.log.lastIndex, vouched) as Index;
  if (progress.reach(last, core.now)) {
    progress.getsBatches = !message.hasReaders && isNotNeeded(core, leader, progress);
  }
  if (progress.state === 'snapshot' && progress.match >= progress.snapshotIndex) {
    progress.becomeProbe();
  }
  if (message.lacksSpace && progress.state !== 'snapshot') {
    progress.awaitSpace(core.log.lastIndex);
    return;
  }
  if (progress.state !== 'probe') return;
  if (message.round > 0 || progress.match >= leader.barrierIndex) progress.becomePipeline();
  else if (last >= (progress.probeEnd ?? 0)) progress.becomeProbe();
}

function vouchedFor(progress: Progress): number {
  if (progress.state === 'snapshot') return progress.snapshotIndex;
  return progress.probeEnd ?? progress.match;
}

/**
 * Handles an answer that refuses the message: the logs are different at the index `rejected`. The leader tries again
 * with an earlier entry. The follower's answer has a hint where. If the hint does not help, the leader goes back by 1,
 * 2, 4, 8 … entries.
 */
function rejected(core: Core, progress: Progress, message: AppendEntriesResult): void {
  // While the follower installs a snapshot it refuses all heartbeats. If the snapshot fails, `expireSnapshots` notices it.
  if (progress.state === 'snapshot') return;
  progress.toldIndex = message.lastIndex;
  if (message.rejected <= progress.match) return;
  if (progress.state === 'pipeline') {
    progress.becomeProbe();
    return;
  }
  if (message.rejected !== progress.next - 1) return;
  const stride = 2 ** Math.min(progress.rejections, 30);
  const hint = message.lastIndex + 1;
  const back = hint < message.rejected ? hint : message.rejected - stride + 1;
  const rejections = progress.rejections + 1;
  progress.next = Math.max(progress.match + 1, Math.min(back, core.log.lastIndex + 1)) as Index;
  progress.becomeProbe();
  progress.rejections = rejections;
}

/**
 * Commits the entries that a majority of the voters has on the disk. "If there exists an N such that N > commitIndex, a
 * majority of matchIndex[i] >= N, and log[N].term == currentTerm: set commitIndex = N" (Raft paper, figure 2).
 */
export function advanceCommit(core: Core, leader: Leader): void {
  const { log } = core;
  const own = { own: log.durableIndex, missing: 0 };
  const reached = reachedByVoters(core, leader, ({ match }) => match, own);
  if (reached <= core.commitIndex || log.termAt(reached as Index) !== currentTerm(core)) return;
  core.commitIndex = reached as Index;
  leader.waitsSince = forever;
}

/**
 * Gives committed entries to the state machine. A follower first waits until they are on its own disk, because a
 * snapshot must not have entries that the log does not have. Entries that are only on the disk follow when they are read, unless they have
 * a stub.
 */
export function handOut(core: Core): void {
  const { log, outbox, state } = core;
  const leads = state.kind === 'leader';
  const until = leads ? core.commitIndex : Math.min(core.commitIndex, log.durableIndex);
  while (core.appliedIndex < until && !isDueBeforeRest(core)) {
    const index = (core.appliedIndex + 1) as Index;
    const stub = log.stubAt(index);
    const held = stub?.entry ?? log.take(index);
    const entry = held ?? entryFromDisk(core, index);
    if (entry === undefined) return;
    outbox.apply(entry, leads ? state.tickets.get(index) : undefined, stub?.rest);
    if (leads) state.tickets.delete(index);
    core.snapshots.gate.applied(entry);
    core.appliedIndex = index;
    core.unappliedBytes -= stub?.sizeBytes ?? entry.data.length;
  }
}
