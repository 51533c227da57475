import { leadingTokens } from '../../../src/base/sql-kinds.ts';
import { statementsOf as withSemicolons } from '../../../src/base/sql-statements.ts';

export { onlyReads } from '../../../src/base/sql-kinds.ts';

/** The statements of `sql`, without the semicolons between them. */
export function statementsOf(sql: string): string[] {
  return withSemicolons(sql).map((text) => (text.endsWith(';') ? text.slice(0, -1) : text));
}

/** The first token of a statement, in capitals. */
export function startOf(statement: string): string[] {
  return leadingTokens(statement, 1);
}
