import { hasKeyword, transactionControlOf } from '../../../base/sql-kinds.ts';
import { HttpError } from '../http-error.ts';
import { mayWrite } from './statement-effects.ts';

/**
 * Counts how much of an answer is in memory. The rows of a write arrive when it is committed, too late to refuse it. So they may
 * exceed the limit, once: --max-returning-size bounds them.
 */
export class AnswerSize {
  readonly #limitBytes: number;
  #bytes = 0;
  #bytesBefore = 0;
  #sql = '';

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** Call it before a statement runs. @throws HttpError when there is no room for the rows of this write */
  begin(sql: string): void {
    if (this.#bytes > this.#limitBytes && hasKeyword(sql, 'RETURNING'))
      throw answerTooLarge(this.#limitBytes);
    this.#bytesBefore = this.#bytes;
    this.#sql = sql;
  }

  /** @throws HttpError when a read makes the answer too large: its result does not count then */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes <= this.#limitBytes || !this.#isRead()) return;
    this.#bytes = this.#bytesBefore;
    throw answerTooLarge(this.#limitBytes);
  }

  /** Statements that control a transaction have no rows, and must not fail for the few bytes of their counts. */
  #isRead(): boolean {
    return !mayWrite(this.#sql) && transactionControlOf(this.#sql) === undefined;
  }
}

export function answerTooLarge(limitBytes: number): HttpError {
  const message = `the answer is too large: --max-message-size allows ${limitBytes} bytes; ask for fewer rows at a time`;
  return new HttpError(400, 'RESPONSE_TOO_LARGE', message);
}
