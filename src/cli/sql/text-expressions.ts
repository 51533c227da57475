import { SqlLexer } from '../../base/sql-lexer.ts';

/** A string's bytes, decoded as Latin-1, and the position after the expression that computes it. */
export interface TextExpression {
  readonly text: string;
  readonly end: number;
}

/** A dump replaces line feeds and carriage returns. */
const maxReplacements = 2;

/**
 * Evaluates the expressions with which dumps write a string that has control characters:
 * `replace('a\nb','\n',char(10))`, `unistr('a\u000ab')` and `CAST(X'610A62' AS TEXT)`. Returns
 * undefined for any other expression.
 */
export function textExpressionAt(sql: Buffer, start: number): TextExpression | undefined {
  const lexer = new SqlLexer(sql, start);
  const take = (...words: string[]): boolean => words.every((one) => lexer.next() && lexer.is(one));
  const source = (): string => sql.toString('latin1', lexer.start, lexer.end);
  const string = (): string | undefined => {
    if (lexer.kind !== 'string' || lexer.isUnclosed) return undefined;
    return source().slice(1, -1).replaceAll("''", "'");
  };
  const nextString = (): string | undefined => (lexer.next() ? string() : undefined);

  const replaced = (depth: number): string | undefined => {
    if (!lexer.is('REPLACE')) return string();
    if (depth === maxReplacements || !take('(') || !lexer.next()) return undefined;
    const text = replaced(depth + 1);
    const pattern = take(',') ? nextString() : undefined;
    if (!pattern || !take(',', 'CHAR', '(') || !lexer.next()) return undefined;
    const character = lexer.is('10') ? '\n' : lexer.is('13') ? '\r' : undefined;
    return character && take(')', ')') ? text?.replaceAll(pattern, character) : undefined;
  };
  const unescaped = (): string | undefined => {
    let isKnown = true;
    const text = nextString()?.replace(
      /\\(?:(\\)|u00(?!00)([0-7][\da-fA-F]))?/g,
      (_, self, hex) => {
        isKnown &&= (self ?? hex) !== undefined;
        return self ?? String.fromCharCode(Number.parseInt(hex, 16));
      },
    );
    return isKnown && take(')') ? text : undefined;
  };
  const cast = (): string | undefined => {
    const hex = lexer.next() && lexer.kind === 'blob' ? source().slice(2, -1) : undefined;
    if (hex === undefined || !take('AS', 'TEXT', ')')) return undefined;
    const bytes = Buffer.from(hex, 'hex');
    return 2 * bytes.length === hex.length ? bytes.toString('latin1') : undefined;
  };

  lexer.next();
  let text: string | undefined;
  if (lexer.is('REPLACE')) text = replaced(0);
  else if (lexer.is('UNISTR')) text = take('(') ? unescaped() : undefined;
  else if (lexer.is('CAST')) text = take('(') ? cast() : undefined;
  const { end } = lexer;
  return text === undefined || sql.subarray(start, end).includes(0) ? undefined : { text, end };
}
