import type { Index } from '../../base/ids.ts';
import { type LogName, logName } from '../format/names.ts';
import type { PieceSummary } from '../format/piece-summary.ts';
import type { Timeline } from '../format/timeline.ts';

/** Like `Timeline.log`, but yields a piece's summary instead of its name, if it has one. */
export async function* summarizedLog(
  timeline: Timeline,
  from: Index,
): AsyncGenerator<LogName | PieceSummary> {
  const unread = await timeline.summaryNames(from);
  const summaries = new Map<string, PieceSummary>();
  for await (const piece of timeline.log(from)) {
    for (let next = unread[0]; next !== undefined && next.first <= piece.first; next = unread[0]) {
      unread.shift();
      // The pieces say the same, so damage here only costs their download.
      for (const one of await timeline.readSummaries(next).catch(() => []))
        summaries.set(logName('', one), one);
    }
    const name = logName('', piece);
    yield summaries.get(name) ?? piece;
    summaries.delete(name);
  }
}
