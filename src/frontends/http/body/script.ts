import { errorTable } from '../../../base/errors.ts';
import { type StatementSpan, StatementSplitter } from '../../../base/sql-statements.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';
import { locationOf } from './text-location.ts';

const pieceBytes = 16 * 1024;
/** The memory used by the offsets of one statement. */
const spanBytes = 16;

/**
 * An SQL script, split into statements. Only their offsets are stored, because a dump can contain
 * millions of them.
 */
export class Script {
  readonly bytes: Buffer;
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  #longest = { start: 0, end: 0 };

  private constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** @throws HttpError if memory runs out or a statement is too long */
  static *split(bytes: Buffer, maxStatementBytes: number, memory: HeldMemory): Work<Script> {
    const script = new Script(bytes);
    const splitter = new StatementSplitter();
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      const piece = bytes.length <= pieceBytes ? bytes : bytes.subarray(at, at + pieceBytes);
      const count = script.#add(splitter.push(piece));
      memory.take(count * spanBytes);
      yield piece.length + count * stepWork;
    }
    script.#add(splitter.end());
    const { start, end } = script.#longest;
    if (end - start > maxStatementBytes) {
      const { line } = yield* locationOf(bytes, start);
      throw new HttpError(400, 'SQLITE_TOOBIG', errorTable.statementTooLong.message, { line });
    }
    return script;
  }

  get count(): number {
    return this.#starts.length;
  }

  /** Returns the offset of a statement's first token. */
  startOf(index: number): number {
    return this.#starts[index] ?? this.bytes.length;
  }

  /** Returns the offset just past a statement's last token. */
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
