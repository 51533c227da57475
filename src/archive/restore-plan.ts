import type { Clock } from '../base/clock.ts';
import { Failure, UsageError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import { type Stretch, stretchesOf } from './clock-jumps.ts';
import { type Holder, holderOf } from './holder.ts';
import { type ClockJump, firstTimeline, numberOf, textOf } from './names.ts';
import type { Timeline } from './timeline.ts';

/** How long a restore waits for a moment that has only just passed. */
export const patienceMs = 10_000;
const retryMs = 500;
/** A merged piece has transactions of some minutes before the time in its name. */
const longestPieceMs = 600_000;

/** Which state of the databases is wanted. */
export interface Wish {
  /** Everything that was acknowledged before this time is restored, and nothing that began later. Undefined: the newest state. */
  readonly beforeMs?: number | undefined;
  /** The number of a timeline. Undefined: the newest one, or the one that was current at `beforeMs`. */
  readonly timeline?: number | undefined;
  /** Takes the later one of two moments with the same time, and keeps databases that differ from the digests of a server. */
  readonly force?: boolean | undefined;
  /** The time of day. A writer that calls the archive complete up to a later time has a wrong clock. */
  readonly nowMs?: number | undefined;
}

/** What the writers have proved of a timeline. */
export interface Extent {
  /** The timeline had this entry. */
  readonly index: Index;
  /** It had everything that was acknowledged before this time. */
  readonly completeMs: number;
}

/** Where a restore ends. */
export interface RestorePlan {
  readonly timeline: Timeline;
  readonly extent: Extent;
  /** Entries before the stretch are restored whatever their times, and those behind it never. */
  readonly stretch: Pick<Stretch, 'first' | 'last'>;
  /** In the stretch, the restore ends before the first entry of this time or a later one. */
  readonly beforeMs: number | undefined;
  readonly force: boolean;
  /** The restore does not begin with a snapshot of this entry: `backup verify` compares the snapshot with the log that leads to it. */
  readonly withoutSnapshot?: Index;
}

const wholeLog = { first: 0 as Index, last: Number.POSITIVE_INFINITY as Index };

/** Finds the timeline, and the part of its log, that has a wanted state. */
export async function planRestore(
  archive: Archive,
  wish: Wish,
  clock: Clock,
): Promise<RestorePlan> {
  const { beforeMs, force = false, nowMs = Number.POSITIVE_INFINITY } = wish;
  for (let waitedMs = 0; ; waitedMs += retryMs) {
    // What was said to be complete before the timeline is read is certainly read.
    const holder = await holderOf(archive);
    const timelines = await archive.timelines();
    const timeline = await chooseTimeline(timelines, holder, wish);
    const found = await extentOf(timeline, timelines, holder);
    const extent = found.completeMs > nowMs + patienceMs ? { ...found, completeMs: 0 } : found;
    const plan = { timeline, extent, stretch: wholeLog, beforeMs, force };
    if (beforeMs === undefined) return plan;
    const mayGrow = timeline === timelines.at(-1) && waitedMs < patienceMs;
    if (beforeMs <= extent.completeMs || !mayGrow) {
      return { ...plan, stretch: await chooseStretch(plan, beforeMs) };
    }
    await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
  }
}

/** The lease says how far the newest timeline is, and each timeline says how far the one before it was. */
export async function extentOf(
  timeline: Timeline,
  timelines: readonly Timeline[],
  holder: Holder | undefined,
): Promise<Extent> {
  if ((holder?.end?.timeline ?? firstTimeline) === timeline.name && holder !== undefined) {
    return { index: holder.end?.index ?? (0 as Index), completeMs: holder.completeMs ?? 0 };
  }
  for (const later of timelines.filter(({ name }) => name > timeline.name).reverse()) {
    const previous = (await later.start())?.previous;
    if (previous?.timeline === timeline.name) return previous;
  }
  return { index: 0 as Index, completeMs: 0 };
}

async function chooseTimeline(
  timelines: readonly Timeline[],
  holder: Holder | undefined,
  { beforeMs, timeline: wanted }: Wish,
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
    throw new Failure(`an older dqlited, which knows only timeline 1, has written last: ${choose}`);
  }
  return beforeMs === undefined ? chosen : currentAt(beforeMs, chosen, timelines);
}

/** This timeline, or the one among those before it that was current at a time. */
async function currentAt(
  timeMs: number,
  timeline: Timeline,
  all: readonly Timeline[],
): Promise<Timeline> {
  const start = await timeline.start();
  if (start === undefined || timeMs > start.currentFromMs) return timeline;
  const previous = all.find(({ name }) => name === start.previous.timeline && name < timeline.name);
  return previous === undefined ? timeline : currentAt(timeMs, previous, all);
}

/** The stretch in which the clock of the cluster showed a time. */
async function chooseStretch(
  { extent, force, timeline }: RestorePlan,
  timeMs: number,
): Promise<Stretch> {
  const jumps = await timeline.jumps();
  const all = stretchesOf(jumps);
  let fitting = all.filter(({ fromMs, untilMs }) => fromMs < timeMs && timeMs <= untilMs);
  if (fitting.length > 1 && timeMs > extent.completeMs && extent.completeMs > 0) {
    fitting = fitting.filter((stretch) => stretch !== all.at(-1));
  }
  if (fitting.length > 1 && timeMs + longestPieceMs <= ((await timeline.beginsMs()) ?? 0)) {
    fitting = fitting.filter((stretch) => stretch !== all[0]);
  }
  const chosen = fitting.at(-1);
  if (chosen === undefined) {
    const before = Math.max(...all.map(({ untilMs }) => untilMs).filter((one) => one < timeMs));
    const after = Math.min(...all.map(({ fromMs }) => fromMs).filter((one) => one >= timeMs));
    throw new Failure(
      `the clock of the leader has jumped over ${textOf(timeMs)}: choose a moment up to ${textOf(before)}, or after ${textOf(after)}`,
    );
  }
  if (force) return chosen;
  if (fitting.length === 1) {
    if (chosen === all.at(-1)) await refuseIfClockIsBehind(timeline, jumps, timeMs);
    return chosen;
  }
  throw new Failure(
    `the clock of the leader was put back, and has shown ${textOf(timeMs)} twice: choose a moment up to ${textOf(chosen.fromMs)}, or give --force for the later one`,
  );
}

/** While the clock of the leader is still behind, transactions that began after a moment have times before it. */
async function refuseIfClockIsBehind(
  timeline: Timeline,
  jumps: readonly ClockJump[],
  timeMs: number,
): Promise<void> {
  const behindMs = jumps.reduce((sum, { fromMs, toMs }) => sum + fromMs - toMs, 0);
  if (behindMs < patienceMs) return;
  const { timeMs: newestMs } = await timeline.end();
  const hasCaughtUp = jumps.every(({ fromMs }) => fromMs <= newestMs);
  if (hasCaughtUp || timeMs <= newestMs || timeMs > newestMs + behindMs + patienceMs) return;
  throw new Failure(
    `the clock of the leader was put back, and its last transaction is of ${textOf(newestMs)}: choose an earlier moment, or leave out --at for the newest state`,
  );
}
