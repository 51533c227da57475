import type { Writable } from 'node:stream';
import { mayWrite, onlyReads } from '../../../base/sql-kinds.ts';
import { type JsonLayout, JsonRows } from '../../../formats/json-rows.ts';
import { jsonOfRows } from '../../../formats/json-transcoder.ts';
import { enclosed, joined, type Text, writeText } from '../../../formats/long-text.ts';
import { yieldIfSliceExpired } from '../../../runtime/slices/time-slice.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import type { Rows, RowsReader } from '../../forwarding/wire-session.ts';
import { toClientError } from '../sql/client-error.ts';
import { type ResponseSize, responseTooLarge } from '../sql/response-size.ts';
import { untilDrained } from '../until-drained.ts';
import { runStatement } from './arguments.ts';
import { runBatch, type Step, type StepRunner } from './batch.ts';
import { columnsText, countsText, resultRows } from './result.ts';
import type { Statement } from './statement.ts';

/**
 * A cursor's output is buffered until it reaches this size. As long as nothing has been sent, a
 * transaction that is lost in a leader change can be retried without the client noticing.
 */
const heldBytes = 64 * 1024;

const rowLines: JsonLayout = {
  ...resultRows,
  betweenRows: '',
  row: ['{"type":"row","row":[', ']}\n'],
};

export interface CursorOptions {
  /**
   * Returns the first line of an HTTP response, which carries the baton for the stream's next
   * request. Undefined on a WebSocket, which has no batons.
   */
  readonly firstLine: (() => string) | undefined;
  /** See `toClientError`. */
  readonly extendedCodes: boolean;
  /**
   * The maximum amount of output to buffer if the client sends its next request without reading the
   * rest of this response.
   */
  readonly maxResponseBytes: number;
  readonly size: ResponseSize;
}

/**
 * Streams the results of a batch as JSON lines. The first line carries the baton, the token with
 * which the client continues its stream, so a client can abandon the response after a few rows and
 * still send its next request. In that case the batch's remaining writes still run, but its
 * remaining reads are skipped.
 */
export class CursorLines implements StepRunner {
  readonly #response: Writable;
  readonly #session: ClientSession;
  readonly #options: CursorOptions;
  /** The buffered lines, and chunks of long lines. */
  #pieces: string[] = [];
  /** The length of `#pieces` at the start of each step. */
  readonly #starts: number[] = [];
  #heldBytes = 0;
  #isSent = false;
  /** Whether the client has abandoned the response. */
  #isDropped = false;
  readonly #hurried = new AbortController();
  /** The SQL of the running step. */
  #sql = '';
  #hadTransaction = false;

  constructor(response: Writable, session: ClientSession, options: CursorOptions) {
    this.#response = response;
    this.#session = session;
    this.#options = options;
  }

