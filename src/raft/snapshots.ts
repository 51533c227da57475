import { after, type Core, currentTerm, type Leader } from './core.ts';
import type { Progress } from './progress.ts';
import type { Index, Instant, Server, ServerId, SnapshotMeta, Term } from './types.ts';

/**
 * The next snapshot waits until the log has grown by this share of the last snapshot. Each snapshot writes all
 * databases, so with large databases snapshots must be rarer. In this way they write at most four times as much data as
 * the log.
 */
const logShareOfSnapshot = 1 / 4;

/**
 * The first snapshot of a start has at least `least` of a long log, and leaves at most `mostLeft` to the next one. These are multiples of
 * `snapshotThresholdBytes`.
 */
export const firstSnapshot = { least: 1 / 2, mostLeft: 2 } as const;

/**
 * Whether the state machine is at a good place of the log for a snapshot. After a start it may have a long log before it. A snapshot of all of
 * that takes long, and is lost when the process is killed again before its end. So the first one has only the oldest part of the log.
 */
function isMoment({ log, options, unappliedBytes }: Core): boolean {
  const { snapshotThresholdBytes } = options;
  const leastBytes = snapshotThresholdBytes * firstSnapshot.least;
  if (unappliedBytes < leastBytes) return true;
  const appliedBytes = log.bytesBehindSnapshot - unappliedBytes;
  return (
    appliedBytes >= leastBytes && unappliedBytes <= snapshotThresholdBytes * firstSnapshot.mostLeft
  );
}

/**
 * Whether a snapshot is due: enough entries were applied since the last one (Raft paper, section 7). The entries must be on the disk of this
 * server. Otherwise, after a crash, the snapshot could be newer than the log, which looks like a damaged log.
 */
function isDue(core: Core): boolean {
  const { appliedIndex, log, options, snapshots } = core;
  const { gate, replaces, retryAt, taking, wanted } = snapshots;
  if (taking || !gate.isOpen || appliedIndex < retryAt) return false;
  // After a start the log may be long, but nothing of it is applied yet.
  if (appliedIndex <= log.snapshotIndex && !(replaces && appliedIndex > 0)) return false;
  const few = appliedIndex - log.snapshotIndex < options.snapshotThreshold;
  const wait = few || log.bytesBehindSnapshot < snapshots.sizeBytes * logShareOfSnapshot;
  if (!wanted && !replaces && wait && log.bytesBehindSnapshot < options.snapshotThresholdBytes)
    return false;
  return isMoment(core) && appliedIndex <= log.durableIndex;
}

/** Whether the state machine gets no more entries in this step, because a snapshot comes before the rest of a long log. */
export function isDueBeforeRest(core: Core): boolean {
  const { options, unappliedBytes } = core;
  return unappliedBytes >= options.snapshotThresholdBytes * firstSnapshot.least && isDue(core);
}

/** Asks for a snapshot when one is due. */
export function takeWhenDue(core: Core): void {
  if (!isDue(core)) return;
  const { appliedIndex, log, outbox, snapshots } = core;
  const term = log.termAt(appliedIndex);
  if (term === undefined) return;
  const { index: configurationIndex, configuration } = log.configurationAt(appliedIndex);
  snapshots.taking = true;
  snapshots.wanted = false;
  snapshots.replaces = false;
  outbox.takeSnapshot({ index: appliedIndex, term, configuration, configurationIndex });
}

/** The snapshot is on the disk, or could not be written. Removes old entries from memory, or plans the next attempt. */
export function onSnapshotTaken(core: Core, meta: SnapshotMeta | undefined, sizeBytes = 0): void {
  const { log, options, snapshots } = core;
  snapshots.taking = false;
  if (meta !== undefined) snapshots.sizeBytes = sizeBytes;
  if (meta === undefined) {
    const pause = Math.max(1, Math.ceil(options.snapshotThreshold / 4));
    snapshots.retryAt = (core.appliedIndex + pause) as Index;
  } else if (meta.index > log.snapshotIndex) {
    log.compact(meta, options.snapshotTrailing, options.snapshotTrailingBytes, neededFrom(core));
    endCatchUps(core, meta);
  }
}

