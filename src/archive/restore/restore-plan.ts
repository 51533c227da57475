import type { Clock } from '../../base/clock.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { sleep } from '../../base/sleep.ts';
import type { Archive } from '../format/archive.ts';
import { type ClockEpoch, clockEpochsOf } from '../format/clock-jumps.ts';
import { type Holder, holderOf } from '../format/holder.ts';
import { type ClockJump, firstTimeline, numberOf, textOf } from '../format/names.ts';
import { unlessInaccessible } from '../format/packing.ts';
import type { Timeline, TimelineStart } from '../format/timeline.ts';
import { type UnfinishedTimeline, unfinishedAfter } from '../format/unfinished-timeline.ts';

/** How long a restore waits for the archive to catch up with a very recent target time. */
export const catchUpTimeoutMs = 10_000;
const retryMs = 500;
/** An idle writer withdraws its lease's `idleUntilMs` within this time after a write. */
const wakeMs = 5000;
/**
 * The longest time span of one archived log object (piece). A piece is named after the time of its
 * last transaction, but one that was merged from smaller pieces may also hold transactions from
 * several minutes earlier.
 */
const maxPieceMs = 600_000;

/** The target of a restore. */
export interface RestoreTarget {
  /**
   * Restores every write acknowledged before this time, and none that began later. If undefined,
   * restores the latest state.
   */
  readonly beforeMs?: number | undefined;
  /**
   * The timeline number. Defaults to the newest timeline, or to the one that was current at
   * `beforeMs`.
   */
  readonly timeline?: number | undefined;
  /**
   * Overrides two safety checks. If the target time occurred twice because the clock was set back,
   * the restore picks the later occurrence. It also accepts restored databases that do not match
   * the digests computed by the servers.
   */
  readonly force?: boolean | undefined;
  /**
   * The current wall-clock time. If a writer claims that the archive is complete up to a later
   * time, the writer's clock must be wrong.
   */
  readonly nowMs?: number | undefined;
}

/** How far a timeline is known to reach, according to the servers that wrote it. */
export interface Extent {
  /** An index that the timeline is known to have contained. */
  readonly index: Index;
  /** The timeline contained every write acknowledged before this time. */
  readonly completeMs: number;
  /** The cluster was idle at `completeMs`, and its writer knew of no write before this time. */
  readonly idleUntilMs?: number | undefined;
  /**
   * Whether a later timeline took over at this point. Objects beyond it, such as those that a writer
   * leaves when a share is remounted under it, are then no evidence of a loss.
   */
  readonly isClosed?: boolean;
  /** Set if the lease object, which records the extent, is missing or corrupt. */
  readonly isUnknown?: boolean;
}

/** A timeline that the cluster did not continue, because it resumed from an earlier state. */
export interface AbandonedTimeline {
  readonly number: number;
  /** The time of its last transaction. */
  readonly lastWriteMs: number;
}

/** The timeline to restore and the point at which to stop. */
export interface RestorePlan {
  readonly timeline: Timeline;
  readonly extent: Extent;
  /**
   * The range of entries, between two clock jumps, that contains the target time. Earlier entries
   * are restored regardless of their timestamps, and later ones are never restored.
   */
  readonly epoch: Pick<ClockEpoch, 'first' | 'last'>;
  /**
   * Within `epoch`, the restore stops before the first entry whose timestamp is at or after this
   * time.
   */
  readonly beforeMs: number | undefined;
  readonly force: boolean;
  /**
   * The log index of a snapshot that the restore must not start from. `backup verify` sets this to
   * rebuild the snapshot's state by replaying the log, so that it can compare the result with the
   * snapshot.
   */
  readonly withoutSnapshot?: Index;
  /** If set, the entries after this index must be replayed, not taken from a snapshot. */
  readonly replaysAfter?: Index;
  /** The ids of the snapshots that have turned out to be damaged. */
  readonly damagedIds?: readonly string[];
  /** Set if the target is the newest state, and that is in a timeline that cannot be restored. */
  readonly unfinished?: UnfinishedTimeline | undefined;
  /** Set if the target is the newest state, and earlier timelines have writes that it lacks. */
  readonly abandoned?: readonly AbandonedTimeline[];
  /**
   * Set if the archive was last confirmed to be complete at this time, before the target, and the
   * cluster is presumed to have stayed idle. `extent` then reaches the target.
   */
  readonly idleSinceMs?: number | undefined;
}

export const wholeLog = { first: 0 as Index, last: Number.POSITIVE_INFINITY as Index };

