import { hasKeyword, leadingTokens } from './sql-kinds.ts';
import { statementSpans } from './sql-statements.ts';

/** How much of a script is examined after each DROP TABLE, so that the work stays bounded. */
const lookaheadBytes = 16 * 1024;
/** The length of `CREATE TABLE IF NOT EXISTS main.a AS`. */
const maxTokens = 9;

/**
 * Returns true if the statement at `offset` drops a table that a later statement of the script fills
 * again from another table, by a query or by renaming that table.
 */
export function dropsTableToRefill(script: Uint8Array, offset: number): boolean {
  if (leadingTokens(script, 1, offset)[0] !== 'DROP') return false;
  const [, kind, ...words] = headOf(script, offset);
  const table = words[words[1] === 'EXISTS' ? 2 : 0];
  if (kind !== 'TABLE' || table === undefined) return false;
  const rest = script.subarray(offset, offset + lookaheadBytes);
  for (const { start } of statementSpans(rest)) if (filledTable(rest, start) === table) return true;
  return false;
}

/** Returns the table that a statement fills with the rows of another. */
function filledTable(script: Uint8Array, offset: number): string | undefined {
  const words = headOf(script, offset);
  const [verb] = words;
  if (verb === 'ALTER') return words[3] === 'RENAME' && words[4] === 'TO' ? words[5] : undefined;
  if (verb === 'CREATE') return words[1] === 'TABLE' ? words[words.indexOf('AS') - 1] : undefined;
  const into = words.indexOf('INTO');
  return into > 0 && hasKeyword(script, 'FROM', offset) ? words[into + 1] : undefined;
}

/** Returns the first tokens of a statement, without the qualifier `main.` */
function headOf(script: Uint8Array, offset: number): string[] {
  const words = leadingTokens(script, maxTokens, offset);
  const dot = words.indexOf('.');
  return words[dot - 1] === 'MAIN' ? words.toSpliced(dot - 1, 2) : words;
}
