import { assert } from '../base/assert.ts';
import { jsonText } from '../base/json.ts';
import { type Cursor, cursorText } from './cursor.ts';
import { type Selection, type Shortfall, selectEvents } from './payload.ts';
import { type FeedRecord, sizeOf } from './record.ts';

/** How a reader wants its lines. */
export interface LineFormat extends Selection {
  /** Readers with the same key get the same bytes. */
  readonly key: string;
  /** The text before and behind the JSON of a line. */
  readonly frame: (cursor: string | undefined) => readonly [opening: string, closing: string];
}

/** Lines that leave with one write. */
export interface Lines {
  readonly bytes: Buffer;
  readonly count: number;
}

/** The lines of some records, and where a reader is behind them. */
export interface Batch extends Lines {
  /** The size of the records in their file. */
  readonly recordBytes: number;
  /** Of the last whole transaction. Undefined: none ends here. */
  readonly cursor: Cursor | undefined;
  /** The last transaction goes on in further records. */
  readonly isUnfinished: boolean;
  /** Why the next record cannot be sent, if the batch ends for that reason. */
  readonly shortfall: Shortfall | undefined;
}

/** One line with the wanted events of a payload in format 2, also if there are none. */
export function lineOf(
  format: LineFormat,
  cursor: Cursor | undefined,
  warnings: readonly string[],
  payload?: Buffer,
): Lines {
  const events = payload === undefined ? [] : selectEvents(payload, 2, format);
  assert(typeof events !== 'string', 'initial rows are complete');
  const [opening, closing] = frameOf(format, cursor, Date.now(), warnings);
  return { bytes: Buffer.concat([opening, ...events, closing]), count: 1 };
}

/** The lines of records. A transaction without wanted events has none. */
export function batchOf(
  format: LineFormat,
  history: string,
  records: readonly FeedRecord[],
): Batch {
  const pieces: Buffer[] = [];
  let [count, recordBytes, isUnfinished] = [0, 0, false];
  let cursor: Cursor | undefined;
  let shortfall: Shortfall | undefined;
  for (const record of records) {
    const { index, isFirst, isLast, mark, payload, timeMs } = record;
    const events = selectEvents(payload, record.format, format);
    if (typeof events === 'string') {
      shortfall = events;
      break;
    }
    recordBytes += sizeOf(record);
    isUnfinished = !isLast;
    if (isLast) cursor = { history, index, mark };
    // Earlier lines of the transaction count only with a cursor behind them.
    if (events.length === 0 && (isFirst || !isLast)) continue;
    const [opening, closing] = frameOf(format, isLast ? cursor : undefined, timeMs);
    pieces.push(opening);
    for (const piece of events) pieces.push(piece);
    pieces.push(closing);
    count++;
  }
  return { bytes: Buffer.concat(pieces), count, recordBytes, cursor, isUnfinished, shortfall };
}

/** The bytes of a line before and after its events. */
function frameOf(
  { frame }: LineFormat,
  cursor: Cursor | undefined,
  timeMs: number,
  warnings: readonly string[] = [],
): [Buffer, Buffer] {
  const text = cursor && cursorText(cursor);
  const [opening, closing] = frame(text);
  let members = text === undefined ? '' : `"cursor":"${text}",`;
  members += `"time":"${new Date(timeMs).toISOString()}",`;
  if (warnings.length > 0) members += `"warnings":[${warnings.map(jsonText).join(',')}],`;
  return [Buffer.from(`${opening}{${members}"changes":[`), Buffer.from(`]}${closing}`)];
}
