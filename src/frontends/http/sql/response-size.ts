import {
  beginsReadOnly,
  hasKeyword,
  mayWrite,
  transactionControlOf,
} from '../../../base/sql-kinds.ts';
import { lengthOf } from '../../../formats/cells.ts';
import type { Text } from '../../../formats/long-text.ts';
import { EncodedRows } from '../../../protocol/rows.ts';
import { wordBytes } from '../../../protocol/words.ts';
import type { Rows } from '../../forwarding/wire-session.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';

/** A shorter piece would save too little memory by moving to disk. */
const minSpooledLength = 1024;

/**
 * Tracks the size of the buffered part of a response, and enforces both the response size limit and
 * the client memory limit. The rows that a write returns (RETURNING) arrive only after it has
 * committed, when it is too late to reject it. One such result per response may therefore exceed
 * these limits, and is bounded by --max-returning-size instead.
 */
export class ResponseSize {
  readonly #limitBytes: number;
  readonly #memory: HeldMemory;
  #bytes = 0;
  #bytesBefore = 0;
  /** The memory taken by the running statement. */
  #taken = 0;
  #sql = '';
  /**
   * Set if memory ran out when it was too late to reject the statement. No further statement may
   * run.
   */
  #refusal: unknown;

  constructor(limitBytes: number, memory: HeldMemory) {
    this.#limitBytes = limitBytes;
    this.#memory = memory;
  }

  /** How much the response may still grow. */
  get roomBytes(): number {
    if (this.#refusal !== undefined) return 0;
    return Math.max(0, Math.min(this.#limitBytes - this.#bytes, this.#memory.roomBytes));
  }

  /**
   * Must be called before each statement.
   * @throws HttpError if there is no room for the rows that a write would return
   */
  begin(sql: string): void {
    if (this.#refusal !== undefined) throw this.#refusal;
    if (this.#bytes > this.#limitBytes && hasKeyword(sql, 'RETURNING'))
      throw responseTooLarge(this.#limitBytes);
    this.#bytesBefore = this.#bytes;
    this.#taken = 0;
    this.#sql = sql;
  }

  /**
   * Counts `bytes` of output toward the size of the response.
   * @throws HttpError if the current statement is a read and makes the response too large. That
   * statement's output is then deducted from the size again
   */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.#limitBytes && this.#isRead()) {
      this.#refuse(responseTooLarge(this.#limitBytes));
    }
    this.#taken += this.#take(bytes);
  }

  /**
   * If memory is scarce, moves a piece that `add` has counted to disk, and resolves to its stand-in.
   * Otherwise returns undefined.
   */
  spool(piece: string): Promise<Text> | undefined {
    const overflow = piece.length < minSpooledLength ? undefined : this.#memory.overflow;
    if (overflow === undefined) return undefined;
    const text = overflow.add(piece);
    return overflow.flush().then((freedBytes) => {
      this.#memory.free(freedBytes);
      this.#taken = Math.max(0, this.#taken - freedBytes);
      return text;
    });
  }

  /** Accounts for output other than rows that cannot be omitted, such as an error. */
  keep(bytes: number): void {
    try {
      this.#memory.take(bytes);
    } catch (error) {
      this.#refusal = error;
    }
  }

  /**
   * Accounts for rows while `send` delivers them to a possibly slow client.
   * @throws the same errors as `add`
   */
  async whileSending(batch: Rows, send: () => Promise<void>): Promise<void> {
    let bytes = 0;
    if (batch instanceof EncodedRows) bytes = batch.bytes.length - wordBytes;
    else for (const row of batch.rows) for (const value of row) bytes += lengthOf(value);
    const taken = this.#take(bytes);
    this.#memory.memory.setUnsent(taken);
    try {
      await send();
    } finally {
      this.#memory.memory.setUnsent(0);
      this.#memory.free(taken);
    }
  }

  /** Returns the number of bytes actually taken. */
  #take(bytes: number): number {
    if (this.#refusal !== undefined) return 0;
    try {
      this.#memory.takeForRows(bytes);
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

  /**
   * Returns true if the current statement is a read, and can therefore be rejected for making the
   * response too large. Statements such as BEGIN and COMMIT don't count as reads, because they
   * return no rows and must not fail over the few bytes that their result adds.
   */
  #isRead(): boolean {
    const sql = this.#sql;
    return !mayWrite(sql) && transactionControlOf(sql) === undefined && !beginsReadOnly(sql);
  }
}

export function responseTooLarge(limitBytes: number): HttpError {
  const message = `the response is too large: --max-message-size allows ${limitBytes} bytes; ask for fewer rows at a time`;
  return new HttpError(400, 'RESPONSE_TOO_LARGE', message);
}