/** Finds the timeline, and the part of its log, that contains the requested state. */
export async function planRestore(
  archive: Archive,
  restoreOptions: RestoreTarget,
  clock: Clock,
): Promise<RestorePlan> {
  const { beforeMs, force = false, nowMs = Number.POSITIVE_INFINITY } = restoreOptions;
  for (let waitedMs = 0; ; waitedMs += retryMs) {
    // Read the lease object before the timeline, so that everything it reports as archived is
    // visible when the timeline is read.
    const holder = await holderOf(archive);
    const timelines = await archive.timelines();
    const timeline = await chooseTimeline(timelines, holder, restoreOptions);
    const found = await extentOf(timeline, timelines, holder);
    const isAhead = found.completeMs > nowMs + catchUpTimeoutMs;
    const extent = isAhead ? { ...found, completeMs: 0, idleUntilMs: undefined } : found;
    const plan = { timeline, extent, epoch: wholeLog, beforeMs, force };
    if (beforeMs === undefined) {
      if (timeline !== timelines.at(-1)) return plan;
      const { completeMs } = extent;
      const unfinished = await unfinishedAfter(archive, timeline.name, completeMs, holder?.begun);
      const isChosen = restoreOptions.timeline !== undefined;
      return { ...plan, unfinished, abandoned: isChosen ? [] : await abandonedAmong(timelines) };
    }
    const mayGrow = timeline === timelines.at(-1) && waitedMs < catchUpTimeoutMs;
    const hasHadTimeToWake =
      !mayGrow || beforeMs + wakeMs <= (restoreOptions.nowMs ?? 0) + waitedMs;
    const { completeMs: idleSinceMs, idleUntilMs = 0 } = extent;
    if (idleSinceMs < beforeMs && beforeMs <= idleUntilMs && hasHadTimeToWake) {
      const idle = { ...plan, extent: { ...extent, completeMs: beforeMs }, idleSinceMs };
      return { ...idle, epoch: await chooseEpoch(idle, beforeMs) };
    }
    if (beforeMs <= extent.completeMs || !mayGrow) {
      return { ...plan, epoch: await chooseEpoch(plan, beforeMs) };
    }
    await sleep(clock, retryMs);
  }
}

async function abandonedAmong(timelines: readonly Timeline[]): Promise<AbandonedTimeline[]> {
  const abandoned: AbandonedTimeline[] = [];
  for (const later of timelines) {
    // Damage to an earlier timeline must not stop the restore of the newest.
    const start = await later.start().catch(() => undefined);
    const previous = timelines.find(({ name }) => name === start?.previous.timeline);
    if (start?.cause !== 'diverged' || previous === undefined) continue;
    const lastWriteMs = (await previous.end()).timeMs || start.previous.completeMs;
    abandoned.push({ number: numberOf(previous.name), lastWriteMs });
  }
  return abandoned;
}

/**
 * Returns how far a timeline is known to reach. For the newest timeline, this is recorded in the
 * lease object. For an older one, it is recorded by the timeline that succeeded it.
 */
export async function extentOf(
  timeline: Timeline,
  timelines: readonly Timeline[],
  holder: Holder | undefined,
): Promise<Extent> {
  if ((holder?.end?.timeline ?? firstTimeline) === timeline.name && holder !== undefined) {
    const { completeMs = 0, end, idleUntilMs } = holder;
    return { index: end?.index ?? (0 as Index), completeMs, idleUntilMs };
  }
  for (const later of timelines.filter(({ name }) => name > timeline.name).reverse()) {
    const previous = (await later.start().catch(unlessInaccessible))?.previous;
    if (previous?.timeline === timeline.name) {
      return { ...previous, isClosed: previous.index > 0 && previous.completeMs > 0 };
    }
  }
  return { index: 0 as Index, completeMs: 0, isUnknown: holder === undefined };
}

async function chooseTimeline(
  timelines: readonly Timeline[],
  holder: Holder | undefined,
  { beforeMs, force = false, timeline: wanted }: RestoreTarget,
): Promise<Timeline> {
  const chosen = timelines.findLast(({ name }) => (wanted ?? numberOf(name)) === numberOf(name));
  if (chosen === undefined) {
    const numbers = timelines.map(({ name }) => numberOf(name)).join(', ');
    throw new UsageError(`the archive has no timeline ${wanted}; it has: ${numbers}`);
  }
  if (wanted !== undefined) return chosen;
  const choose = 'choose a timeline with --timeline; `dqlited backup list` shows them';
  if (holder?.end !== undefined && holder.end.timeline > chosen.name) {
    throw new Failure(`timeline ${numberOf(holder.end.timeline)} is missing: ${choose}`);
  }
  if (holder !== undefined && holder.run === undefined && chosen.name !== firstTimeline) {
    throw new Failure(
      `the archive was last written by an older dqlited that supports only timeline 1: ${choose}`,
    );
  }
  return beforeMs === undefined ? chosen : currentAt(beforeMs, chosen, timelines, force);
}

