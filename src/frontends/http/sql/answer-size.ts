import { hasKeyword, transactionControlOf } from '../../../base/sql-kinds.ts';
import { lengthOf } from '../../../formats/cells.ts';
import { beginsReadOnly, mayWrite } from '../../../sessions/statement-effects.ts';
import type { Rows } from '../../../sessions/wire-session.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';

/**
 * Counts how much of an answer is in memory, against its own limit and against the memory for clients. The rows of a write arrive
 * when it is committed, too late to refuse it. So they may exceed the limits, once: --max-returning-size bounds them.
 */
export class AnswerSize {
  readonly #limitBytes: number;
  readonly #memory: HeldMemory;
  #bytes = 0;
  #bytesBefore = 0;
  /** How much of the memory the running statement has taken. */
  #taken = 0;
  #sql = '';
  /** The memory was used up too late to refuse a statement. No further one may run. */
  #refusal: unknown;

  constructor(limitBytes: number, memory: HeldMemory) {
    this.#limitBytes = limitBytes;
    this.#memory = memory;
  }

  /** Call it before a statement runs. @throws HttpError when there is no room for the rows of this write */
  begin(sql: string): void {
    if (this.#refusal !== undefined) throw this.#refusal;
    if (this.#bytes > this.#limitBytes && hasKeyword(sql, 'RETURNING'))
      throw answerTooLarge(this.#limitBytes);
    this.#bytesBefore = this.#bytes;
    this.#taken = 0;
    this.#sql = sql;
  }

  /** @throws HttpError when a read makes the answer too large: its result does not count then */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.#limitBytes && this.#isRead()) {
      this.#refuse(answerTooLarge(this.#limitBytes));
    }
    this.#taken += this.#take(bytes);
  }

  /** Counts text of the answer that is no row and cannot be left out, such as an error. */
  keep(bytes: number): void {
    try {
      this.#memory.take(bytes);
    } catch (error) {
      this.#refusal = error;
    }
  }

  /** Counts rows while `send` gives them to a client, which may be slow. @throws as `add` */
  async whileSending({ rows }: Rows, send: () => Promise<void>): Promise<void> {
    let bytes = 0;
    for (const row of rows) for (const value of row) bytes += lengthOf(value);
    const taken = this.#take(bytes);
    try {
      await send();
    } finally {
      this.#memory.free(taken);
    }
  }

  /** Returns how much was taken. */
  #take(bytes: number): number {
    if (this.#refusal !== undefined) return 0;
    try {
      this.#memory.take(bytes);
      return bytes;
    } catch (error) {
      if (this.#isRead()) this.#refuse(error);
      this.#refusal = error;
      return 0;
    }
  }

  #refuse(error: unknown): never {
    this.#bytes = this.#bytesBefore;
    this.#memory.free(this.#taken);
    this.#taken = 0;
    throw error;
  }

  /** Statements that control a transaction have no rows, and must not fail for the few bytes of their counts. */
  #isRead(): boolean {
    const sql = this.#sql;
    return !mayWrite(sql) && transactionControlOf(sql) === undefined && !beginsReadOnly(sql);
  }
}

export function answerTooLarge(limitBytes: number): HttpError {
  const message = `the answer is too large: --max-message-size allows ${limitBytes} bytes; ask for fewer rows at a time`;
  return new HttpError(400, 'RESPONSE_TOO_LARGE', message);
}
