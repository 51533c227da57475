import { SqlLexer, type TokenKind } from '../base/sql-lexer.ts';

/** A token of SQL, or a pair of parentheses with all that is in it. */
export interface Token {
  readonly kind: TokenKind;
  /** Without quotes. */
  readonly text: string;
  /** A keyword in capitals, or a symbol. Empty for all that is quoted. */
  readonly word: string;
  readonly inner: readonly Token[] | undefined;
  /** The place in the text. A pair of parentheses ends behind the closing one. */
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

/** The items of a list with commas. */
export function itemsOf(tokens: readonly Token[]): Token[][] {
  const items: Token[][] = [[]];
  for (const token of tokens) {
    if (token.word === ',') items.push([]);
    else items.at(-1)?.push(token);
  }
  return items;
}

/** The tokens behind the last occurrence of a keyword. None if it does not occur. */
export function behind(tokens: readonly Token[], keyword: string): readonly Token[] {
  const at = tokens.findLastIndex(({ word }) => word === keyword);
  return at < 0 ? [] : tokens.slice(at + 1);
}

/** SQLite ignores the case of names only for the letters of ASCII. */
export function foldedName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}
