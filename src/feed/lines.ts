import { type Cursor, cursorText } from './cursor.ts';
import { type TableFilter, wantedRuns } from './payload.ts';
import { type FeedRecord, sizeOf } from './record.ts';

/** How a reader wants its lines. */
export interface LineFormat {
  /** Readers with the same key get the same bytes. */
  readonly key: string;
  readonly isWanted: TableFilter;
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
}

const comma = Buffer.from(',');

/** Tables are named as in SQL, where the case of ASCII letters does not count. Without a list, the counters of AUTOINCREMENT are left out. */
export function tableFilter(tables: readonly string[] | undefined): TableFilter {
  if (tables === undefined) return (table) => table !== 'sqlite_sequence';
  const folded = (name: string): string => name.replace(/[A-Z]/g, (one) => one.toLowerCase());
  const wanted = new Set(tables.map(folded));
  return (table) => wanted.has(folded(table));
}

/** One line with the wanted events of a payload, also if there are none. */
export function lineOf(format: LineFormat, cursor: Cursor | undefined, payload?: Buffer): Lines {
  const runs = payload === undefined ? [] : wantedRuns(payload, format.isWanted);
  return { bytes: Buffer.concat(piecesOf(format, cursor, Date.now(), runs)), count: 1 };
}

/** The lines of records. A transaction without wanted events has none. */
export function batchOf(
  format: LineFormat,
  history: string,
  records: readonly FeedRecord[],
): Batch {
  const pieces: Buffer[] = [];
  let [count, recordBytes] = [0, 0];
  let cursor: Cursor | undefined;
  for (const record of records) {
    const { index, isFirst, isLast, mark, payload, timeMs } = record;
    recordBytes += sizeOf(record);
    if (isLast) cursor = { history, index, mark };
    const runs = wantedRuns(payload, format.isWanted);
    // Earlier lines of the transaction count only with a cursor behind them.
    if (runs.length === 0 && (isFirst || !isLast)) continue;
    for (const piece of piecesOf(format, isLast ? cursor : undefined, timeMs, runs))
      pieces.push(piece);
    count++;
  }
  const isUnfinished = records.at(-1)?.isLast === false;
  return { bytes: Buffer.concat(pieces), count, recordBytes, cursor, isUnfinished };
}

function piecesOf(
  { frame }: LineFormat,
  cursor: Cursor | undefined,
  timeMs: number,
  runs: readonly Buffer[],
): Buffer[] {
  const text = cursor && cursorText(cursor);
  const [opening, closing] = frame(text);
  const member = text === undefined ? '' : `"cursor":"${text}",`;
  const head = `${opening}{${member}"time":"${new Date(timeMs).toISOString()}","changes":[`;
  const events = runs.flatMap((run, at) => (at === 0 ? [run] : [comma, run]));
  return [Buffer.from(head), ...events, Buffer.from(`]}${closing}`)];
}
