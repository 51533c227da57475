import { SqlLexer } from '../base/sql-lexer.ts';
import { endOfStatement } from '../base/sql-statements.ts';

export { isBlankFrom } from '../base/sql-statements.ts';

/**
 * The limit for nested parentheses. Earlier versions of SQLite allowed about a hundred. The builds that this server uses have
 * no limit, and more than 2000 nested subqueries would exhaust the stack.
 */
const maxNesting = 1000;

/**
 * The limit for the words COLLATE and BETWEEN in one statement. Each of them can make an expression one level deeper, and
 * SQLite does not count these levels. About 3000 levels would exhaust the stack.
 */
const maxUncounted = 2000;

/**
 * Checks an SQL text against the limits above. Strings and comments do not count. Returns a text that names the exceeded
 * limit, or undefined.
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

/** Whether the first statement from `offset` on has more than `limitBytes`. */
export function isLongerThan(sql: Uint8Array, offset: number, limitBytes: number): boolean {
  const end = offset + limitBytes;
  return sql.length > end && endOfStatement(sql.subarray(0, end), offset) === undefined;
}
