import type { Clock } from '../../base/clock.ts';
import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { restoreDatabases } from '../../replica/snapshot-reader.ts';
import type { Archive } from '../format/archive.ts';
import {
  type LogName,
  type MarkName,
  numberOf,
  type SnapshotName,
  textOf,
} from '../format/names.ts';
import { type DatabaseDigest, firstDifference } from '../format/page-digests.ts';
import type { PieceSummary } from '../format/piece-summary.ts';
import { readAhead } from '../format/read-ahead.ts';
import type { UnfinishedTimeline } from '../format/unfinished-timeline.ts';
import { restorableRanges } from './periods.ts';
import { type Databases, Replay, stores } from './replay.ts';
import {
  type AbandonedTimeline,
  planRestore,
  type RestorePlan,
  type RestoreTarget,
} from './restore-plan.ts';
import { summarizedLog } from './summarized-log.ts';

/** The number of log pieces to download concurrently. Each is held in memory. */
const readsAtOnce = 2;
/**
 * A listing of the archive can miss log objects (pieces) while they are being merged, so the
 * restore reports a piece as missing only after this many listings have failed to find it.
 */
const maxListingsWithoutProgress = 3;

/** Thrown when part of the log is missing from the archive. */
export class GapError extends Failure {
  /**
   * Whether the gap is at the very beginning, so that the restore found neither a snapshot nor the
   * first log entry to start from.
   */
  readonly isAtStart: boolean;

  constructor(message: string, isAtStart = false) {
    super(message);
    this.isAtStart = isAtStart;
  }
}

/** Thrown when the target time is after the end of a timeline. */
class EndError extends Failure {}

/** The result of a restore. */
export interface Restored {
  /** The number of the restored timeline. */
  readonly timeline: number;
  /** The index of the last log entry that the databases include. */
  readonly index: Index;
  /** The timestamp of the last restored transaction, or undefined if there is none. */
  readonly timeMs: number | undefined;
  /**
   * When a server computed the digests that were used to verify the restore. Undefined if no
   * digests were available.
   */
  readonly comparedMs: number | undefined;
  /** What is wrong with each snapshot that the restore had to do without, newest first. */
  readonly skipped: readonly string[];
  /**
   * Whether the intact log ends in the millisecond before the target time, so that the archive
   * cannot tell whether another write followed within that millisecond.
   */
  readonly isAtEdge: boolean;
  /** Whether the restore ran to the end of the log, with no record of where that log should end. */
  readonly isEndUnconfirmed: boolean;
  /** See `RestorePlan`. */
  readonly idleSinceMs: number | undefined;
  /** A later timeline, whose writes the restore lacks. */
  readonly unfinished: UnfinishedTimeline | undefined;
  /** If the target time precedes the cluster's first write, the earliest time that includes it. */
  readonly earliestMs?: number | undefined;
  /** Earlier timelines whose last writes the restore lacks. */
  readonly abandoned: readonly AbandonedTimeline[];
}

/** Thrown when the snapshot that a restore starts from is incomplete or corrupt. */
class SnapshotDamage extends Failure {
  readonly id: string;

  constructor({ id }: SnapshotName, cause: Error) {
    super(cause.message);
    this.cause = cause;
    this.id = id;
  }
}

/**
 * Restores all databases to a point in time or, if none is given, to the end of the newest
 * timeline.
 *
 * The leader timestamps each transaction after receiving the request and before acknowledging it. A
 * transaction acknowledged before the target time therefore has an earlier timestamp, as do all
 * entries before it. Between two clock jumps, it thus suffices to replay up to the first entry with
 * a later timestamp.
 *
 * If a snapshot is damaged, the restore starts over from the one before it, or from the first entry.
 *
 * @throws Failure if the archive does not cover the target time or is corrupt
 */
export async function restore(
  archive: Archive,
  restoreOptions: RestoreTarget,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const { beforeMs, timeline } = restoreOptions;
  /** Returns the start of the archive, if the target time is not after it. */
  const laterStartMs = async (): Promise<number | undefined> => {
    if (beforeMs === undefined) return undefined;
    const ranges = await restorableRanges(archive);
    const first = ranges.find((range) => range.timeline === (timeline ?? range.timeline));
    return first !== undefined && beforeMs <= first.fromMs ? first.fromMs : undefined;
  };
  try {
    const restored = await restoreFromTimeline(archive, restoreOptions, databases, clock);
    const firstWriteMs = restored.timeMs === undefined ? await laterStartMs() : undefined;
    return firstWriteMs === undefined ? restored : { ...restored, earliestMs: firstWriteMs + 1 };
  } catch (error) {
    const startMs = error instanceof GapError ? await laterStartMs() : undefined;
    if (startMs === undefined) throw error;
    throw new GapError(beginsLater(startMs), true);
  }
}

