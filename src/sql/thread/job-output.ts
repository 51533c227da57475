import { responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import { type Rows, transferBytes } from './messages.ts';

/** Buffers the responses that a job has yet to send to its client. */
export class JobOutput {
  /** The rows of the current statement. */
  readonly rows = new Writer();
  /**
   * The responses to earlier steps of a batch. They are apart from `rows` so that they can be sent
   * while a message is half encoded.
   */
  readonly #answers = new Writer();

  get answerBytes(): number {
    return this.#answers.length;
  }

  /** Ends the response to a step. */
  answer(lastInsertId: bigint, rowsAffected: bigint): void {
    this.#answers.append(this.rows.takeBytes());
    responses.write(this.#answers, { kind: 'stepRan', lastInsertId, rowsAffected });
  }

  /** Takes the responses to earlier steps, if there are any. */
  takeAnswers(): Rows | undefined {
    return take(this.#answers, 0);
  }

  /** Takes all output, if there is any. */
  takeAll(rowCount: number): Rows | undefined {
    if (this.#answers.length === 0) return take(this.rows, rowCount);
    this.#answers.append(this.rows.takeBytes());
    return take(this.#answers, rowCount);
  }
}

/** Returns the buffered messages in memory that nothing else on this thread uses. */
function take(writer: Writer, rowCount: number): Rows | undefined {
  if (writer.length === 0) return undefined;
  const taken = writer.takeBytes();
  const { buffer, byteOffset, length } = taken;
  // A buffer this large is allocated on its own, not carved out of the slab that writers share.
  if (length >= transferBytes)
    return { bytes: new Uint8Array(buffer, byteOffset, length), rowCount };
  const bytes = new Uint8Array(taken);
  Writer.recycle(taken);
  return { bytes, rowCount };
}
