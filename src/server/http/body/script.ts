import { type StatementSpan, StatementSplitter } from '../../../base/sql-statements.ts';
import { piecesOf } from '../../../formats/long-text.ts';
import type { HeldMemory } from '../held-memory.ts';
import { STEP_WORK, type Work } from '../time-slice.ts';
import { joined } from './read-body.ts';

const PIECE_BYTES = 16 * 1024;
/** The memory for the place of a statement. */
const SPAN_BYTES = 16;

/** The statements of a text of SQL. Only their places are kept, because a dump may have millions of them. */
export class Script {
  readonly bytes: Buffer;
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];

  private constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** @throws HttpError when the memory is used up */
  static *split(bytes: Buffer, memory: HeldMemory): Work<Script> {
    const script = new Script(bytes);
    const splitter = new StatementSplitter();
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.length <= PIECE_BYTES ? bytes : bytes.subarray(at, at + PIECE_BYTES);
      const count = script.#add(splitter.push(piece));
      memory.take(count * SPAN_BYTES);
      yield piece.length + count * STEP_WORK;
    }
    script.#add(splitter.end());
    return script;
  }

  /** The same for a string. The caller frees the memory of `bytes`. */
  static *of(sql: string, memory: HeldMemory): Work<Script> {
    const pieces: Buffer[] = [];
    for (const text of piecesOf(sql)) {
      const piece = Buffer.from(text);
      memory.take(piece.length);
      pieces.push(piece);
      yield piece.length;
    }
    return yield* Script.split(yield* joined(pieces), memory);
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
    }
    return this.count - before;
  }
}
