import { SqlLexer } from '../base/sql-lexer.ts';
import { atFirstToken } from '../base/sql-statements.ts';

/** libSQL's `ALTER TABLE [schema.]table ALTER [COLUMN] column TO definition`. */
export interface ColumnChange {
  readonly schema: string | undefined;
  readonly table: string;
  readonly column: string;
  /** The name with which the definition begins. */
  readonly newName: string;
  readonly definition: string;
  /** The place behind the statement. */
  readonly tail: number;
}

/** Undefined: the first statement from `offset` on is something else, or its definition is more than that of one column. */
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
  // In `ALTER column TO …` the word is the name of the column.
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

/** Where the definition of a column stands in a CREATE TABLE. @param position of the column, from 0 on */
export function placeOfColumn(
  create: string,
  position: number,
): { readonly start: number; readonly end: number } {
  const lexer = new SqlLexer(create);
  while (lexer.next() && !lexer.is('('));
  for (let skipped = 0; ; skipped++) {
    lexer.next();
    const { start } = lexer;
    const end = endOfDefinition(lexer);
    if (skipped === position) return { start, end };
  }
}

/** Moves from the first token of a definition to the comma, parenthesis or semicolon behind it. Returns the end of its last token. */
function endOfDefinition(lexer: SqlLexer): number {
  let { end } = lexer;
  for (let depth = 0; lexer.next() && lexer.kind !== 'semicolon'; end = lexer.end) {
    if (depth === 0 && (lexer.is(',') || lexer.is(')'))) break;
    if (lexer.is('(')) depth++;
    if (lexer.is(')')) depth--;
  }
  return end;
}
