import { SqlLexer } from '../../../base/sql-lexer.ts';
import { STEP_WORK, type Work } from '../../../runtime/slices/time-slice.ts';
import { firstInvalidByte, notUtf8 } from '../body/charset.ts';
import { locationOf } from '../body/place.ts';
import type { Script } from '../body/script.ts';
import { HttpError, malformed } from '../http-error.ts';
import { hidesSql } from './swallowed-sql.ts';

const LINE_FEED = 0x0a;

/**
 * Rejects a script that would not reach SQLite the way it was written.
 * @throws HttpError
 */
export function* checkScript(script: Script): Work<void> {
  const { bytes } = script;
  const invalid = yield* firstInvalidByte(bytes);
  if (invalid !== undefined) yield* checkTokens(bytes);
  const zero = bytes.indexOf(0);
  if (zero >= 0) {
    const { line } = yield* locationOf(bytes, zero);
    throw malformed(`line ${line} has a zero byte, at which SQLite would stop: send SQL as text`);
  }
  if (mayHaveLostLineEnds(bytes) && (yield* endsInSwallowedSql(script))) {
    const cause =
      'the SQL has no line ends, so its "--" comment hides all that follows. `curl -d @FILE` removes line ends: use `curl --data-binary @FILE`, or end the comment with a line feed';
    if (script.count === 0) throw malformed(`the request has no SQL statement: ${cause}`);
    throw new HttpError(400, 'LINE_ENDS_LOST', `nothing was executed: ${cause}`);
  }
}

/**
 * Rejects invalid UTF-8, except in comments, where it is harmless.
 * @throws HttpError
 */
function* checkTokens(bytes: Buffer): Work<void> {
  for (const lexer = new SqlLexer(bytes); lexer.nextOfAnyKind(); ) {
    yield STEP_WORK + lexer.end - lexer.start;
    if (lexer.kind !== 'word' && lexer.kind !== 'name' && lexer.kind !== 'string') continue;
    const invalid = yield* firstInvalidByte(bytes.subarray(lexer.start, lexer.end));
    if (invalid !== undefined)
      throw notUtf8((yield* locationOf(bytes, lexer.start + invalid)).line);
  }
}

/**
 * Returns true if the script may have had its newlines stripped, which would turn everything after
 * a `--` into a comment. `curl -d` does this, but so can any other client, so the check looks only
 * at the SQL and not at the request headers.
 */
function mayHaveLostLineEnds(bytes: Buffer): boolean {
  return !bytes.includes(LINE_FEED) && bytes.includes('--');
}

/** How much of a comment is searched for SQL that was commented out by accident. */
const SEARCHED_BYTES = 16 * 1024;

/**
 * Returns true if the script ends with a `--` comment that appears to contain later lines of SQL,
 * as happens when newlines are stripped. A genuine comment, as in `SELECT 1 -- a note`, doesn't
 * match.
 */
function* endsInSwallowedSql(script: Script): Work<boolean> {
  const { bytes, count } = script;
  const end = script.endOf(count - 1);
  const lexer = new SqlLexer(bytes, end);
  while (lexer.nextOfAnyKind() && lexer.end < bytes.length) yield STEP_WORK;
  const comment = bytes.toString('latin1', lexer.start, lexer.start + SEARCHED_BYTES);
  if (!comment.startsWith('--')) return false;
  return count === 0 || hidesSql(comment);
}
