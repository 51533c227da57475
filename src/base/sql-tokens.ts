import { SqlLexer, type TokenKind } from './sql-lexer.ts';

/** An SQL token, or a parenthesized group of tokens. */
export interface Token {
  readonly kind: TokenKind;
  /** The token's text, unquoted. */
  readonly text: string;
  /** The keyword in upper case, or the symbol. Empty for quoted tokens. */
  readonly word: string;
  readonly inner: readonly Token[] | undefined;
  /** The token's range in the source. For a group, it includes the closing parenthesis. */
  readonly start: number;
  readonly end: number;
}

export function tokensOf(sql: string): Token[] {
  const lexer = new SqlLexer(sql);
  const all: Token[] = [];
  const open: { readonly outer: Token[]; readonly token: { end: number } }[] = [];
  let tokens = all;
  while (lexer.next()) {
    if (lexer.is(')')) {
      const closed = open.pop();
      if (closed !== undefined) closed.token.end = lexer.end;
      tokens = closed?.outer ?? all;
      continue;
    }
    const { end, kind, start } = lexer;
    const text = lexer.unquoted();
    const inner = lexer.is('(') ? [] : undefined;
    const token = {
      kind,
      text,
      word: kind === 'symbol' ? text : lexer.keyword(),
      inner,
      start,
      end,
    };
    tokens.push(token);
    if (inner === undefined) continue;
    open.push({ outer: tokens, token });
    tokens = inner;
  }
  return all;
}

/** Splits a comma-separated list into its items. */
export function itemsOf(tokens: readonly Token[]): Token[][] {
  const items: Token[][] = [[]];
  for (const token of tokens) {
    if (token.word === ',') items.push([]);
    else items.at(-1)?.push(token);
  }
  return items;
}

/** Returns the tokens after the last occurrence of a keyword, or none if it does not occur. */
export function tokensAfter(tokens: readonly Token[], keyword: string): readonly Token[] {
  const at = tokens.findLastIndex(({ word }) => word === keyword);
  return at < 0 ? [] : tokens.slice(at + 1);
}
