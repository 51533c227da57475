import { SqlLexer, type TokenKind } from '../base/sql-lexer.ts';
import { foldedName } from '../base/sql-names.ts';

/** A token other than whitespace or a comment. */
export interface Token {
  readonly kind: TokenKind;
  readonly text: string;
  readonly start: number;
  /** The token in upper case if it is a symbol or could be a keyword, and empty otherwise. */
  readonly word: string;
  /** The folded name, if SQLite could read the token as an identifier. That includes strings. */
  readonly name: string | undefined;
}

/** Unlike `tokensOf`, keeps parentheses as tokens and literals as they are written. */
export function flatTokensOf(sql: string): Token[] {
  const lexer = new SqlLexer(sql);
  const tokens: Token[] = [];
  while (lexer.next()) {
    const { kind, start } = lexer;
    const text = lexer.text();
    const isName = kind === 'word' || kind === 'name' || kind === 'string';
    const word = kind === 'symbol' ? text : lexer.keyword();
    tokens.push({
      kind,
      text,
      start,
      word,
      name: isName ? foldedName(lexer.unquoted()) : undefined,
    });
  }
  return tokens;
}

export function isLiteral({ kind, word }: Token): boolean {
  return kind === 'string' || kind === 'number' || word === 'TRUE' || word === 'FALSE';
}