/** Tells the user that a target time precedes the archive. */
export function beginsLater(earliestMs: number): string {
  return `the archive begins later: the earliest time that can be restored is ${textOf(earliestMs)}`;
}

async function restoreFromTimeline(
  archive: Archive,
  restoreOptions: RestoreTarget,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const plan = await planRestore(archive, restoreOptions, clock);
  try {
    return await restoreFromIntact(plan, databases, clock);
  } catch (error) {
    const { beforeMs } = restoreOptions;
    if (!(error instanceof GapError && error.isAtStart) || beforeMs === undefined) throw error;
    // A timeline may count as current from the very millisecond of its predecessor's last write.
    const earlier = await planRestore(
      archive,
      { ...restoreOptions, beforeMs: beforeMs - 1 },
      clock,
    );
    if (earlier.timeline.name === plan.timeline.name) throw error;
    return restoreFromIntact({ ...earlier, beforeMs }, databases, clock);
  }
}

/** Like `restore`, but follows an existing plan. */
export async function restoreFromIntact(
  plan: RestorePlan,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const damaged: SnapshotDamage[] = [];
  for (;;) {
    try {
      const damagedIds = damaged.map(({ id }) => id);
      const restored = await restorePlanned({ ...plan, damagedIds }, databases, clock);
      return { ...restored, skipped: damaged.map(({ message }) => message) };
    } catch (error) {
      // A gap before a snapshot matters only because the snapshot is damaged.
      if (error instanceof GapError && damaged[0] !== undefined) {
        throw new Failure(`${damaged[0].message}; without that snapshot, ${error.message}`);
      }
      if (!(error instanceof SnapshotDamage)) throw error;
      damaged.push(error);
      databases.clear();
    }
  }
}

/** Like `restore`, but follows an existing plan, and fails if its snapshot is damaged. */
export async function restorePlanned(
  plan: RestorePlan,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const before = await plan.timeline.filter();
  const restored = await replayPlanned(plan, databases, clock).catch(async (error: unknown) => {
    if (!(error instanceof GapError && error.isAtStart)) throw error;
    throw (await gapBeforeTimeline(plan)) ?? error;
  });
  // Such a database may have been restored in part, or whole.
  const after = await plan.timeline.currentFilter();
  const erased = after.lifetimes.find(
    ({ name }) =>
      stores(databases, name) &&
      !before.hides(name, restored.index) &&
      after.hides(name, restored.index),
  );
  if (erased === undefined) return restored;
  throw new Failure(
    `the database "${textOfName(erased.name)}" was erased while the archive was being read: run the command again`,
  );
}

/**
 * Returns an error if the target time lies between the end of the previous timeline and the first
 * snapshot of this one. Earlier times can still be restored in that case, so it would be misleading
 * to say that the archive begins later.
 */
async function gapBeforeTimeline({
  beforeMs,
  timeline,
}: RestorePlan): Promise<GapError | undefined> {
  const start = await timeline.start();
  const completeMs = start?.previous.completeMs;
  const endsWithWrite =
    completeMs && start.cause !== 'diverged' && start.currentFromMs > completeMs;
  const fromMs = endsWithWrite ? start.currentFromMs + 1 : completeMs;
  const [first] = await timeline.snapshots();
  if (!fromMs || first === undefined || beforeMs === undefined) return undefined;
  if (beforeMs <= fromMs || beforeMs > first.timeMs) return undefined;
  return new GapError(missingBetween(fromMs, first.timeMs), true);
}

function missingBetween(fromMs: number, untilMs: number): string {
  return `the archive is missing the writes between ${textOf(fromMs)} and ${textOf(untilMs)}: choose a time outside this gap`;
}

