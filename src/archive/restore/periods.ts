import type { Index } from '../../base/ids.ts';
import type { Archive } from '../format/archive.ts';
import { holderOf } from '../format/holder.ts';
import { numberOf, type SnapshotName } from '../format/names.ts';
import { Undecryptable, unlessInaccessible } from '../format/packing.ts';
import { timeOfEntry } from '../format/stub.ts';
import type { Timeline, TimelineCause } from '../format/timeline.ts';
import { extentOf } from './restore-plan.ts';

/** A time range within which any point can be restored. */
export interface Period {
  readonly fromMs: number;
  untilMs: number;
  snapshots: number;
}

/** A period of one of an archive's timelines. */
export interface RestorableRange extends Readonly<Period> {
  readonly timeline: number;
  readonly cause: TimelineCause | 'key';
}

/** A contiguous part of the archived log. */
export interface Span {
  readonly first: Index;
  last: Index;
  untilMs: number;
}

/** Returns the time ranges that can be restored, judging by which objects exist. */
export async function restorableRanges(archive: Archive): Promise<RestorableRange[]> {
  const holder = await holderOf(archive);
  const timelines = await archive.timelines();
  const ranges: RestorableRange[] = [];
  for (const timeline of timelines) {
    const {
      cause = 'first',
      currentFromMs = 0,
      hasNewKey,
      previous,
    } = (await timeline.start().catch(unlessInaccessible)) ?? {};
    const { completeMs, index, isClosed } = await extentOf(timeline, timelines, holder);
    // Where two timelines hold the same history, a restore uses the earlier one.
    const isShadowed =
      cause !== 'diverged' && timelines.some(({ name }) => name <= (previous?.timeline ?? ''));
    for (const period of await periodsOf(timeline, completeMs, index, isClosed)) {
      const fromMs = Math.max(period.fromMs, isShadowed ? currentFromMs + 1 : 0);
      if (fromMs > period.untilMs) continue;
      ranges.push({
        ...period,
        fromMs,
        timeline: numberOf(timeline.name),
        cause: hasNewKey ? 'key' : cause,
      });
    }
  }
  return ranges;
}

/**
 * Returns the time ranges to which a timeline can be restored, oldest first. There are several if
 * its log has gaps. This mirrors a restore, which starts from the last intact snapshot before
 * its target.
 * @param completeMs the entries up to `completeIndex` hold every write acknowledged before this time
 * @param isClosed see `Extent`
 */
export async function periodsOf(
  timeline: Timeline,
  completeMs: number,
  completeIndex = 0,
  isClosed = false,
): Promise<Period[]> {
  const listed = await timeline.snapshots();
  const snapshots: SnapshotName[] = [];
  for (const one of listed) if (await timeline.hasAllParts(one)) snapshots.push(one);
  const spans = await spansOf(timeline);
  const lastIndex = isClosed
    ? completeIndex
    : Math.max(completeIndex, spans.at(-1)?.last ?? 0, listed.at(-1)?.index ?? 0);
  const endOf = (index: number, next: SnapshotName | undefined): number => {
    const span = spanAfter(spans, index) ?? spans.find(({ last }) => last === index);
    // A restore stops before its target time, so the last write needs the next millisecond.
    const [last, untilMs] = span === undefined ? [index, 0] : [span.last, span.untilMs + 1];
    const endMs = last >= lastIndex ? Math.max(untilMs, completeMs) : untilMs;
    return Math.min(endMs, next?.timeMs ?? endMs);
  };
  const periods: Period[] = [];
  const [first] = spans;
  const beginsMs = first?.first === 1 ? await beginningOf(timeline, first, lastIndex) : undefined;
  if (beginsMs !== undefined)
    periods.push({ fromMs: beginsMs, untilMs: endOf(0, snapshots[0]), snapshots: 0 });
  for (const [at, snapshot] of snapshots.entries()) {
    const untilMs = endOf(snapshot.index, snapshots[at + 1]);
    const previous = periods.at(-1);
    if (previous !== undefined && previous.untilMs >= snapshot.timeMs) {
      previous.untilMs = Math.max(previous.untilMs, untilMs);
      previous.snapshots++;
    } else periods.push({ fromMs: snapshot.timeMs + 1, untilMs, snapshots: 1 });
  }
  return periods.filter(({ fromMs, untilMs }) => fromMs <= untilMs);
}

/** Returns the earliest time that can be restored from a span that starts at the first entry. */
async function beginningOf(
  timeline: Timeline,
  { last, untilMs }: Span,
  lastIndex: number,
): Promise<number | undefined> {
  try {
    return (await firstWriteMs(timeline, last)) ?? (last >= lastIndex ? untilMs : undefined);
  } catch (error) {
    if (await timeline.isDamage(error)) return undefined;
    if (!(error instanceof Undecryptable)) throw error;
    // Without the key, the name of the first piece is the best evidence.
    for await (const { timeMs } of timeline.log(1 as Index)) return timeMs;
    return undefined;
  }
}

/** Lists the contiguous parts of a timeline's log. */
export async function spansOf(timeline: Timeline): Promise<Span[]> {
  const spans: Span[] = [];
  for await (const { first, last, timeMs } of timeline.log(1 as Index)) {
    const span = spans.at(-1);
    if (span === undefined || first > span.last + 1) spans.push({ first, last, untilMs: timeMs });
    else if (last > span.last) {
      span.last = last;
      span.untilMs = timeMs;
    }
  }
  return spans;
}

/** Returns the span that holds the entry after `index`. */
export function spanAfter(spans: readonly Span[], index: number): Span | undefined {
  return spans.find(({ first, last }) => first <= index + 1 && index < last);
}

/**
 * Returns the time of the first transaction up to entry `last`. The pieces have to be read, because
 * a piece's name records only the time of its last transaction.
 */
export async function firstWriteMs(
  timeline: Timeline,
  last = Number.POSITIVE_INFINITY,
): Promise<number | undefined> {
  for await (const piece of timeline.log(1 as Index)) {
    if (piece.first > last) break;
    for (const entry of (await timeline.readLog(piece))?.entries ?? []) {
      const timeMs = timeOfEntry(entry);
      if (timeMs !== undefined) return timeMs;
    }
  }
  return undefined;
}
