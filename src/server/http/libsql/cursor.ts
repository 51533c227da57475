import type { ServerResponse } from 'node:http';
import { onlyReads } from '../../../base/sql-kinds.ts';
import { answerTooLarge } from '../sessions/answer-size.ts';
import { runBound } from '../sessions/bound-statement.ts';
import type { ClientSession } from '../sessions/client-session.ts';
import { mayWrite } from '../sessions/statement-effects.ts';
import { toldError } from '../sessions/told-error.ts';
import { untilRead } from '../sessions/until-read.ts';
import type { Rows, RowsReader } from '../sessions/wire-session.ts';
import { runBatch, type Step, type StepRunner } from './batch.ts';
import { columnsText, countsText, rowText } from './result.ts';
import type { Statement } from './statement.ts';

/** Entries wait in memory up to this size. While they wait, a transaction that was lost with its leader can run again. */
const HELD_BYTES = 64 * 1024;

/** How a cursor answers. */
export interface CursorOptions {
  readonly baton: string;
  /** See `toldError`. */
  readonly extendedCodes: boolean;
  /** So many bytes may wait in memory for a client that goes on with its stream before it has read them. */
  readonly maxAnswerBytes: number;
}

/**
 * Sends the results of a batch as lines, while they are made. The first line has the next baton, so a client may drop the answer
 * after some rows and go on with its stream. The batch then runs to its end without its reads.
 */
export class CursorLines implements StepRunner {
  readonly #response: ServerResponse;
  readonly #session: ClientSession;
  readonly #options: CursorOptions;
  /** The first line, which names the baton of the stream. */
  readonly #head: string;
  #lines: string[] = [];
  /** How many lines there were when each step began. */
  readonly #starts: number[] = [];
  #heldBytes = 0;
  #isSent = false;
  /** The client has dropped the answer. */
  #isDropped = false;
  readonly #hurried = new AbortController();
  /** Of the running step. */
  #sql = '';
  #hadTransaction = false;

  constructor(response: ServerResponse, session: ClientSession, options: CursorOptions) {
    this.#response = response;
    this.#session = session;
    this.#options = options;
    this.#head = JSON.stringify({ baton: options.baton, base_url: null });
  }

  /** Runs the batch. Call `end` afterwards. */
  async runAll(steps: readonly Step[]): Promise<void> {
    const leave = (): void => this.#clientHasLeft();
    this.#response.once('close', leave);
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
    this.#sql = statement.sql;
    this.#hadTransaction = this.#session.inTransaction;
    this.#begin(step);
    const start = this.#lines.length;
    let hasBegun = false;
    const reader: RowsReader = {
      take: (rows) => {
        if (!hasBegun)
          this.#add(`{"type":"step_begin","step":${step},"cols":${columnsText(rows)}}`);
        hasBegun = true;
        return statement.wantsRows ? this.#addRows(rows) : undefined;
      },
      restart: () => {
        hasBegun = false;
        return this.#forgetFrom(start);
      },
    };
    const ran = await runBound(this.#session, statement, reader);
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
    const start = this.#starts[step] ?? this.#lines.length;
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
    if (!this.#isSent) this.#session.abort();
    else if (onlyReads(this.#sql)) this.#session.stopRead();
  }

  #told(error: unknown): string {
    return JSON.stringify(toldError(error, this.#options.extendedCodes));
  }

  /** Steps that were skipped have no lines. */
  #begin(step: number): void {
    for (let i = this.#starts.length; i <= step; i++) this.#starts[i] = this.#lines.length;
  }

  async #addRows({ rows }: Rows): Promise<void> {
    if (this.#isDropped) return;
    const { maxAnswerBytes } = this.#options;
    const { signal } = this.#hurried;
    const isFull = signal.aborted && this.#response.writableLength > maxAnswerBytes;
    if (isFull && !mayWrite(this.#sql)) throw answerTooLarge(maxAnswerBytes);
    for (const row of rows) this.#add(`{"type":"row","row":${rowText(row)}}`);
    if (this.#heldBytes > HELD_BYTES && !this.#send()) await untilRead(this.#response, signal);
  }

  #add(line: string): void {
    this.#lines.push(line);
    this.#heldBytes += line.length;
  }

  #forgetFrom(start: number): boolean {
    if (this.#isSent) return false;
    this.#lines.length = start;
    return true;
  }

  /** False: the client reads too slowly, and `drain` follows. */
  #send(): boolean {
    const lines = this.#isSent ? this.#lines : [this.#head, ...this.#lines];
    if (lines.length === 0) return true;
    this.#lines = [];
    this.#heldBytes = 0;
    this.#isSent = true;
    return this.#response.write(`${lines.join('\n')}\n`);
  }
}
