import { after, type Core, currentTerm, type Leader } from './core.ts';
import type { Progress } from './progress.ts';
import type { Index, Instant, Server, ServerId, SnapshotMeta, Term } from './types.ts';

/**
 * The next snapshot is deferred until the log has grown by this fraction of the last snapshot's
 * size. Every snapshot writes all databases, so large databases need less frequent snapshots. With
 * a fraction of 1/4, snapshots write about four bytes at most for each byte written to the log.
 */
export const logShareOfSnapshot = 1 / 4;

/**
 * Determines where the first snapshot is taken while a long log is replayed at startup. At least
 * `least * snapshotThresholdBytes` bytes of log must have been applied, and at most `maxLeft *
 * snapshotThresholdBytes` bytes may remain to be applied.
 */
export const firstSnapshot = { min: 1 / 2, maxLeft: 2 } as const;

/**
 * Returns whether the state machine has reached a good point in the log for a snapshot. That is
 * always so unless it has a long backlog to replay, as after a restart. A snapshot of the whole
 * backlog would be slow to write, and would be lost if the process were killed before it finished,
 * so the first snapshot is taken partway through (see `firstSnapshot`).
 */
function isGoodSnapshotPoint({ log, options, unappliedBytes }: Core): boolean {
  const { snapshotThresholdBytes } = options;
  const minBytes = snapshotThresholdBytes * firstSnapshot.min;
  if (unappliedBytes < minBytes) return true;
  const appliedBytes = log.bytesSinceSnapshot - unappliedBytes;
  return (
    appliedBytes >= minBytes && unappliedBytes <= snapshotThresholdBytes * firstSnapshot.maxLeft
  );
}

/**
 * A failed snapshot is retried once the log has grown by a quarter of either threshold. Counting only
 * entries is not enough: a few large ones fill the disk and the page cache, and writers then wait for
 * the snapshot instead of adding entries.
 */
function isBackingOff({ appliedIndex, log, options, snapshots: { failedAt } }: Core): boolean {
  return (
    failedAt?.snapshotIndex === log.snapshotIndex &&
    appliedIndex - failedAt.appliedIndex < Math.max(1, options.snapshotThreshold / 4) &&
    log.bytesSinceSnapshot - failedAt.bytesSinceSnapshot < options.snapshotThresholdBytes / 4
  );
}

/**
 * Returns whether enough entries have been applied since the last snapshot to take another (Raft
 * paper, section 7). The entries must be durable locally. Otherwise, a crash could leave the
 * snapshot ahead of the log, which looks like log corruption.
 */
function isDue(core: Core): boolean {
  const { appliedIndex, log, options, snapshots } = core;
  const { gate, replaces, taking, wanted } = snapshots;
  if (taking || !gate.isOpen || isBackingOff(core)) return false;
  // Skip the snapshot if nothing has been applied since the last one, unless it is needed to
  // replace corrupt files. The size checks below would not catch this case, because after a restart
  // the log may be long even though none of it has been applied yet.
  if (appliedIndex <= log.snapshotIndex && !(replaces && appliedIndex > 0)) return false;
  const few = appliedIndex - log.snapshotIndex < options.snapshotThreshold;
  const wait = few || log.bytesSinceSnapshot < snapshots.sizeBytes * logShareOfSnapshot;
  if (!wanted && !replaces && wait && log.bytesSinceSnapshot < options.snapshotThresholdBytes)
    return false;
  return isGoodSnapshotPoint(core) && appliedIndex <= log.durableIndex;
}

/**
 * Returns whether to stop applying entries in this step, so that a snapshot can be taken before the
 * rest of a long log is replayed.
 */
export function isDueBeforeRest(core: Core): boolean {
  const { options, unappliedBytes } = core;
  return unappliedBytes >= options.snapshotThresholdBytes * firstSnapshot.min && isDue(core);
}

/** Requests a snapshot if one is due. */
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

/**
 * Handles the result of a snapshot attempt: compacts the in-memory log on success, and schedules a
 * retry on failure.
 */