async function replayPlanned(
  plan: RestorePlan,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const { beforeMs = Number.POSITIVE_INFINITY, extent, epoch, timeline } = plan;
  const isIncluded = ({ index, timeMs }: MarkName): boolean =>
    index < epoch.first || (index <= epoch.last && timeMs < beforeMs);
  const snapshots = await timeline.snapshots();
  const snapshot = snapshots.findLast(
    (one) =>
      isIncluded(one) &&
      one.index <= (plan.replaysAfter ?? one.index) &&
      one.index !== plan.withoutSnapshot &&
      !plan.damagedIds?.includes(one.id),
  );
  const blameSnapshot = async (error: Error): Promise<never> => {
    throw snapshot && (await timeline.isDamage(error))
      ? new SnapshotDamage(snapshot, error)
      : error;
  };
  const marks = plan.force ? [] : await timeline.digestMarks();
  const lastMark = extent.isClosed
    ? Math.max(extent.index, (await timeline.end()).index)
    : epoch.last;
  const mark = marks.findLast(
    (one) => isIncluded(one) && one.index >= (snapshot?.index ?? 0) && one.index <= lastMark,
  );
  const manifest = snapshot && (await timeline.describeSnapshot(snapshot).catch(blameSnapshot));
  const recorded = mark === undefined ? [] : (await timeline.readDigests(mark)).databases;
  const expected = recorded.filter(({ name }) => stores(databases, name));
  // The restore passes through the states of both the snapshot and the digests, so it needs room
  // for each.
  databases.space?.require(
    Math.max(
      databases.only === undefined ? (manifest?.sizeBytes ?? 0) : 0,
      expected.reduce((sum, { pages }) => sum + pages * pageBytes, 0),
    ),
  );
  if (snapshot !== undefined) {
    const selection = {
      wants: (name: string) => stores(databases, name),
      onSkipped: (name: string) => databases.skip?.(name, true),
    };
    const chunks = timeline.readSnapshot(
      snapshot,
      databases.only === undefined ? undefined : selection,
    );
    await restoreDatabases(chunks, (name) => databases.open(name), clock).catch(blameSnapshot);
  }
  const intact = snapshots.filter(({ id }) => !plan.damagedIds?.includes(id));
  const replay = new Replay(databases, plan, snapshot && { ...snapshot, chain: manifest?.chain });
  let comparedMs: number | undefined;
  let isAtEdge = false;
  try {
    if (mark !== undefined) {
      await replayUpTo(mark.index, plan, replay, intact);
      if (replay.index === mark.index) {
        await compare(expected, mark, databases);
        comparedMs = mark.timeMs;
      }
    }
    const hasEnded = await replayUpTo(epoch.last, plan, replay, intact);
    if (!hasEnded) refuseIfShort(plan, replay, snapshots);
  } catch (error) {
    // No other target time restores the last intact write.
    isAtEdge =
      replay.isInLastMillisecond &&
      (error instanceof GapError || error instanceof EndError || (await timeline.isDamage(error)));
    if (!isAtEdge) throw await withLastIntactTime(error as Error, plan, replay);
  }
  return {
    timeline: numberOf(timeline.name),
    index: replay.index,
    timeMs: replay.timeMs,
    comparedMs,
    skipped: [],
    isAtEdge,
    isEndUnconfirmed: plan.beforeMs === undefined && extent.isUnknown === true,
    idleSinceMs: plan.idleSinceMs,
    unfinished: plan.unfinished,
    abandoned: plan.abandoned ?? [],
  };
}

/** If `error` reports a corrupt log object, adds the last time that can be restored without it. */
async function withLastIntactTime(
  error: Error,
  { timeline }: RestorePlan,
  { timeMs }: Replay,
): Promise<Error> {
  if (timeMs !== undefined && (await timeline.isDamage(error))) {
    error.message += `; restore --at ${textOf(timeMs + 1)} for everything before this object`;
  }
  return error;
}

/**
 * Replays the log up to entry `last` or the target time. Returns false if the log ends before
 * either.
 * @throws GapError if entries are missing from the middle of the log
 */
