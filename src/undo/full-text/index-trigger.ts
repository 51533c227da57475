import { foldedName, type Token, tokensOf } from '../../base/sql-tokens.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import { deleteOfReplace, type IndexWrite, indexWriteOf } from './index-write.ts';

/** The part of a trigger that writes to one full-text index. */
export interface IndexTrigger {
  /** The table that the trigger is on. */
  readonly table: string;
  /** INSERT, UPDATE or DELETE. */
  readonly event: string;
  /** The columns after UPDATE OF. Empty if it fires on any. */
  readonly firingColumns: readonly Token[];
  /** The definition after the trigger's name, without the statements that do anything else. */
  readonly definition: string;
  /** The same without the timing and the columns that it fires on, which do not affect the entries. */
  readonly rule: string;
  /** Whether it only copies columns, for every row in which they change. */
  readonly isVerbatim: boolean;
  /** Whether it only logs changes, by adding a document when a row is updated or deleted. */
  readonly isLog: boolean;
  readonly writes: readonly IndexWrite[];
}

const events = ['INSERT', 'UPDATE', 'DELETE'];
const statementStarts = [...events, 'REPLACE', 'SELECT', 'VALUES', 'WITH'];

/**
 * Returns the triggers of a schema that write to an index, in the order of their creation.
 * @param canReplace whether a REPLACE removes the former document from this index
 */
export function triggersOf(
  index: string,
  schema: readonly SchemaEntry[],
  canReplace = false,
): IndexTrigger[] {
  return schema.flatMap(({ sql, table, type }) => {
    if (type !== 'trigger') return [];
    const tokens = tokensOf(sql);
    // BEGIN is also a valid name.
    const begin = tokens.findIndex(
      ({ word }, at) =>
        word === 'BEGIN' &&
        at > 2 &&
        tokens[at - 1]?.word !== '.' &&
        statementStarts.includes(tokens[at + 1]?.word ?? ''),
    );
    const writes = statementsOf(tokens.slice(begin + 1)).filter(
      (statement) => foldedName(targetOf(statement) ?? '') === foldedName(index),
    );
    if (begin < 0 || writes.length === 0) return [];
    // SQLite stores a trigger as `CREATE TRIGGER name`, without TEMP, IF NOT EXISTS or a schema.
    const head = tokens.slice(3, begin);
    const textOf = (part: readonly Token[]): string => sql.slice(part[0]?.start, part.at(-1)?.end);
    const event = head.find(({ word }) => events.includes(word))?.word ?? '';
    const adds = (statement: readonly Token[]): boolean =>
      statement[0]?.word === 'INSERT' && !/'delete'|\bOR\s+REPLACE\b/i.test(textOf(statement));
    const body = `BEGIN ${writes.map((one) => `${textOf(one)}; `).join('')}END`;
    const steps = writes.flatMap((one) =>
      [(canReplace && deleteOfReplace(index, one, textOf)) || [], textOf(one)].flat(),
    );
    const on = head.findIndex(({ word }) => word === 'ON');
    const tail = head.slice(on);
    const filter = firesOnAnyChange(head) ? [] : tail.slice(2);
    return {
      table,
      event,
      firingColumns: head.slice(head.findIndex(({ word }) => word === event) + 2, on),
      rule: `${event} ${textOf(tail)} ${body}`,
      isLog: event !== 'INSERT' && writes.every(adds),
      definition: `${textOf(head)} BEGIN ${steps.join('; ')}; END`,
      isVerbatim: firesOnAnyChange(head) && writes.every(copiesColumns),
      writes: writes.map((statement) => indexWriteOf(statement, filter)),
    };
  });
}

/** Returns the statements that end with a semicolon, which leaves out the final END. */
function statementsOf(body: readonly Token[]): Token[][] {
  const statements: Token[][] = [[]];
  for (const token of body) {
    if (token.kind === 'semicolon') statements.push([]);
    else statements.at(-1)?.push(token);
  }
  return statements.slice(0, -1);
}

/** Returns the table that a statement writes. In a trigger, the name cannot be qualified. */
function targetOf(statement: readonly Token[]): string | undefined {
  const verb = statement[0]?.word ?? '';
  if (![...events, 'REPLACE'].includes(verb)) return undefined;
  const afterVerb = statement[1]?.word === 'OR' ? 3 : 1;
  return statement[verb === 'UPDATE' ? afterVerb : afterVerb + 1]?.text;
}

/** Allows only a condition such as `old.a IS NOT new.a OR old.b <> new.b`. */
function firesOnAnyChange(head: readonly Token[]): boolean {
  const at = head.findIndex(({ word }) => word === 'WHEN');
  const change = /(^|or)(old|new)\.(\w+)(isnot|<>|!=)(old|new)\.\3/g;
  return at < 0 || spelled(head.slice(at + 1)).replace(change, '') === '';
}

/** Recognizes `INSERT … VALUES (new.a, …)` and `INSERT … VALUES ('delete', old.a, …)`. */
function copiesColumns(statement: readonly Token[]): boolean {
  const [keyword, values] = statement.slice(-2);
  const columns = /^(new\.\w+(,new\.\w+)*|delete(,old\.\w+)+)$/;
  return keyword?.word === 'VALUES' && columns.test(spelled(values?.inner ?? []));
}

/** Joins tokens without their quotes. A name keeps only what a pattern needs to match it. */
function spelled(tokens: readonly Token[]): string {
  return tokens
    .map(({ text }, at) => (tokens[at - 1]?.word === '.' ? text.replace(/\W/g, '_') : text))
    .map(foldedName)
    .join('');
}
