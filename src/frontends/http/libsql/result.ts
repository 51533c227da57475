import { enclosed, joined, type Text, writeText } from '../../../formats/long-text.ts';
import { giveWay } from '../../../runtime/slices/time-slice.ts';
import type { Ran, Rows, RowsReader } from '../../../sessions/wire-session.ts';
import type { AnswerSize } from '../sql/answer-size.ts';
import { stringText, valueText } from './values.ts';

const SHORT_LENGTH = 256;

/** The columns of a result, as JSON. */
export function columnsText({ columns }: Rows): Text {
  const texts = columns.map(({ name, declaredType }) => {
    const type = declaredType === '' ? 'null' : JSON.stringify(declaredType);
    return enclosed('{"name":', stringText(name), `,"decltype":${type}}`);
  });
  return enclosed('[', joined(texts, ','), ']');
}

/** One row, as JSON. */
export function rowText(row: Rows['rows'][number]): Text {
  return enclosed('[', joined(row.map(valueText), ','), ']');
}

/** The counts of a statement, as fields of a JSON object. */
export function countsText({ lastInsertId, rowsAffected }: Ran): string {
  const rowid = rowsAffected === 0n ? 'null' : `"${lastInsertId}"`;
  return `"affected_row_count":${rowsAffected},"last_insert_rowid":${rowid}`;
}

/**
 * The statistics of a statement, as fields of a JSON object. SQLite does not count the rows that a
 * statement visits, so `rows_read` has those that it returned.
 * @param startedAt an instant of `performance.now`
 */
export function statisticsText({ rowsAffected }: Ran, rowCount: number, startedAt: number): string {
  const durationMs = (performance.now() - startedAt).toFixed(3);
  return `"rows_read":${rowCount},"rows_written":${rowsAffected},"query_duration_ms":${durationMs}`;
}

/** Collects the result of one statement. */
export class ResultText implements RowsReader {
  readonly #size: AnswerSize;
  readonly #wantsRows: boolean;
  /** The result up to its last row. */
  #pieces: string[] = [];
  #hasRows = false;
  #rowCount = 0;
  readonly #startedAt = performance.now();

  constructor(size: AnswerSize, wantsRows: boolean) {
    this.#size = size;
    this.#wantsRows = wantsRows;
  }

  take(rows: Rows): Promise<void> | void {
    this.#rowCount += rows.rows.length;
    const isFirst = this.#pieces.length === 0;
    const head = isFirst ? enclosed('{"cols":', columnsText(rows), ',"rows":[') : '';
    const texts = this.#wantsRows ? rows.rows.map(rowText) : [];
    const comma = this.#hasRows && texts.length > 0 ? ',' : '';
    this.#hasRows ||= texts.length > 0;
    const text = joined([head, joined(texts, ',')], comma);
    if (typeof text === 'string') return this.#add(text);
    return writeText({ write: async (piece) => this.#add(piece) }, text);
  }

  restart(): boolean {
    this.#pieces = [];
    this.#hasRows = false;
    this.#rowCount = 0;
    return true;
  }

  /** The result as JSON. */
  end(ran: Ran): Text {
    const begun = this.#pieces.length === 0 ? '{"cols":[],"rows":[' : joined(this.#pieces, '');
    const statistics = statisticsText(ran, this.#rowCount, this.#startedAt);
    return enclosed('', begun, `],${countsText(ran)},${statistics}}`);
  }

  #add(piece: string): Promise<void> | undefined {
    // `byteLength` also makes one string of the many small ones from which a long piece was joined.
    this.#size.add(piece.length < SHORT_LENGTH ? piece.length : Buffer.byteLength(piece));
    this.#pieces.push(piece);
    return giveWay(piece.length);
  }
}
