import { SqlLexer } from './sql-lexer.ts';

/** The parts of `CREATE INDEX [schema.]name ON table (libsql_vector_idx(column, options…))`. */
export interface VectorIndexText {
  readonly schema: string | undefined;
  readonly table: string;
  readonly column: string;
  readonly options: readonly string[];
  /** The offset in the SQL just past the function's last argument. */
  readonly argumentsEnd: number;
  /** The WHERE clause of a partial index. */
  readonly condition: string | undefined;
}

/**
 * Parses a CREATE INDEX statement that SQLite has accepted. Returns undefined if it is not a vector
 * index on a column.
 */
export function vectorIndexTextOf(sql: string): VectorIndexText | undefined {
  const lexer = new SqlLexer(sql);
  const next = (): string => (lexer.next() ? lexer.unquoted() : '');
  /** Reads the next word, and the token after it, without any parentheses around the word. */
  const operand = (): string => {
    let depth = 0;
    while (lexer.next() && lexer.is('(')) depth++;
    const word = lexer.unquoted();
    while (lexer.next() && depth > 0 && lexer.is(')')) depth--;
    return word;
  };
  let schema: string | undefined;
  for (let previous = ''; lexer.next() && !lexer.is('ON'); previous = lexer.unquoted())
    if (lexer.is('.')) schema = previous;
  const table = next();
  if (next() !== '(' || operand().toLowerCase() !== 'libsql_vector_idx' || !lexer.is('('))
    return undefined;
  const column = operand();
  const options: string[] = [];
  while (lexer.is(',')) options.push(operand());
  if (!lexer.is(')')) return undefined;
  const argumentsEnd = lexer.start;
  while (lexer.next() && !lexer.is('WHERE'));
  const condition = lexer.is('WHERE') ? sql.slice(lexer.end) : undefined;
  return { schema, table, column, options, argumentsEnd, condition };
}
