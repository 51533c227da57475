import { around, type JsonLayout, JsonRows } from '../../../formats/json-rows.ts';
import { jsonOfRows } from '../../../formats/json-transcoder.ts';
import { enclosed, joined, type Text, writeText } from '../../../formats/long-text.ts';
import { yieldIfSliceExpired } from '../../../runtime/slices/time-slice.ts';
import type { Ran, Rows, RowsReader } from '../../forwarding/wire-session.ts';
import type { ResponseSize } from '../sql/response-size.ts';
import { stringText, valueText } from './values.ts';

const shortLength = 256;

/** Encodes the columns of a result as JSON. */
export function columnsText({ columns }: Rows): Text {
  const texts = columns.map(({ name, declaredType }) => {
    const type = declaredType === '' ? 'null' : JSON.stringify(declaredType);
    return enclosed('{"name":', stringText(name), `,"decltype":${type}}`);
  });
  return enclosed('[', joined(texts, ','), ']');
}

/** The rows of a result. */
export const resultRows: JsonLayout = {
  valueText,
  integer: around('{"type":"integer","value":"', '"}'),
  float: around('{"type":"float","value":', '}'),
  text: around('{"type":"text","value":"', '"}'),
  betweenRows: ',',
  betweenValues: ',',
  row: ['[', ']'],
};

/** Encodes a statement's counters as fields of a JSON object. */
export function countsText({ insertedRowid, rowsAffected }: Ran): string {
  const rowid = insertedRowid === undefined ? 'null' : `"${insertedRowid}"`;
  return `"affected_row_count":${rowsAffected},"last_insert_rowid":${rowid}`;
}

/**
 * Encodes a statement's statistics as fields of a JSON object. SQLite doesn't count the rows that a
 * statement visits, so `rows_read` is the number of rows returned.
 * @param startedAt a `performance.now` timestamp
 */
export function statisticsText({ rowsAffected }: Ran, rowCount: number, startedAt: number): string {
  const durationMs = (performance.now() - startedAt).toFixed(3);
  return `"rows_read":${rowCount},"rows_written":${rowsAffected},"query_duration_ms":${durationMs}`;
}

/** Collects the result of one statement. */
export class ResultText implements RowsReader {
  readonly #size: ResponseSize;
  readonly #wantsRows: boolean;
  /** The JSON of the result, up to the most recent row. */
  #pieces: Text[] = [];
  readonly #rows = new JsonRows(resultRows);
  readonly #startedAt = performance.now();

  constructor(size: ResponseSize, wantsRows: boolean) {
    this.#size = size;
    this.#wantsRows = wantsRows;
  }

  take(rows: Rows): Promise<void> | void {
    if (!this.#wantsRows) this.#rows.count += rows.rows.length;
    const isFirst = this.#pieces.length === 0;
    const head = isFirst ? enclosed('{"cols":', columnsText(rows), ',"rows":[') : '';
    const text = this.#wantsRows ? joined([head, jsonOfRows(this.#rows, rows)], '') : head;
    if (typeof text === 'string') return this.#add(text);
    return writeText({ write: async (piece) => this.#add(piece) }, text);
  }

  restart(): boolean {
    this.#pieces = [];
    this.#rows.count = 0;
    return true;
  }

  /** Returns the complete result as JSON. */
  end(ran: Ran): Text {
    const begun = this.#pieces.length === 0 ? '{"cols":[],"rows":[' : joined(this.#pieces, '');
    const statistics = statisticsText(ran, this.#rows.count, this.#startedAt);
    const ending = `],${countsText(ran)},${statistics}}`;
    // A batch keeps all its results, and `join` makes one string where `+` would keep a tree of them.
    return typeof begun === 'string' ? [begun, ending].join('') : enclosed('', begun, ending);
  }

  #add(piece: string): Promise<void> | undefined {
    // Count a long piece with `byteLength`, which has a useful side effect: it makes V8 flatten a
    // string that was concatenated from many small ones.
    this.#size.add(piece.length < shortLength ? piece.length : Buffer.byteLength(piece));
    const spooled = this.#size.spool(piece);
    if (spooled !== undefined) return spooled.then((text) => void this.#pieces.push(text));
    this.#pieces.push(piece);
    return yieldIfSliceExpired(piece.length);
  }
}