/**
 * The oldest entry that the leader keeps for followers that have got a snapshot, and still catch up. Under heavy writes the next snapshot comes
 * before they have the last one. Without these entries they would get one snapshot after the other. Undefined: nobody needs old entries.
 */
export function neededFrom(core: Core): Index | undefined {
  const { lacksSpace, log, now, options, state } = core;
  if (state.kind !== 'leader' || lacksSpace) return undefined;
  let oldest: Index | undefined;
  for (const { heardAt, match, shippedAt, snapshotIndex } of state.progress.values()) {
    if (shippedAt === undefined) continue;
    if (now >= Math.max(heardAt, shippedAt) + options.snapshotTimeoutMs) continue;
    // The next message names the term of the last entry that the follower has.
    const from = Math.max(match, snapshotIndex) as Index;
    if (from < log.firstIndex - 1) continue;
    if (from < (oldest ?? Number.POSITIVE_INFINITY) && log.bytesFrom(from) <= options.catchUpBytes)
      oldest = from;
  }
  return oldest;
}

/** A follower that has all entries of a new snapshot is like any other. */
function endCatchUps({ state }: Core, meta: SnapshotMeta): void {
  if (state.kind !== 'leader') return;
  for (const progress of state.progress.values()) {
    if (progress.match >= meta.index) progress.shippedAt = undefined;
  }
}

/**
 * Sends the newest snapshot to a follower that needs entries which the leader does not have any more. Only if the
 * follower answers. Returns whether the snapshot leaves.
 */
export function shipSnapshot(
  core: Core,
  leader: Leader,
  server: Server,
  progress: Progress,
): boolean {
  const { log, options, outbox } = core;
  const meta = log.snapshot;
  const silentSince = after(progress.heardAt, options.electionTimeoutMs);
  if (meta === undefined || core.now >= silentSince || !progress.reachable) return false;
  if (!outbox.shipSnapshot(server, currentTerm(core), meta)) return false;
  progress.becomeSnapshot(meta.index);
  progress.sent(core.now, leader.rounds.current);
  return true;
}

/**
 * The whole snapshot was sent, or the connection broke. From now on the follower has `snapshotTimeoutMs` to store it
 * and to answer.
 */
export function onSnapshotShipped(core: Core, to: ServerId, whole: boolean): void {
  const progress = core.state.kind === 'leader' ? core.state.progress.get(to) : undefined;
  if (progress === undefined) return;
  progress.shippedAt = whole ? core.now : undefined;
  if (progress.state !== 'snapshot') return;
  if (whole) progress.snapshotDeadline = after(core.now, core.options.snapshotTimeoutMs);
  else progress.snapshotDeadline = core.now;
}

/**
 * Counts a keepalive as an answer for the quorum check, and gives the follower more time to store
 * the snapshot. It names no round, so it does not extend the lease or confirm a read.
 */
export function onSnapshotKeepalive(core: Core, peer: ServerId, term: Term): void {
  const progress = core.state.kind === 'leader' ? core.state.progress.get(peer) : undefined;
  if (progress?.state !== 'snapshot' || term !== currentTerm(core)) return;
  progress.heardAt = core.now;
  progress.sendsKeepalives = true;
  // A transfer that has failed is not waited for.
  if (progress.shippedAt === undefined) return;
  const deadline = after(core.now, core.options.snapshotTimeoutMs);
  if (deadline > progress.snapshotDeadline) progress.snapshotDeadline = deadline;
}

/**
 * When a follower was last known to be alive, for the quorum check. A follower without keepalives
 * is silent during a transfer, so it counts as alive until the transfer fails or times out. If the
 * leader stepped down instead, it would abort the very transfer that restores its quorum.
 */
export function lastAliveAt({ now }: Core, progress: Progress): Instant {
  const { heardAt, sendsKeepalives, snapshotDeadline, state } = progress;
  return state === 'snapshot' && !sendsKeepalives && now < snapshotDeadline ? now : heardAt;
}

/** Stops waiting for followers that have not answered a snapshot in time. The next heartbeat asks which entries they have. */
export function expireSnapshots(core: Core, leader: Leader): void {
  for (const progress of leader.progress.values()) {
    if (progress.state === 'snapshot' && core.now >= progress.snapshotDeadline) {
      progress.becomeProbe();
    }
  }
}
