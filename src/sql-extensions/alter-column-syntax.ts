import type { SqlLexer } from '../base/sql-lexer.ts';
import { atFirstToken } from '../base/sql-statements.ts';

/** libSQL's `ALTER TABLE [schema.]table ALTER [COLUMN] column TO definition`. */
export interface ColumnChange {
  readonly schema: string | undefined;
  readonly table: string;
  readonly column: string;
  /** The column name at the start of the new definition. */
  readonly newName: string;
  readonly definition: string;
  /** The offset just past the statement. */
  readonly tail: number;
}

/**
 * Parses an ALTER COLUMN statement at `offset`. Returns undefined if it is some other statement, or
 * if the text after TO is more than a single column definition.
 */
export function columnChangeOf(sql: Uint8Array, offset: number): ColumnChange | undefined {
  const lexer = atFirstToken(sql, offset);
  const next = (): string => (lexer.next() ? lexer.unquoted() : '');
  if (!lexer.is('ALTER') || !lexer.next() || !lexer.is('TABLE')) return undefined;
  const first = next();
  const isQualified = lexer.next() && lexer.is('.');
  const table = isQualified ? next() : first;
  if (isQualified) lexer.next();
  if (!lexer.is('ALTER') || !lexer.next()) return undefined;
  let column = lexer.unquoted();
  const mayBeKeyword = lexer.is('COLUMN');
  // The keyword COLUMN is optional. If the word "column" is directly followed by TO, it is the name
  // of the column rather than the keyword.
  if (lexer.next() && mayBeKeyword && !lexer.is('TO')) {
    column = lexer.unquoted();
    lexer.next();
  }
  if (!lexer.is('TO') || !lexer.next() || lexer.kind === 'semicolon') return undefined;
  const { start } = lexer;
  const newName = lexer.unquoted();
  const end = endOfDefinition(lexer);
  if (lexer.is(',') || lexer.is(')')) return undefined;
  const definition = Buffer.from(sql.subarray(start, end)).toString();
  const tail = lexer.is(';') ? lexer.end : sql.length;
  return { schema: isQualified ? first : undefined, table, column, newName, definition, tail };
}

/**
 * Advances from the first token of a definition to the comma, parenthesis or semicolon that follows
 * it. Returns the end offset of the definition's last token.
 */
function endOfDefinition(lexer: SqlLexer): number {
  let { end } = lexer;
  for (let depth = 0; lexer.next() && lexer.kind !== 'semicolon'; end = lexer.end) {
    if (depth === 0 && (lexer.is(',') || lexer.is(')'))) break;
    if (lexer.is('(')) depth++;
    if (lexer.is(')')) depth--;
  }
  return end;
}