export function onSnapshotTaken(core: Core, meta: SnapshotMeta | undefined, sizeBytes = 0): void {
  const { log, options, snapshots } = core;
  snapshots.taking = false;
  if (meta !== undefined) snapshots.sizeBytes = sizeBytes;
  if (meta === undefined) {
    const { bytesSinceSnapshot, snapshotIndex } = log;
    snapshots.failedAt = { appliedIndex: core.appliedIndex, snapshotIndex, bytesSinceSnapshot };
  } else if (meta.index > log.snapshotIndex) {
    log.compact(meta, options.snapshotTrailing, options.snapshotTrailingBytes, neededFrom(core));
    endCatchUps(core, meta);
  }
}

/**
 * Returns the oldest entry that the leader must retain for followers that are still catching up
 * after a snapshot, or undefined if there are none. Under heavy write load, the leader takes its
 * next snapshot before such a follower has installed the previous one. Without these entries, the
 * follower would be sent one snapshot after another.
 */
export function neededFrom(core: Core): Index | undefined {
  const { lacksSpace, log, now, options, state } = core;
  if (state.kind !== 'leader' || lacksSpace) return undefined;
  let oldest: Index | undefined;
  for (const { heardAt, match, shippedAt, snapshotIndex } of state.progress.values()) {
    if (shippedAt === undefined) continue;
    if (now >= Math.max(heardAt, shippedAt) + options.snapshotTimeoutMs) continue;
    // The next message needs the term of the follower's last entry, so retain that entry too.
    const from = Math.max(match, snapshotIndex) as Index;
    if (from < log.firstIndex - 1) continue;
    if (from < (oldest ?? Number.POSITIVE_INFINITY) && log.bytesFrom(from) <= options.catchUpBytes)
      oldest = from;
  }
  return oldest;
}

/** Stops retaining entries for followers that have caught up to the new snapshot. */
function endCatchUps({ state }: Core, meta: SnapshotMeta): void {
  if (state.kind !== 'leader') return;
  for (const progress of state.progress.values()) {
    if (progress.match >= meta.index) progress.shippedAt = undefined;
  }
}

/**
 * Sends the latest snapshot to a follower that needs compacted entries, provided that the follower
 * is responsive. Returns whether a transfer was started.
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
 * Handles the end of a snapshot transfer, whether complete or cut off. After a complete transfer,
 * the follower has `snapshotTimeoutMs` to store the snapshot and respond.
 */
export function onSnapshotShipped(core: Core, to: ServerId, whole: boolean): void {
  const progress = core.state.kind === 'leader' ? core.state.progress.get(to) : undefined;
  if (progress === undefined) return;
  progress.shippedAt = whole ? core.now : undefined;
  if (whole) progress.snapshotDeadline = after(core.now, core.options.snapshotTimeoutMs);
  else progress.snapshotDeadline = core.now;
}

/**
 * Handles a keepalive from a follower that is receiving a snapshot. It shows that the follower is
 * alive, for the leader's quorum check, and gives the follower more time to store the snapshot. It
 * does not show when the follower last heard from this leader, so it neither extends the lease nor
 * confirms a read.
 */
export function onSnapshotKeepalive(core: Core, peer: ServerId, term: Term): void {
  const progress = core.state.kind === 'leader' ? core.state.progress.get(peer) : undefined;
  if (progress?.state !== 'snapshot' || term !== currentTerm(core)) return;
  progress.heardAt = core.now;
  progress.sendsKeepalives = true;
  const deadline = after(core.now, core.options.snapshotTimeoutMs);
  if (deadline > progress.snapshotDeadline) progress.snapshotDeadline = deadline;
}

/**
 * Returns when a follower was last known to be alive, for the leader's check that it still has a
 * quorum. A follower that sends no keepalives is silent while it receives a snapshot, so it is
 * assumed to be alive until the transfer fails or times out. Otherwise the leader might step down
 * for lack of a quorum, aborting the very transfer that would restore one.
 */
export function lastAliveAt({ now }: Core, progress: Progress): Instant {
  const { heardAt, sendsKeepalives, snapshotDeadline, state } = progress;
  return state === 'snapshot' && !sendsKeepalives && now < snapshotDeadline ? now : heardAt;
}

/**
 * Stops waiting for followers that have not acknowledged a snapshot in time. The next heartbeat
 * probes their logs.
 */
export function expireSnapshots(core: Core, leader: Leader): void {
  for (const progress of leader.progress.values()) {
    if (progress.state === 'snapshot' && core.now >= progress.snapshotDeadline) {
      progress.becomeProbe();
    }
  }
}
