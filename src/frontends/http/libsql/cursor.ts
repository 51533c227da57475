import type { Writable } from 'node:stream';
import { onlyReads } from '../../../base/sql-kinds.ts';
import { enclosed, joined, type Text, writeText } from '../../../formats/long-text.ts';
import { giveWay } from '../../../runtime/slices/time-slice.ts';
import type { ClientSession } from '../../../sessions/client-session.ts';
import { mayWrite } from '../../../sessions/statement-effects.ts';
import type { Rows, RowsReader } from '../../../sessions/wire-session.ts';
import { type AnswerSize, answerTooLarge } from '../sql/answer-size.ts';
import { toldError } from '../sql/told-error.ts';
import { untilRead } from '../until-read.ts';
import { runStatement } from './arguments.ts';
import { runBatch, type Step, type StepRunner } from './batch.ts';
import { columnsText, countsText, rowText } from './result.ts';
import type { Statement } from './statement.ts';

/** Entries wait in memory up to this size. While they wait, a transaction that was lost with its leader can run again. */
const HELD_BYTES = 64 * 1024;

/** How a cursor answers. */
export interface CursorOptions {
  /** Over HTTP: the line with the baton of the stream. A WebSocket has none. */
  readonly firstLine: (() => string) | undefined;
  /** See `toldError`. */
  readonly extendedCodes: boolean;
  /** So many bytes may wait in memory for a client that goes on with its stream before it has read them. */
  readonly maxAnswerBytes: number;
  readonly size: AnswerSize;
}

/**
 * Sends the results of a batch as lines, while they are made. The first line has the next baton, so a client may drop the answer
 * after some rows and go on with its stream. The batch then runs to its end without its reads.
 */
export class CursorLines implements StepRunner {
  readonly #response: Writable;
  readonly #session: ClientSession;
  readonly #options: CursorOptions;
  /** Lines, and pieces of long ones. */
  #pieces: string[] = [];
  /** How many pieces there were when each step began. */
  readonly #starts: number[] = [];
  #heldBytes = 0;
  #isSent = false;
  /** The client has dropped the answer. */
  #isDropped = false;
  readonly #hurried = new AbortController();
  /** Of the running step. */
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
    } catch (error) {
      this.#add(`{"type":"error","error":${this.#told(error)}}`);
    } finally {
      this.#response.off('close', leave);
    }
  }

  /** The client has sent its next request, and may never read the rest of this answer. */
  hurry(): void {
    this.#hurried.abort();
  }

  async run(step: number, statement: Statement): Promise<void> {
    if (this.#isDropped && onlyReads(statement.sql)) return;
    if (this.#heldBytes > HELD_BYTES) await this.#write('');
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
        const wanted = statement.wantsRows ? rows.rows : [];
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
    // A client that has dropped the answer would go on as if its transaction were still open.
    if (this.#isDropped && this.#hadTransaction && !this.#session.inTransaction)
      this.#session.giveUp();
    this.#begin(step);
    this.#add(`{"type":"step_error","step":${step},"error":${this.#told(error)}}`);
  }

  rewind(step: number): boolean {
    const start = this.#starts[step] ?? this.#pieces.length;
    this.#starts.length = Math.min(step, this.#starts.length);
    return this.#forgetFrom(start);
  }

  /** Sends what waits, and ends the answer. */
  end(): void {
    this.#send();
    this.#response.end();
  }

  #clientHasLeft(): void {
    this.#isDropped = true;
    // Without the baton nobody can go on with the stream.
    if (!this.#isSent && this.#options.firstLine !== undefined) this.#session.abort();
    else if (onlyReads(this.#sql)) this.#session.stopRead();
  }

  #told(error: unknown): string {
    return JSON.stringify(toldError(error, this.#options.extendedCodes));
  }

  /** Steps that were skipped have no lines. */
  #begin(step: number): void {
    for (let i = this.#starts.length; i <= step; i++) this.#starts[i] = this.#pieces.length;
  }

  async #addRows(head: Text, rows: Rows['rows']): Promise<void> {
    if (this.#isDropped) return;
    const { maxAnswerBytes } = this.#options;
    const { signal } = this.#hurried;
    const isFull = signal.aborted && this.#response.writableLength > maxAnswerBytes;
    if (isFull && !mayWrite(this.#sql)) throw answerTooLarge(maxAnswerBytes);
    const lines = rows.map((row) => enclosed('{"type":"row","row":', rowText(row), '}\n'));
    await writeText({ write: (piece) => this.#write(piece) }, joined([head, ...lines], ''));
  }

  async #write(piece: string): Promise<void> {
    this.#pieces.push(piece);
    this.#heldBytes += piece.length;
    if (this.#heldBytes > HELD_BYTES && !this.#send()) {
      await untilRead(this.#response, this.#hurried.signal);
    }
    await giveWay(piece.length);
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

  /** False: the client reads too slowly, and `drain` follows. */
  #send(): boolean {
    const text = (this.#isSent ? '' : (this.#options.firstLine?.() ?? '')) + this.#pieces.join('');
    if (text === '') return true;
    this.#pieces = [];
    this.#heldBytes = 0;
    this.#isSent = true;
    return this.#response.write(text);
  }
}
