import { assert } from '../../base/assert.ts';
import { jsonText } from '../../base/json.ts';
import { type Cursor, cursorText } from './cursor.ts';
import { type Selection, type Shortfall, selectEvents } from './payload.ts';
import { type FeedRecord, sizeOf } from './record.ts';

/** The output format that a reader has requested. */
export interface LineFormat extends Selection {
  /** Identifies the format. Readers with the same key receive identical bytes. */
  readonly key: string;
  /** Returns the text that goes before and after a line's JSON. */
  readonly frame: (cursor: string | undefined) => readonly [opening: string, closing: string];
}

/** Lines that are sent in a single write. */
export interface Lines {
  readonly bytes: Buffer;
  readonly count: number;
}

/** The rendered lines of some records, and the reader's position after them. */
export interface Batch extends Lines {
  /** The size of the records on disk. */
  readonly recordBytes: number;
  /**
   * The cursor after the last transaction that ends in this batch, or undefined if no transaction
   * ends in it.
   */
  readonly cursor: Cursor | undefined;
  /** Whether the last transaction continues in later records. */
  readonly isUnfinished: boolean;
  /** Set if the batch ends early because the next record cannot be sent to this reader. */
  readonly shortfall: Shortfall | undefined;
}

/**
 * Renders one line of the feed from a record payload in format 2, keeping only the events that the
 * reader wants. The line is produced even if that leaves no events.
 */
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

/** Renders records as lines. A transaction without selected events produces no line. */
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
    // Skip a line without events, unless it is the last line of a multi-line transaction. That line
    // carries the cursor, which tells the client that the transaction is complete.
    if (events.length === 0 && (isFirst || !isLast)) continue;
    const [opening, closing] = frameOf(format, isLast ? cursor : undefined, timeMs);
    pieces.push(opening);
    for (const piece of events) pieces.push(piece);
    pieces.push(closing);
    count++;
  }
  return { bytes: Buffer.concat(pieces), count, recordBytes, cursor, isUnfinished, shortfall };
}

/** Returns the bytes of a line that go before and after its events. */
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
