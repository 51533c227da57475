import type { IncomingHttpHeaders } from 'node:http';
import { mainKeyword } from '../../../base/sql-kinds.ts';
import { SqlLexer } from '../../../base/sql-lexer.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import { firstInvalidByte, notUtf8 } from '../body/charset.ts';
import type { Script } from '../body/script.ts';
import { locationOf } from '../body/text-location.ts';
import { HttpError, malformed } from '../http-error.ts';
import { hasJoinedWhere, hidesSql, isPlainProse } from './swallowed-sql.ts';

const lineFeed = 0x0a;
const carriageReturn = 0x0d;
const semicolon = 0x3b;

/**
 * Rejects a script that would not reach SQLite the way it was written.
 * @throws HttpError
 */
export function* checkScript(script: Script, headers: IncomingHttpHeaders): Work<void> {
  const { bytes } = script;
  const invalid = yield* firstInvalidByte(bytes);
  if (invalid !== undefined) yield* checkTokens(bytes);
  const zero = bytes.indexOf(0);
  if (zero >= 0) {
    const { line } = yield* locationOf(bytes, zero);
    throw malformed(`line ${line} has a zero byte, at which SQLite would stop: send SQL as text`);
  }
  const isOneLine = !bytes.includes(lineFeed);
  if (isOneLine && bytes.includes('--') && (yield* endsInSwallowedSql(script, headers))) {
    const cause =
      'the SQL has no line breaks, so its "--" comment hides all that follows. `curl -d @FILE` removes line breaks: use `curl --data-binary @FILE`, or end the comment with a line feed';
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
    yield stepWork + lexer.end - lexer.start;
    if (lexer.kind !== 'word' && lexer.kind !== 'name' && lexer.kind !== 'string') continue;
    const invalid = yield* firstInvalidByte(bytes.subarray(lexer.start, lexer.end));
    if (invalid !== undefined)
      throw notUtf8((yield* locationOf(bytes, lexer.start + invalid)).line);
  }
}

/**
 * Returns true if there is a reason, apart from its comment, to suspect that a script once had
 * several lines: it may come from `curl -d`, or it has line endings that SQLite doesn't recognize.
 */
function mayHaveLostLineEnds(bytes: Buffer, headers: IncomingHttpHeaders): boolean {
  const isForm = headers['content-type']?.startsWith('application/x-www-form-urlencoded') === true;
  const isCurl = headers['user-agent']?.startsWith('curl/') === true;
  return isForm || isCurl || bytes.includes(carriageReturn);
}

/** How much of a comment is searched for SQL that was commented out by accident. */
const searchedBytes = 16 * 1024;

/**
 * Returns true if the script ends with a `--` comment that appears to contain later lines of SQL,
 * as happens when newlines are stripped. A genuine comment, as in `SELECT 1 -- a note`, doesn't
 * match.
 */
function* endsInSwallowedSql(script: Script, headers: IncomingHttpHeaders): Work<boolean> {
  const { bytes, count } = script;
  const end = script.endOf(count - 1);
  const lexer = new SqlLexer(bytes, end);
  while (lexer.nextOfAnyKind() && lexer.end < bytes.length) yield stepWork;
  const comment = bytes.toString('latin1', lexer.start, lexer.start + searchedBytes);
  if (!comment.startsWith('--')) return false;
  if (count === 0) return true;
  const keyword = bytes[end - 1] === semicolon ? '' : mainKeyword(bytes, script.startOf(count - 1));
  // Without their last lines, these statements would change the wrong rows.
  const isDestructive = keyword === 'UPDATE' || keyword === 'DELETE';
  if (!mayHaveLostLineEnds(bytes, headers)) return isDestructive && hasJoinedWhere(comment);
  return hidesSql(comment) && (isDestructive || !isPlainProse(comment));
}