export async function replayUpTo(
  last: Index,
  { extent, timeline }: RestorePlan,
  replay: Replay,
  snapshots: readonly SnapshotName[],
): Promise<boolean> {
  const hasEnded = (): boolean => replay.isAtTarget || replay.index >= last;
  const isSkippable = (piece: LogName | PieceSummary): piece is PieceSummary =>
    'databases' in piece && replay.canSkip(piece, last);
  for (let inVain = 0; !hasEnded(); ) {
    const before = replay.index;
    const from = (before + 1) as Index;
    const pieces = replay.isSelective ? summarizedLog(timeline, from) : timeline.log(from);
    /**
     * If the replay stops at a log object (piece) that it cannot apply, this is the piece's first
     * index. That happens if entries are missing before the piece, or if the piece was merged into
     * another one after it was listed.
     */
    let unreached: Index | undefined;
    for await (const [piece, fetched] of readAhead(pieces, readsAtOnce, async (one) =>
      one.first > last || isSkippable(one) ? undefined : timeline.fetchLog(one),
    )) {
      if (piece.last <= replay.index) continue;
      if (isSkippable(piece) && piece.first === replay.index + 1) {
        replay.skip(piece);
        if (hasEnded()) return true;
        continue;
      }
      // Only the entries can show whether an overlapping piece continues the same history.
      const unpack = isSkippable(piece) ? await timeline.fetchLog(piece) : fetched;
      if (unpack === undefined || piece.first > replay.index + 1) {
        unreached = piece.first;
        break;
      }
      await replay.apply(await unpack(), last);
      if (hasEnded()) return true;
    }
    inVain = replay.index === before ? inVain + 1 : 0;
    if (
      unreached === undefined &&
      (replay.index >= extent.index || inVain >= maxListingsWithoutProgress)
    ) {
      return false;
    }
    if (unreached !== undefined && inVain >= maxListingsWithoutProgress) {
      if (extent.isClosed && replay.index >= extent.index) return false;
      throw gapOf(replay, unreached, snapshots);
    }
  }
  return true;
}

/**
 * Called when the replay reaches the end of the archived log. Throws if there is any evidence that
 * later entries exist or once existed, since the restore would then be incomplete.
 */
function refuseIfShort(
  { beforeMs, extent, epoch, timeline }: RestorePlan,
  replay: Replay,
  snapshots: readonly SnapshotName[],
): void {
  const later = snapshots.find(({ index }) => index > replay.index);
  const isCovered = extent.isClosed && beforeMs !== undefined && beforeMs <= extent.completeMs;
  if ((later !== undefined && !isCovered) || replay.index < extent.index) {
    throw gapOf(replay, later?.index ?? extent.index, snapshots);
  }
  if (replay.index === 0) throw new Failure('the archive holds nothing yet');
  const isLastEpoch = epoch.last === Number.POSITIVE_INFINITY;
  if (beforeMs === undefined || (isLastEpoch && beforeMs <= extent.completeMs)) return;
  const endMs = Math.max(extent.completeMs, (replay.timeMs ?? 0) + 1);
  throw new EndError(
    `the archive ends at ${textOf(endMs)} in timeline ${numberOf(timeline.name)}: choose an earlier time, or omit --at for the newest state`,
  );
}

/** @param resumes the first index after the gap */
function gapOf(replay: Replay, resumes: Index, snapshots: readonly SnapshotName[]): GapError {
  if (replay.index === 0) {
    return new GapError(
      snapshots.length === 0
        ? 'the archive begins later than the first log entry, and has no usable snapshot: objects are missing, so nothing in this timeline can be restored'
        : 'the archive begins later: `dqlited backup list` shows the times that it covers',
      true,
    );
  }
  const fromMs = (replay.timeMs ?? 0) + 1;
  // Entries after a gap can be restored only from the next snapshot onward.
  const next = snapshots.find(({ index }) => index > replay.index && index >= resumes - 1);
  return new GapError(
    next === undefined
      ? `the archive is missing the writes after ${textOf(fromMs)}: choose an earlier time, or restore --at exactly that time for everything up to the gap`
      : missingBetween(fromMs, next.timeMs),
  );
}

/**
 * Verifies the restored databases against the digests that a server computed at the same log index.
 */
async function compare(
  expected: readonly DatabaseDigest[],
  mark: MarkName,
  databases: Databases,
): Promise<void> {
  const name = firstDifference(expected, await databases.digests());
  if (name === undefined) return;
  throw new Failure(
    `the database "${textOfName(name)}" in the archive does not match the digests that a server recorded at ${textOf(mark.timeMs)}: restore to an earlier time, or pass --force to restore it anyway`,
  );
}