  /** Runs the batch. Call `end` afterwards. */
  async runAll(steps: readonly Step[]): Promise<void> {
    const leave = (): void => this.#clientHasLeft();
    this.#response.once('close', leave);
    if (this.#response.destroyed) leave();
    try {
      await runBatch(this.#session, steps, this);
      // Only HTTP needs a terminator. WebSocket clients get `done`, and reject unknown entries.
      if (this.#options.firstLine !== undefined)
        this.#add('{"type":"replication_index","replication_index":null}');
    } catch (error) {
      this.#add(`{"type":"error","error":${this.#errorJson(error)}}`);
    } finally {
      this.#response.off('close', leave);
    }
  }

  /**
   * Stops applying backpressure, because the client has sent its next request and may never read
   * the rest of this response.
   */
  hurry(): void {
    this.#hurried.abort();
  }

  get roomBytes(): number {
    return this.#isDropped || this.#hurried.signal.aborted ? 0 : this.#options.size.roomBytes;
  }

  async run(step: number, statement: Statement): Promise<void> {
    if (this.#isDropped && onlyReads(statement.sql) && !this.#session.hasSentNext) return;
    if (this.#heldBytes > heldBytes) await this.#write('');
    const { size } = this.#options;
    size.begin(statement.sql);
    this.#sql = statement.sql;
    this.#hadTransaction = this.#session.inTransaction;
    this.#begin(step);
    const start = this.#pieces.length;
    let hasBegun = false;
    const reader: RowsReader = {
      take: (rows) => {
        const opening = `{"type":"step_begin","step":${step},"cols":`;
        const head = hasBegun ? '' : enclosed(opening, columnsText(rows), '}\n');
        hasBegun = true;
        const wanted = statement.wantsRows ? rows : undefined;
        return size.whileSending(rows, () => this.#addRows(head, wanted));
      },
      restart: () => {
        hasBegun = false;
        return this.#forgetFrom(start);
      },
    };
    const ran = await runStatement(this.#session, statement, reader);
    this.#add(`{"type":"step_end",${countsText(ran)}}`);
  }

  failed(step: number, error: unknown): void {
    // If this error ended the transaction after the client abandoned the response, the client will
    // never see it and would continue as if the transaction were still open. Mark the transaction
    // as lost, so that the client's next request fails.
    if (this.#isDropped && this.#hadTransaction && !this.#session.inTransaction)
      this.#session.markTransactionLost();
    this.#begin(step);
    this.#add(`{"type":"step_error","step":${step},"error":${this.#errorJson(error)}}`);
  }

  rewind(step: number): boolean {
    const start = this.#starts[step] ?? this.#pieces.length;
    this.#starts.length = Math.min(step, this.#starts.length);
    return this.#forgetFrom(start);
  }

  /** Flushes the buffer and ends the response. */
  end(): void {
    this.#send();
    this.#response.end();
  }

  #clientHasLeft(): void {
    this.#isDropped = true;
    // If the client left before receiving the baton, it cannot continue the stream, so abort the
    // session. Otherwise just stop the running statement if it is a read.
    if (!this.#isSent && this.#options.firstLine !== undefined) this.#session.abort();
    else if (onlyReads(this.#sql)) this.#session.stopRead();
  }

  #errorJson(error: unknown): string {
    return JSON.stringify(toClientError(error, this.#options.extendedCodes));
  }

  /** Records where a step's output starts. Skipped steps produce no lines. */
  #begin(step: number): void {
    for (let i = this.#starts.length; i <= step; i++) this.#starts[i] = this.#pieces.length;
  }

  async #addRows(head: Text, rows: Rows | undefined): Promise<void> {
    if (this.#isDropped) return;
    const { maxResponseBytes } = this.#options;
    const { signal } = this.#hurried;
    const isFull = signal.aborted && this.#response.writableLength > maxResponseBytes;
    if (isFull && !mayWrite(this.#sql)) throw responseTooLarge(maxResponseBytes);
    const lines = rows === undefined ? '' : jsonOfRows(new JsonRows(rowLines), rows);
    await writeText({ write: (piece) => this.#write(piece) }, joined([head, lines], ''));
  }

  async #write(piece: string): Promise<void> {
    this.#pieces.push(piece);
    this.#heldBytes += piece.length;
    if (this.#heldBytes > heldBytes && !this.#send()) {
      await untilDrained(this.#response, this.#hurried.signal);
    }
    await yieldIfSliceExpired(piece.length);
  }

  #add(line: string): void {
    this.#pieces.push(`${line}\n`);
    this.#heldBytes += line.length;
  }

  #forgetFrom(start: number): boolean {
    if (this.#isSent) return false;
    this.#pieces.length = start;
    return true;
  }

  /** Flushes the buffer. Returns false on backpressure, in which case a `drain` event follows. */
  #send(): boolean {
    const text = (this.#isSent ? '' : (this.#options.firstLine?.() ?? '')) + this.#pieces.join('');
    if (text === '') return true;
    this.#pieces = [];
    this.#heldBytes = 0;
    this.#isSent = true;
    return this.#response.write(text);
  }
}
