import { SqlLexer, type TokenKind } from '../../base/sql-lexer.ts';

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

export function tokensOf(sql: string): Token[] {
  const lexer = new SqlLexer(sql);
  const tokens: Token[] = [];
  while (lexer.next()) {
    const { kind, start } = lexer;
    const text = lexer.text();
    const isName = kind === 'word' || kind === 'name' || kind === 'string';
    const word = kind === 'symbol' ? text : lexer.keyword();
    tokens.push({ kind, text, start, word, name: isName ? folded(lexer.unquoted()) : undefined });
  }
  return tokens;
}

export function isLiteral({ kind, word }: Token): boolean {
  return kind === 'string' || kind === 'number' || word === 'TRUE' || word === 'FALSE';
}

/** Converts only ASCII letters to lower case, so that names compare as they do in SQLite. */
export function folded(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
