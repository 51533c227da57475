import type { Index } from '../base/ids.ts';
import { timeOf } from '../protocol/commands.ts';
import type { LogName } from './names.ts';
import type { Timeline } from './timeline.ts';

/** A time of which every moment can be restored. */
export interface Period {
  readonly fromMs: number;
  untilMs: number;
  snapshots: number;
}

/** Part of the log without a gap. */
interface Span {
  readonly pieces: LogName[];
  readonly first: Index;
  last: Index;
  untilMs: number;
}

/** The periods that a timeline covers, the oldest first. There are several when it has gaps. @param completeMs see `Extent` */
export async function periodsOf(timeline: Timeline, completeMs: number): Promise<Period[]> {
  const spans = await spansOf(timeline);
  const snapshots = await timeline.snapshots();
  const periods: Period[] = [];
  for (const span of spans) {
    const inSpan = snapshots.filter(({ index }) => index >= span.first - 1 && index <= span.last);
    // Without a snapshot only a log that begins with the first entry is of use.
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

/** The time of the first transaction. The names of the pieces only tell that of the last one in each. */
async function beginningOf(timeline: Timeline, { pieces, untilMs }: Span): Promise<number> {
  for (const piece of pieces) {
    for (const { data, type } of (await timeline.readLog(piece))?.entries ?? []) {
      const timeMs = type === 'command' ? timeOf(data) : undefined;
      if (timeMs !== undefined) return timeMs;
    }
  }
  return untilMs;
}
