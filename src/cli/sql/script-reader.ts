import { UsageError } from '../../base/errors.ts';
import { type StatementSpan, StatementSplitter } from '../../base/sql-statements.ts';
import { type Effects, effectsOf } from '../../client/internal.ts';
import { type LiteralRow, LiteralRows } from './literal-rows.ts';

/** A statement of a script. */
export interface Statement {
  /**
   * The bytes from the first word through the semicolon. The last statement may lack the semicolon.
   */
  readonly sql: Buffer;
  readonly effects: Effects;
  /** The one-based number of the line on which the statement starts. */
  readonly line: number;
  /** Set for an INSERT of one row of literals that follows another into the same table. */
  readonly row: LiteralRow | undefined;
}

/** A dot command, which is a line between statements that starts with a dot. */
export interface CommandLine {
  readonly command: string;
  readonly line: number;
}

export type ScriptItem = Statement | CommandLine;

/**
 * The maximum statement size. A longer statement probably lacks a closing quote, and would pull the
 * rest of the script into memory.
 */
const maxStatementBytes = 256 * 1024 ** 2;

const lineFeedByte = 0x0a;
const dot = 0x2e;
/** As in `sqlite3`, a line that starts with this character is a comment. */
const numberSign = 0x23;
const space = 0x20;
const tab = 0x09;

/**
 * Splits a streamed script into statements and dot commands. Only the current incomplete statement
 * is kept in memory.
 */
export class ScriptReader {
  readonly #splitter = new StatementSplitter();
  readonly #rows = new LiteralRows();
  /**
   * The chunks that hold the incomplete statement. `#keptFrom` is the offset of the first of them
   * in the splitter's input.
   */
  #kept: Buffer[] = [];
  #keptFrom = 0;
  #length = 0;
  /** Whether the current line has had only whitespace so far. */
  #isAtLineStart = true;
  /** The chunks of a dot command whose line is still incomplete. */
  #command: Buffer[] | undefined;

  /** Whether the input so far ends inside a statement or a comment. */
  get isOpen(): boolean {
    return this.#splitter.isOpen;
  }

  /**
   * Returns the items completed by this chunk.
   * @throws UsageError if a statement is too long
   */
  push(chunk: Buffer): ScriptItem[] {
    const items: ScriptItem[] = [];
    let taken = 0;
    for (let at = 0; at < chunk.length; ) {
      if (this.#isAtLineStart) {
        while (chunk[at] === space || chunk[at] === tab) at++;
        if (at === chunk.length) break;
        this.#isAtLineStart = false;
        if (chunk[at] === dot || chunk[at] === numberSign) {
          this.#pushSql(chunk.subarray(taken, at), items);
          taken = at;
          if (!this.isOpen) this.#command = [];
        }
      }
      const lineFeed = chunk.indexOf(lineFeedByte, at);
      const end = lineFeed < 0 ? chunk.length : lineFeed;
      if (this.#command !== undefined) {
        this.#command.push(chunk.subarray(at, end));
        // Leave the line feed for the splitter, which counts the lines.
        taken = end;
        if (lineFeed >= 0) this.#endCommand(items);
      }
      this.#isAtLineStart = lineFeed >= 0;
      at = end + 1;
    }
    this.#pushSql(chunk.subarray(taken), items);
    return items;
  }

  /**
   * Call this at the end of the script. Returns the final item if it had no terminating semicolon
   * or line feed.
   */
  end(): ScriptItem[] {
    const items: ScriptItem[] = [];
    this.#endCommand(items);
    for (const span of this.#splitter.end()) items.push(this.#statementAt(span));
    return items;
  }

  #endCommand(items: ScriptItem[]): void {
    const command = Buffer.concat(this.#command ?? [])
      .toString()
      .trim();
    this.#command = undefined;
    if (!command.startsWith('.')) return;
    items.push({ command, line: this.#splitter.open.line });
    this.#rows.interrupt();
  }

  #pushSql(bytes: Buffer, items: ScriptItem[]): void {
    this.#kept.push(bytes);
    this.#length += bytes.length;
    for (const span of this.#splitter.push(bytes)) items.push(this.#statementAt(span));
    const { line, start } = this.#splitter.open;
    this.#forgetBefore(start);
    if (this.#length - start <= maxStatementBytes) return;
    throw new UsageError(
      `the statement on line ${line} is longer than ${maxStatementBytes} bytes: does it lack a closing quote?`,
    );
  }

  #forgetBefore(position: number): void {
    while (this.#keptFrom < position) {
      const first = this.#kept.shift() as Buffer;
      const count = Math.min(first.length, position - this.#keptFrom);
      if (count < first.length) this.#kept.unshift(first.subarray(count));
      this.#keptFrom += count;
    }
  }

  #statementAt({ end, line, start }: StatementSpan): Statement {
    if (this.#kept.length > 1) this.#kept = [Buffer.concat(this.#kept)];
    const [bytes = Buffer.alloc(0)] = this.#kept;
    const sql = bytes.subarray(start - this.#keptFrom, end - this.#keptFrom);
    const row = this.#rows.read(sql);
    return { sql, effects: row?.form.effects ?? effectsOf(sql), line, row };
  }
}
