import type { Clock } from '../base/clock.ts';
import { Failure } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { textOfName } from '../protocol/kinds.ts';
import { restoreDatabases } from '../replica/snapshot-reader.ts';
import { readAhead } from './ahead.ts';
import type { Archive } from './archive.ts';
import { type MarkName, numberOf, type SnapshotName, textOf } from './names.ts';
import { firstDifference } from './page-digests.ts';
import { type Databases, Replay } from './replay.ts';
import { planRestore, type RestorePlan, type Wish } from './restore-plan.ts';

/** How many pieces of the log are read at the same time. */
const readsAtOnce = 8;
/** A list may miss pieces that are being merged. So a piece counts as missing only after so many lists that led no further. */
const listsInVain = 3;

/** Part of the log is not in the archive. */
export class GapError extends Failure {
  /** The restore has found no beginning. */
  readonly isAtStart: boolean;

  constructor(message: string, isAtStart = false) {
    super(message);
    this.isAtStart = isAtStart;
  }
}

/** The result of a restore. */
export interface Restored {
  /** The number of the timeline. */
  readonly timeline: number;
  /** The last entry of the log that the databases include. */
  readonly index: Index;
  /** The time of the newest transaction in them. Undefined: there is none. */
  readonly timeMs: number | undefined;
  /** When a server took the digests with which the databases agreed on their way. Undefined: there were none. */
  readonly comparedMs: number | undefined;
}

/**
 * Restores all databases as they were at a moment. Without a moment they have everything that is in the newest timeline.
 *
 * This holds because the leader writes the time of each transaction into the log: after the request has arrived, and before it is
 * acknowledged. A transaction that was acknowledged before the moment has an earlier time, and so has every entry before it. So the
 * entries up to the first one of a later time are the right ones, between two jumps of the clock.
 *
 * @throws Failure when the archive does not have this moment, or is damaged
 */
export async function restore(
  archive: Archive,
  wish: Wish,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  return restorePlanned(await planRestore(archive, wish, clock), databases, clock);
}

/** The same, when it is known where the restore ends. */
export async function restorePlanned(
  plan: RestorePlan,
  databases: Databases,
  clock: Clock,
): Promise<Restored> {
  const { beforeMs = Number.POSITIVE_INFINITY, stretch, timeline } = plan;
  const isIncluded = ({ index, timeMs }: MarkName): boolean =>
    index < stretch.first || (index <= stretch.last && timeMs < beforeMs);
  const snapshots = await timeline.snapshots();
  const snapshot = snapshots.findLast(
    (one) => isIncluded(one) && one.index !== plan.withoutSnapshot,
  );
  const marks = plan.force ? [] : await timeline.digestMarks();
  const mark = marks.findLast((one) => isIncluded(one) && one.index >= (snapshot?.index ?? 0));
  const chain = snapshot && (await timeline.describeSnapshot(snapshot)).chain;
  if (snapshot !== undefined) {
    await restoreDatabases(timeline.readSnapshot(snapshot), (name) => databases.open(name), clock);
  }
  const replay = new Replay(databases, plan, snapshot && { ...snapshot, chain });
  let comparedMs: number | undefined;
  if (mark !== undefined) {
    await replayUpTo(mark.index, plan, replay, snapshots);
    if (replay.index === mark.index) {
      await compare(plan, mark, databases);
      comparedMs = mark.timeMs;
    }
  }
  const hasEnded = await replayUpTo(stretch.last, plan, replay, snapshots);
  if (!hasEnded) refuseIfShort(plan, replay, snapshots);
  const { index, timeMs } = replay;
  return { timeline: numberOf(timeline.name), index, timeMs, comparedMs };
}

/**
 * Returns false when the log of the timeline ends before the entry `last`, and before the moment.
 * @throws GapError when entries are missing, and later ones are there
 */
async function replayUpTo(
  last: Index,
  { extent, timeline }: RestorePlan,
  replay: Replay,
  snapshots: readonly SnapshotName[],
): Promise<boolean> {
  const hasEnded = (): boolean => replay.isAtMoment || replay.index >= last;
  for (let inVain = 0; !hasEnded(); ) {
    const before = replay.index;
    const pieces = timeline.log((before + 1) as Index);
    /** The first entry of a piece that does not follow the one before, or that a larger one has replaced. */
    let unreached: Index | undefined;
    for await (const [piece, run] of readAhead(pieces, readsAtOnce, (one) =>
      timeline.readLog(one),
    )) {
      if (piece.last <= replay.index) continue;
      if (run === undefined || piece.first > replay.index + 1) {
        unreached = piece.first;
        break;
      }
      await replay.apply(run, last);
      if (hasEnded()) return true;
    }
    inVain = replay.index === before ? inVain + 1 : 0;
    if (unreached === undefined && (replay.index >= extent.index || inVain >= listsInVain)) {
      return false;
    }
    if (unreached !== undefined && inVain >= listsInVain) throw gapOf(replay, unreached, snapshots);
  }
  return true;
}

/** The log has ended. That is right only if nothing says that the timeline has, or had, more. */
function refuseIfShort(
  { beforeMs, extent, stretch, timeline }: RestorePlan,
  replay: Replay,
  snapshots: readonly SnapshotName[],
): void {
  const later = snapshots.find(({ index }) => index > replay.index);
  if (later !== undefined || replay.index < extent.index) {
    throw gapOf(replay, later?.index ?? extent.index, snapshots);
  }
  if (replay.index === 0) throw new Failure('the archive holds nothing yet');
  const isLastStretch = stretch.last === Number.POSITIVE_INFINITY;
  if (beforeMs === undefined || (isLastStretch && beforeMs <= extent.completeMs)) return;
  const endMs = extent.completeMs || (replay.timeMs ?? 0);
  throw new Failure(
    `the archive ends at ${textOf(endMs)} in timeline ${numberOf(timeline.name)}: choose an earlier moment, or leave out --at for the newest state`,
  );
}

/** @param resumes the first entry behind the gap */
function gapOf(replay: Replay, resumes: Index, snapshots: readonly SnapshotName[]): GapError {
  if (replay.index === 0) {
    return new GapError('the archive begins later: `dqlited backup list` shows its moments', true);
  }
  const from = textOf(replay.timeMs ?? 0);
  // The log behind a gap is of use only from a snapshot on.
  const next = snapshots.find(({ index }) => index > replay.index && index >= resumes - 1);
  return new GapError(
    next === undefined
      ? `the archive lacks what was written after ${from}: choose a moment before`
      : `the archive lacks what was written between ${from} and ${textOf(next.timeMs)}: choose a moment before or after`,
  );
}

/** Compares the databases with those that a server had after the same entry. */
async function compare(
  { timeline }: RestorePlan,
  mark: MarkName,
  databases: Databases,
): Promise<void> {
  const expected = await timeline.readDigests(mark);
  const name = firstDifference(expected.databases, await databases.digests());
  if (name === undefined) return;
  throw new Failure(
    `the database "${textOfName(name)}" in the archive is not the one that a server had at ${textOf(mark.timeMs)}: restore an earlier moment, or give --force to take it as it is`,
  );
}