/**
 * Returns the timeline that was current at `timeMs`, which is either `timeline` or one of its
 * ancestors.
 */
async function currentAt(
  timeMs: number,
  timeline: Timeline,
  all: readonly Timeline[],
  force: boolean,
): Promise<Timeline> {
  const start = await timeline.start();
  if (start === undefined) return timeline;
  const isEarlier = timeMs <= (await takeoverTimeOf(timeline, start));
  const previous = all.find(({ name }) => name === start.previous.timeline && name < timeline.name);
  if (previous === undefined) {
    // The previous timeline has expired or is lost. In the latter case, earlier ones remain.
    const earlier = all.findLast(({ name }) => name < start.previous.timeline);
    return earlier && isEarlier ? currentAt(timeMs, earlier, all, force) : timeline;
  }
  if (isEarlier) return currentAt(timeMs, previous, all, force);
  if (force || timeMs > start.previous.completeMs) return timeline;
  const [older, newer] = [numberOf(previous.name), numberOf(timeline.name)];
  throw new Failure(
    `two clusters were running at ${textOf(timeMs)}, with different data: pass --timeline ${newer} for the one that wrote the archive last, or --timeline ${older} for the other`,
  );
}

/**
 * Returns the last time for which a restore uses an earlier timeline. If the lease was lost along
 * with the end of the previous timeline, the recorded time is too early, or even 0, and would hide
 * what the earlier timelines can still restore.
 */
async function takeoverTimeOf(timeline: Timeline, start: TimelineStart): Promise<number> {
  const { beganMs, cause, currentFromMs, previous } = start;
  if (cause !== 'gap' || previous.completeMs > 0) return currentFromMs;
  if (await timeline.hasFirstEntry()) return currentFromMs;
  const [first] = await timeline.snapshots();
  return Math.max(currentFromMs, Math.min(beganMs, first?.timeMs ?? beganMs));
}

/**
 * Clock jumps divide the log into ranges. Returns the range during which the leader's clock showed
 * `timeMs`.
 */
async function chooseEpoch(
  { extent, force, timeline }: RestorePlan,
  timeMs: number,
): Promise<ClockEpoch> {
  const jumps = await timeline.jumps();
  const all = clockEpochsOf(jumps);
  let fitting = all.filter(({ fromMs, untilMs }) => fromMs < timeMs && timeMs <= untilMs);
  if (fitting.length > 1 && timeMs > extent.completeMs && extent.completeMs > 0) {
    fitting = fitting.filter((epoch) => epoch !== all.at(-1));
  }
  if (fitting.length > 1 && timeMs + maxPieceMs <= ((await timeline.beginsMs()) ?? 0)) {
    fitting = fitting.filter((epoch) => epoch !== all[0]);
  }
  const chosen = fitting.at(-1);
  if (chosen === undefined) {
    const before = Math.max(...all.map(({ untilMs }) => untilMs).filter((one) => one < timeMs));
    const after = Math.min(...all.map(({ fromMs }) => fromMs).filter((one) => one >= timeMs));
    throw new Failure(
      `the leader's clock jumped over ${textOf(timeMs)}: choose a time up to ${textOf(before)}, or after ${textOf(after)}`,
    );
  }
  if (force) return chosen;
  if (fitting.length === 1) {
    if (chosen === all.at(-1)) await refuseIfClockIsBehind(timeline, jumps, timeMs);
    return chosen;
  }
  throw new Failure(
    `the leader's clock was set back, so it showed ${textOf(timeMs)} twice: choose a time up to ${textOf(chosen.fromMs)}, or pass --force for the later occurrence`,
  );
}

/**
 * Throws if the leader's clock was set back and has not reached the target time yet. In that case,
 * transactions that began after the target time would carry earlier timestamps, and would wrongly
 * be restored.
 */
async function refuseIfClockIsBehind(
  timeline: Timeline,
  jumps: readonly ClockJump[],
  timeMs: number,
): Promise<void> {
  const behindMs = jumps.reduce((sum, { fromMs, toMs }) => sum + fromMs - toMs, 0);
  if (behindMs < catchUpTimeoutMs) return;
  const { timeMs: newestMs } = await timeline.end();
  const hasCaughtUp = jumps.every(({ fromMs }) => fromMs <= newestMs);
  if (hasCaughtUp || timeMs <= newestMs || timeMs > newestMs + behindMs + catchUpTimeoutMs) return;
  throw new Failure(
    `the leader's clock was set back, and its last transaction is dated ${textOf(newestMs)}: choose an earlier time, or omit --at for the newest state`,
  );
}
