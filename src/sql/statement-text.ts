import { SqlLexer } from '../base/sql-lexer.ts';
import { endOfStatement } from '../base/sql-statements.ts';

export { isBlankFrom } from '../base/sql-statements.ts';

/**
 * The maximum depth of nested parentheses. Earlier versions of SQLite allowed about a hundred. The
 * builds that this server uses have no limit, and more than 2000 nested subqueries would overflow
 * the stack.
 */
const maxNesting = 1000;

/**
 * The maximum number of COLLATE and BETWEEN keywords in one statement. Each can add a level to an
 * expression without counting toward SQLite's depth limit, and about 3000 levels would overflow the
 * stack.
 */
const maxUncounted = 2000;

/**
 * Checks SQL against the limits above, ignoring strings and comments. Returns a description of the
 * limit that was exceeded, or undefined if there is none.
 */
export function excessIn(sql: Uint8Array): string | undefined {
  if (sql.length <= maxNesting) return undefined;
  const lexer = new SqlLexer(sql);
  let depth = 0;
  let words = 0;
  while (lexer.next()) {
    if (lexer.kind === 'semicolon') {
      words = 0;
    } else if (lexer.kind === 'symbol') {
      if (lexer.is('(') && ++depth > maxNesting)
        return `more than ${maxNesting} nested parentheses`;
      if (lexer.is(')') && depth > 0) depth--;
    } else if ((lexer.is('COLLATE') || lexer.is('BETWEEN')) && ++words > maxUncounted) {
      return `more than ${maxUncounted} times COLLATE or BETWEEN`;
    }
  }
  return undefined;
}

/** Returns true if the statement at `offset` is longer than `limitBytes`. */
export function isLongerThan(sql: Uint8Array, offset: number, limitBytes: number): boolean {
  const end = offset + limitBytes;
  if (sql.length <= end) return false;
  const start = sql.subarray(offset, end);
  return !start.includes(0x3b) || endOfStatement(start) === undefined;
}

const keys = new WeakMap<Uint8Array, string>();

/**
 * Returns SQL decoded as Latin-1, for use as a map key. Each array is decoded only once, so it must
 * never change, like `Statement.sql` and unlike the buffer of a request.
 */
export function keyOf(sql: Uint8Array): string {
  let key = keys.get(sql);
  if (key === undefined) {
    key = Buffer.from(sql.buffer, sql.byteOffset, sql.length).toString('latin1');
    keys.set(sql, key);
  }
  return key;
}
