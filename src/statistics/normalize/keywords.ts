import type { SqlLexer } from '../../base/sql-lexer.ts';
import { nameHash } from '../../sql/statement-fingerprint.ts';

/**
 * What may follow a token.
 * - `value`: an expression.
 * - `maybeValue`: an expression, unless the token is a column that is named like a keyword.
 * - `name`: the name of a table, column, alias or the like.
 * - `operator`: an operator or an alias, because the token ends an operand.
 */
export type Expected = 'value' | 'maybeValue' | 'name' | 'operator';

/**
 * The list that the current token belongs to, which determines what follows a comma.
 * - `start`: the beginning of a statement or a parenthesis.
 * - `with`, `into`: common table expressions, or an INSERT's target. Parentheses hold names.
 * - `names`: tables, columns or assignments.
 * - `terms`: ORDER BY or GROUP BY.
 * - `items`: an IN list or the rows of VALUES.
 * - `cast`: the operand of CAST, and `type` its type.
 * - `likelihood`: the arguments of that function.
 */
export type Clause =
  | 'start'
  | 'with'
  | 'into'
  | 'names'
  | 'terms'
  | 'items'
  | 'cast'
  | 'type'
  | 'likelihood'
  | 'other';

export interface Keyword {
  readonly word: string;
  readonly expects: Expected;
  /** The clause that the keyword begins. */
  readonly begins: Clause | undefined;
}

/** The keywords of SELECT, INSERT, UPDATE and DELETE that affect normalization. */
const table: readonly (readonly [words: string, expects: Expected, begins?: Clause])[] = [
  ['SELECT WHERE HAVING LIMIT RETURNING', 'value', 'other'],
  ['ALL AND BETWEEN CASE DISTINCT ELSE ESCAPE IS NOT ON OR THEN WHEN', 'value'],
  ['BY GLOB GROUPS LIKE MATCH OFFSET RANGE REGEXP ROWS', 'maybeValue'],
  ['FROM SET', 'name', 'names'],
  ['INTO', 'name', 'into'],
  ['VALUES', 'value', 'items'],
  ['AS COLLATE IN JOIN UPDATE USING', 'name'],
  ['GROUP ORDER', 'operator', 'other'],
  [
    'CAST CONFLICT DO EXISTS FALSE INDEXED LIKELIHOOD MATERIALIZED NULL RECURSIVE TRUE WITH',
    'operator',
  ],
];

const keywords = new Map<number, Keyword>(
  table.flatMap(([words, expects, begins]) =>
    words.split(' ').map((word) => [nameHash(Buffer.from(word), 0), { word, expects, begins }]),
  ),
);

/** Looks up the lexer's current word, whose `nameHash` is `hash`. */
export function keywordOf(lexer: SqlLexer, hash: number): Keyword | undefined {
  const keyword = keywords.get(hash);
  return keyword !== undefined && lexer.is(keyword.word) ? keyword : undefined;
}
