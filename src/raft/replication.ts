import { assert } from '../base/assert.ts';
import { beginsAdmission, mayAdmit } from './admission.ts';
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
import { notePromise } from './leader-lease.ts';
import type { AppendEntriesResult } from './messages.ts';
import type { Progress } from './progress.ts';
import { reachedByVoters } from './quorum.ts';
import { entriesFor, entryFromDisk, readFromDisk } from './released-entries.ts';
import { isDueBeforeRest, shipSnapshot } from './snapshots.ts';
import { leaderHeartbeatMs, timeoutStep } from './timing.ts';
import type { Entry, Index, Server, Term } from './types.ts';

/**
 * Appends an entry to the leader's log and returns its index. The entry is written to disk and
 * replicated in parallel.
 */
export function appendEntry(core: Core, type: Entry['type'], data: Buffer): Index {
  const { log, outbox } = core;
  // C dqlite servers crash on an entry whose data is empty or whose length is not a multiple of 8
  // bytes.
  assert(data.length > 0 && data.length % 8 === 0, 'entries are whole words');
  const index = (log.lastIndex + 1) as Index;
  const entry: Entry = { index, term: currentTerm(core), type, data };
  log.append(entry);
  outbox.append(entry);
  core.unappliedBytes += log.weightOf(entry);
  return index;
}

/** Appends a no-op entry. */
export function appendBarrier(core: Core): void {
  appendEntry(core, 'barrier', Buffer.alloc(8));
}

/**
 * Returns whether a member receives entries and heartbeats. Voters and standbys always do; a spare
 * only does while it is being promoted.
 */
function isReplicationTarget(leader: Leader, server: Server): boolean {
  if (server.role !== 'spare') return true;
  return leader.change?.phase === 'catchUp' && leader.change.change.id === server.id;
}

/** Returns all servers that receive entries and heartbeats, along with their progress. */
export function replicationTargets(
  core: Core,
  leader: Leader,
): { server: Server; progress: Progress }[] {
  const all: { server: Server; progress: Progress }[] = [];
  for (const server of servers(core)) {
    const progress = leader.progress.get(server.id);
    if (progress !== undefined && isReplicationTarget(leader, server))
      all.push({ server, progress });
  }
  const { parting } = leader;
  const progress = parting && leader.progress.get(parting.server.id);
  if (parting !== undefined && progress !== undefined)
    all.push({ server: parting.server, progress });
  return all;
}

/**
 * Sends entries to every follower that has capacity for more. If `heartbeat` is set, each follower
 * is sent at least one message.
 */
