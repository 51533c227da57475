import type { Index } from '../base/ids.ts';
import { timeOf } from '../protocol/commands.ts';
import type { LogName } from './names.ts';
import type { Timeline } from './timeline.ts';

/** A time range within which any point can be restored. */
export interface Period {
  readonly fromMs: number;
  untilMs: number;
  snapshots: number;
}

/** A contiguous part of the archived log. */
interface Span {
  readonly pieces: LogName[];
  readonly first: Index;
  last: Index;
  untilMs: number;
}

/**
 * Returns the time ranges to which a timeline can be restored, oldest first. There are several if
 * its log has gaps.
 * @param completeMs the timeline is known to contain every write acknowledged before this time
 */
export async function periodsOf(timeline: Timeline, completeMs: number): Promise<Period[]> {
  const spans = await spansOf(timeline);
  const snapshots = await timeline.snapshots();
  const periods: Period[] = [];
  for (const span of spans) {
    const inSpan = snapshots.filter(({ index }) => index >= span.first - 1 && index <= span.last);
    // Without a snapshot, a span is usable only if it starts at the first log entry.
    const fromMs = span.first === 1 ? await beginningOf(timeline, span) : inSpan[0]?.timeMs;
    if (fromMs === undefined) continue;
    periods.push({ fromMs, untilMs: span.untilMs, snapshots: inSpan.length });
  }
  const newest = snapshots.at(-1);
  if (newest !== undefined && newest.index > (spans.at(-1)?.last ?? 0)) {
    periods.push({ fromMs: newest.timeMs, untilMs: newest.timeMs, snapshots: 1 });
  }
  const last = periods.at(-1);
  if (last !== undefined) last.untilMs = Math.max(last.untilMs, completeMs);
  return periods;
}

async function spansOf(timeline: Timeline): Promise<Span[]> {
  const spans: Span[] = [];
  for await (const piece of timeline.log(1 as Index)) {
    const { first, last, timeMs } = piece;
    const span = spans.at(-1);
    if (span === undefined || first > span.last + 1) {
      spans.push({ pieces: [piece], first, last, untilMs: timeMs });
    } else if (last > span.last) {
      span.pieces.push(piece);
      span.last = last;
      span.untilMs = timeMs;
    }
  }
  return spans;
}

/**
 * Returns the time of a span's first transaction. The pieces have to be read, because a piece's
 * name records only the time of its last transaction.
 */
async function beginningOf(timeline: Timeline, { pieces, untilMs }: Span): Promise<number> {
  for (const piece of pieces) {
    for (const { data, type } of (await timeline.readLog(piece))?.entries ?? []) {
      const timeMs = type === 'command' ? timeOf(data) : undefined;
      if (timeMs !== undefined) return timeMs;
    }
  }
  return untilMs;
}
