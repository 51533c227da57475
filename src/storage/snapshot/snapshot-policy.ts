/*
 * Raft says when the state is to be saved (src/raft/snapshots.ts). This file decides in which form, and
 * whether a directory that is too large should be saved again.
 */

/**
 * When checkpoints are in use, a full snapshot is written only once the log has grown by this
 * fraction of the snapshot's size since the last one. Until then, that part of the log must stay on
 * disk. A log that consists mostly of deltas grows so slowly that a smaller fraction is affordable.
 */
const logShareOfSnapshot = { pages: 1 / 2, deltas: 1 / 5 };

/**
 * Deltas make the log small, but not quick to replay if the checkpoint is lost. A full snapshot is
 * therefore also due once they have changed this many times its size in pages.
 */
const deltaShareOfSnapshot = 8;

/**
 * Work that needs more space is postponed while a reader holds `heldShare` of the checkpoint file. A
 * full snapshot waits, for example for a reader of the last one, until it is overdue by `factor`. A
 * checkpoint waits for a full snapshot to finish.
 */
const postponement = { heldShare: 1 / 16, factor: 1.5 };

/**
 * Under scattered small writes, checkpoints cause more disk writes than the log of deltas does. One
 * that writes at least `minBytes` therefore counts `factor` times its size. That defers the next one,
 * usually until the log reaches its size limit, so that more changes share each written page.
 */
const costlyCheckpoint = { minBytes: 16 * 1024 ** 2, factor: 16 };

/** The limits of `maySnapshotWait`, as fractions of the data and of the checkpoint file. */
const waitingShare = { log: 1 / 8, held: 1 / 5 };

/** An extra snapshot is only written to reclaim disk space if it would free this many bytes. */
const worthwhileBytes = 64 * 1024 ** 2;

/** Below this size, the preallocated log outweighs whatever could be freed. */
export const minSettledBytes = 32 * 1024 ** 2;

/**
 * As multiples of the data: the size above which a quiet directory is shrunk, and how much of it may
 * then remain in the checkpoint, and in the log before and after the snapshots.
 */
export const settledShare = { directory: 3.25, checkpoint: 1.4, log: 1 / 4 };

/** The present state of a store, in bytes unless it says otherwise. */
export interface StoreState {
  readonly dataBytes: number;
  /** `needed` if the checkpoint frees memory or stores large transactions, so that it cannot wait. */
  readonly checkpoint: 'none' | 'wanted' | 'needed';
  /** The fraction of the checkpoint file that only its readers keep in use. */
  readonly heldShare: number;
  /** The newest snapshot and the log after it. Undefined if a file is missing or must be replaced. */
  readonly snapshot: { readonly fileBytes: number; readonly logBytes: number } | undefined;
  /** Whether that snapshot has the latest entry that is to be saved. */
  readonly isSnapshotCurrent: boolean;
  readonly isWritingSnapshot: boolean;
  /** The weight of the entries appended since startup or the last full snapshot, by kind. */
  readonly appended: { readonly pages: number; readonly deltas: number };
  /** Whether the directory is being shrunk (see `isOversized`). */
  readonly isSettling: boolean;
}

/** A `postponed checkpoint` would enlarge its file just when two snapshots are on disk. */
export type Due = 'snapshot' | 'checkpoint' | 'postponed checkpoint' | 'checkpoint and snapshot';

/** Returns the files to which the state of the databases is to be saved. */
export function whatIsDue(state: StoreState): Due {
  const { appended, checkpoint, dataBytes, snapshot } = state;
  if (checkpoint === 'none') return 'snapshot';
  const kind = appended.deltas > appended.pages ? 'deltas' : 'pages';
  const isHeld = state.heldShare >= postponement.heldShare;
  if (state.isWritingSnapshot) {
    const waits = isHeld && checkpoint === 'wanted' && kind === 'deltas';
    return waits ? 'postponed checkpoint' : 'checkpoint';
  }
  if (snapshot === undefined) return 'checkpoint and snapshot';
  if (state.isSnapshotCurrent) return 'checkpoint';
  const bytes = dataBytes * (isHeld ? postponement.factor : 1);
  const logShare = Math.min(logShareOfSnapshot[kind], state.isSettling ? settledShare.log : 1);
  const isSnapshotDue =
    isMuchLarger(snapshot.fileBytes, dataBytes) ||
    appended.deltas >= bytes * deltaShareOfSnapshot ||
    snapshot.logBytes >= bytes * logShare;
  return isSnapshotDue ? 'checkpoint and snapshot' : 'checkpoint';
}

/**
 * Returns whether the members take turns at saving their state (see `MemberTurns`). That takes longer,
 * which is affordable only if it frees no memory, and if the log consists of deltas and so grows slowly.
 */
export function takesTurns(
  freesMemory: boolean,
  { deltas, pages }: StoreState['appended'],
): boolean {
  return !freesMemory && deltas > pages;
}

/**
 * Returns whether a full snapshot may still wait for its turn, given the disk space that stays in use
 * until it is finished: the log since it began, and the checkpoint's blocks that it has yet to read.
 */
export function maySnapshotWait(dataBytes: number, logBytes: number, heldShare: number): boolean {
  return logBytes < dataBytes * waitingShare.log && heldShare < waitingShare.held;
}

/** Returns the size with which a checkpoint counts toward the wait for the next one. */
export function costOfCheckpoint(
  changedBytes: number,
  { deltas, pages }: StoreState['appended'],
): number {
  const isCostly = deltas > pages && changedBytes >= costlyCheckpoint.minBytes;
  return changedBytes * (isCostly ? costlyCheckpoint.factor : 1);
}

/** Returns whether a snapshot of `oldBytes` consists mostly of data that has since been deleted. */
export function isMuchLarger(oldBytes: number, newBytes: number): boolean {
  return oldBytes > 2 * newBytes + worthwhileBytes;
}

/** The sizes of the databases, and of the files that can outgrow them. */
export interface Footprint {
  readonly dataBytes: number;
  /** All snapshots and segments, and the checkpoint. */
  readonly directoryBytes: number;
  readonly checkpointBytes: number;
  /** The closed segments that follow the oldest snapshot, or that are kept for a follower. */
  readonly logBytes: number;
}

export function isOversized({ dataBytes, directoryBytes }: Footprint): boolean {
  return directoryBytes > dataBytes * settledShare.directory;
}

/** Returns whether saving the state again would make an oversized directory smaller. */
export function wouldShrink({ checkpointBytes, dataBytes, logBytes }: Footprint): boolean {
  return (
    checkpointBytes > dataBytes * settledShare.checkpoint ||
    logBytes >= dataBytes * settledShare.log
  );
}