export function replicate(core: Core, leader: Leader, heartbeat: boolean): void {
  leader.batchAt = forever;
  watchCommits(core, leader);
  for (const { server, progress } of replicationTargets(core, leader)) {
    if (!heartbeat && waitsForBatch(core, leader, progress)) continue;
    let sent = false;
    while (sendEntries(core, leader, server, progress)) sent = true;
    if (heartbeat) beatOne(core, leader, server, progress, sent);
    else if (mayAdmit(core, progress)) sendHeartbeat(core, leader, server, progress);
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

/**
 * Sends one message with entries. Returns false if there is nothing to send, or if the leader must
 * wait for acknowledgements.
 */
function sendEntries(core: Core, leader: Leader, server: Server, progress: Progress): boolean {
  const { log, options } = core;
  if (progress.next > log.lastIndex || progress.state === 'snapshot') return false;
  if (needsNewerSnapshot(core, server, progress)) {
    if (!core.snapshots.taking) core.snapshots.wanted = true;
    return false;
  }
  if (!hasEntries(core, progress.next)) {
    if (!progress.lacksSpace && shipSnapshot(core, leader, server, progress)) {
      sendHistoryProbes(core, leader, server, progress);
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

/**
 * Returns whether an empty server of an older kind must wait for a snapshot that covers the entries
 * that it cannot decode. The leader that added the server took such a snapshot, but a later leader may have
 * none. A voter never waits, because the entries might not commit without it.
 */
function needsNewerSnapshot({ log }: Core, server: Server, progress: Progress): boolean {
  if (progress.next !== 1 || server.role === 'voter') return false;
  return log.lastIndexBeyond(progress.knownExtensions) > log.snapshotIndex;
}

/** The maximum number of entries that `sendHistoryProbes` sends probes for. */
export const maxShownTerms = 4;

/**
 * Lets the follower detect a diverged history before a snapshot overwrites its log. A snapshot does
 * not reveal which entries it was built from, so the leader first sends a few empty AppendEntries
 * messages. Each gives the index and term of the entry that began one of the leader's recent terms,
 * provided that the follower's log reaches that index. A follower with a different committed entry
 * there notices the conflict (see contradiction.ts) and keeps its log.
 */
function sendHistoryProbes(core: Core, leader: Leader, server: Server, progress: Progress): void {
  if (!progress.echoesRounds) return;
  const { match, reportedLastIndex: reportedIndex } = progress;
  const starts = core.log.termStarts.filter(({ index }) => index > match && index <= reportedIndex);
  for (const { index, term } of starts.slice(-maxShownTerms)) {
    send(core, leader, server, progress, (index + 1) as Index, [], term);
  }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

/**
 * Sends a heartbeat. In the `probe` state, this retransmits the outstanding message, which may have
 * been lost. Both copies carry the same entries, so their responses are interchangeable.
 */
export function sendHeartbeat(
  core: Core,
  leader: Leader,
  server: Server,
  progress: Progress,
): void {
  const { log, options } = core;
  // If the follower needs a snapshot, the leader no longer has its next entries, so the heartbeat
  // refers to the end of the log. The follower rejects it, but even a rejection shows that it is
  // alive.
  const usable = progress.state !== 'snapshot' && hasEntries(core, progress.next);
  const next = usable ? progress.next : ((log.lastIndex + 1) as Index);
  if (usable && progress.probeEnd !== undefined) {
    // Do not keep retransmitting entries to an unresponsive follower.
    const silent = core.now > after(progress.heardAt, options.electionTimeoutMs);
    if (silent) progress.probeEnd = (next - 1) as Index;
  }
  const count = usable && progress.probeEnd !== undefined ? progress.probeEnd - next + 1 : 0;
  const repeated = count > 0 ? entriesFor(core, progress, count, Number.POSITIVE_INFINITY) : [];
  // The entries to retransmit have been evicted from memory since they were first sent, so send the
  // probe without any entries.
  if (repeated === undefined) progress.probeEnd = (next - 1) as Index;
  const entries = repeated ?? [];
  send(core, leader, server, progress, next, entries);
}

/**
 * Returns whether a follower whose next entry is `next` can be served from the log rather than by a
 * snapshot. The log must contain that entry and know the term of the preceding one.
 */
function hasEntries({ log }: Core, next: Index): boolean {
  // A server with an empty log (`next` is 1) may be unable to decode entries in newer formats. If
  // the log has such entries and the snapshot covers them all, send the snapshot instead, since
  // every server can read it. Any snapshot is better than replaying deltas, which the server may
  // have discarded its log for being unable to apply.
  if (next === 1 && log.snapshotIndex > 0) {
    const last = log.lastIndexBeyond(0);
    if ((last > 0 && last <= log.snapshotIndex) || log.lastIndexBeyond(1) > 0) return false;
  }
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
  // Cap the commit index at this message's last entry. Beyond that, the follower may hold
  // conflicting entries from an earlier leader, which a C server would treat as committed.
  const leaderCommit = Math.min(core.commitIndex, prevIndex + entries.length) as Index;
  const round = currentRound(core, leader);
  const term = currentTerm(core);
  const admits = mayAdmit(core, progress) ? progress.admissionNonce : undefined;
  if (admits !== undefined) progress.isEchoDue = false;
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
    wantsStanding: true,
    admits,
  });
  progress.sent(core.now, round);
}

/**
 * Returns the round number to put in messages sent now. Responses echo the number, which tells the
 * leader when the message was sent. Messages share a round until it is `electionTimeoutMs / 1000`
 * milliseconds old, at which point a new one is started.
 */
function currentRound(core: Core, leader: Leader): number {
  const { rounds } = leader;
  const startedAt = rounds.startedAt(rounds.current);
  const apartMs = core.options.electionTimeoutMs / 1000;
  if (startedAt !== undefined && core.now < after(startedAt, apartMs)) return rounds.current;
  return rounds.begin(core.now, core.log.lastIndex, core.suspendedMs);
}

/**
 * Handles a follower's response to entries, a heartbeat or a snapshot (Raft paper, section 5.3).
 */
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
  if (message.standing !== undefined) progress.reportsStanding = true;
  if (beginsAdmission(core, progress, message.standing?.admissionNonce ?? 0)) appendBarrier(core);
  progress.lacksSpace = message.lacksSpace;
  if (message.lacksSpace) leader.heardOfFullDisk = true;
  progress.isWitness = from.isWitness === true;
  // If the follower rejects entries that it has already acknowledged, it may have lost them. A
  // single such rejection may just be a stale response, so wait for a second one. Resetting `match`
  // is always safe and only costs extra messages.
  const refusesAcknowledged = message.rejected > 0 && message.rejected <= progress.match;
  if (refusesAcknowledged && progress.refusesAcknowledged) progress.forgetMatch();
  else progress.refusesAcknowledged = refusesAcknowledged;
  if (leader.transfer?.to === from.id) leader.transfer.responded = true;
  if (message.rejected === 0) accepted(core, leader, progress, message);
  else rejected(core, progress, message);
  progress.responded(core.now, message.round, progress.match, leader.rounds);
  notePromise(core, leader, progress, message);
}

/**
 * Handles a successful response by working out how much of the follower's log matches the leader's.
 *
 * A dqlited server reports the last entry that the message showed to match. A C dqlite server,
 * recognizable because its responses have no round number, reports the end of its log instead,
 * which may include stale entries from an earlier leader. Those are gone once the follower has an
 * entry from the current term. Until then, the leader ignores any reported index beyond the entries
 * that it actually sent.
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
  if (progress.advanceMatch(last, core.now)) {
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
 * Handles a rejection, which means that the logs differ at index `rejected`. The leader retries
 * from an earlier entry, guided by the hint in the response. If the hint does not help, it backs up
 * by 1, 2, 4, 8 … entries.
 */
function rejected(core: Core, progress: Progress, message: AppendEntriesResult): void {
  // Ignore rejections while a snapshot is in flight, because a follower rejects all heartbeats
  // until it has installed it. `expireSnapshots` detects a failed installation.
  if (progress.state === 'snapshot') return;
  progress.reportedLastIndex = message.lastIndex;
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
 * Commits the entries that are durable on a quorum of voters. "If there exists an N such that N >
 * commitIndex, a majority of matchIndex[i] >= N, and log[N].term == currentTerm: set commitIndex =
 * N" (Raft paper, figure 2).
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
 * Passes committed entries to the state machine. A follower first waits until they are durable
 * locally, because a snapshot must never be ahead of the log. Evicted entries are first read back
 * from disk, unless they can be applied without their full payload (see `Log.stubAt`).
 */
export function applyCommitted(core: Core): void {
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
    core.unappliedBytes -= stub?.sizeBytes ?? log.weightOf(entry);
  }
}
