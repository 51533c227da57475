import { errorTable } from '../../../base/errors.ts';
import { type StatementSpan, StatementSplitter } from '../../../base/sql-statements.ts';
import { STEP_WORK, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';
import { placeOf } from './place.ts';

const PIECE_BYTES = 16 * 1024;
/** The memory for the place of a statement. */
const SPAN_BYTES = 16;

/** The statements of a text of SQL. Only their places are kept, because a dump may have millions of them. */
export class Script {
  readonly bytes: Buffer;
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  #longest = { start: 0, end: 0 };

  private constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** @throws HttpError when the memory is used up, or a statement is too long */
  static *split(bytes: Buffer, maxStatementBytes: number, memory: HeldMemory): Work<Script> {
    const script = new Script(bytes);
    const splitter = new StatementSplitter();
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.length <= PIECE_BYTES ? bytes : bytes.subarray(at, at + PIECE_BYTES);
      const count = script.#add(splitter.push(piece));
      memory.take(count * SPAN_BYTES);
      yield piece.length + count * STEP_WORK;
    }
    script.#add(splitter.end());
    const { start, end } = script.#longest;
    if (end - start > maxStatementBytes) {
      const { line } = yield* placeOf(bytes, start);
      throw new HttpError(400, 'SQLITE_TOOBIG', errorTable.statementTooLong.message, { line });
    }
    return script;
  }

  get count(): number {
    return this.#starts.length;
  }

  /** The offset of the first token of a statement. */
  startOf(index: number): number {
    return this.#starts[index] ?? this.bytes.length;
  }

  /** The offset behind the last token of a statement. */
  endOf(index: number): number {
    return this.#ends[index] ?? 0;
  }

  sqlOf(index: number): string {
    return this.bytes.toString('utf8', this.startOf(index), this.endOf(index));
  }

  #add(spans: Iterable<StatementSpan>): number {
    const before = this.count;
    for (const { start, end } of spans) {
      this.#starts.push(start);
      this.#ends.push(end);
      if (end - start > this.#longest.end - this.#longest.start) this.#longest = { start, end };
    }
    return this.count - before;
  }
}
