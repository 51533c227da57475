import type { IncomingHttpHeaders } from 'node:http';
import { SqlLexer } from '../../../base/sql-lexer.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import { firstInvalidByte, notUtf8 } from '../body/charset.ts';
import type { Script } from '../body/script.ts';
import { locationOf } from '../body/text-location.ts';
import { HttpError, malformed } from '../http-error.ts';

const lineFeed = 0x0a;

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
  // `curl -d @FILE` strips the file's line breaks, so the lines that follow a comment become part of
  // it. Nothing tells those from the comment's own words.
  if (
    mayBeCurl(headers) &&
    !bytes.includes(lineFeed) &&
    bytes.includes('--') &&
    (yield* endsInComment(script))
  ) {
    const message =
      'nothing was executed: the SQL has no line breaks, so its "--" comment hides all that follows. `curl -d @FILE` removes line breaks: use `curl --data-binary @FILE`, or end the comment with a line feed';
    throw new HttpError(400, 'LINE_ENDS_LOST', message);
  }
}

/** Options can replace both curl's default type and its user agent, so either one counts. */
function mayBeCurl({
  'content-type': type = '',
  'user-agent': agent = '',
}: IncomingHttpHeaders): boolean {
  return /^application\/x-www-form-urlencoded/i.test(type) || agent.startsWith('curl/');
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

/** Returns true if the script ends with a `--` comment. */
function* endsInComment(script: Script): Work<boolean> {
  const { bytes, count } = script;
  const lexer = new SqlLexer(bytes, script.endOf(count - 1));
  while (lexer.nextOfAnyKind() && lexer.end < bytes.length) yield stepWork;
  return bytes.toString('latin1', lexer.start, lexer.start + 2) === '--';
}
