import { SqlLexer } from '../../base/sql-lexer.ts';
import type { TextChunks } from './migration-text.ts';

/** A comment, or a line that begins with `#`, which a script may have too. */
export interface Comment {
  readonly text: string;
  /** Its position in its piece. */
  readonly start: number;
  readonly line: number;
  readonly beginsLine: boolean;
  /** Whether it stands on a line of its own, or after a complete statement. */
  readonly standsAlone: boolean;
  readonly isWithinStatement: boolean;
  readonly followsSql: boolean;
  /** Whether there is SQL between the previous comment and this one. */
  readonly isAfterSql: boolean;
}

/** A part of a file that does not divide a comment. */
export interface Piece {
  readonly text: string;
  readonly comments: readonly Comment[];
  /** Whether there is SQL after the last comment so far. */
  readonly endsWithSql: boolean;
}

/** Finds the comments of a file as it is being read. */
export async function* piecesOf(chunks: TextChunks): AsyncGenerator<Piece> {
  const finder = new CommentFinder();
  let rest = '';
  let scannedLength = 0;
  for await (const chunk of chunks) {
    rest += chunk;
    // A long token is scanned again from its start, so this keeps the total time linear.
    if (rest.length < 2 * scannedLength) continue;
    const piece = finder.take(rest, false);
    rest = rest.slice(piece.text.length);
    scannedLength = rest.length;
    yield piece;
  }
  yield finder.take(rest, true);
}

class CommentFinder {
  #last: 'nothing' | 'statement' | 'part' = 'nothing';
  #isLineStart = true;
  #beginsLine = true;
  #isAfterSql = false;
  #line = 1;

  /** Takes the tokens at the start of `text` that more text could not change. */
  take(text: string, isLast: boolean): Piece {
    const comments: Comment[] = [];
    let taken = 0;
    let lineFeed = text.indexOf('\n');
    for (let lexer = new SqlLexer(text); lexer.nextOfAnyKind(); ) {
      const { kind, start } = lexer;
      let { end } = lexer;
      const isHashLine = this.#isLineStart && text[start] === '#';
      if (isHashLine) {
        end = text.indexOf('\n', start) + 1 || text.length;
        lexer = new SqlLexer(text, end);
      }
      if (end === text.length && !isLast) break;
      if (isHashLine || kind === 'comment') {
        comments.push({
          text: text.slice(start, end).trim(),
          start,
          line: this.#line,
          beginsLine: this.#beginsLine,
          standsAlone: this.#isLineStart || this.#last !== 'part',
          isWithinStatement: this.#last === 'part',
          followsSql: this.#last !== 'nothing',
          isAfterSql: this.#isAfterSql,
        });
        this.#isAfterSql = false;
      } else if (kind === 'semicolon') {
        if (this.#last === 'part') this.#last = 'statement';
      } else if (kind !== 'blank') {
        this.#isAfterSql = true;
        this.#last = 'part';
      }
      const line = this.#line;
      for (; lineFeed >= 0 && lineFeed < end; this.#line++)
        lineFeed = text.indexOf('\n', lineFeed + 1);
      this.#beginsLine = text[end - 1] === '\n';
      if (kind === 'blank') this.#isLineStart ||= this.#line > line;
      else this.#isLineStart = this.#beginsLine;
      taken = end;
    }
    return { text: text.slice(0, taken), comments, endsWithSql: this.#isAfterSql };
  }
}
