import { foldedName } from '../../base/sql-names.ts';
import { itemsOf, type Token, tokensAfter, tokensOf } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';

/** A column of an index, and the column of the trigger's row that it gets. Both are case-folded. */
export type Copy = readonly [to: string, from: string];

const statementStarts = ['INSERT', 'UPDATE', 'DELETE', 'REPLACE', 'SELECT', 'VALUES', 'WITH'];

/**
 * Returns the columns that a trigger copies to an index, or undefined unless the trigger is *plain*.
 * Only forms that can neither filter nor transform a row are recognized, so an unknown form is safe.
 */
export function copiesOf({ sql }: SchemaEntry, index: string): Copy[] | undefined {
  const tokens = tokensOf(sql);
  // BEGIN is also a valid name.
  const begin = tokens.findIndex(
    ({ word }, at) => word === 'BEGIN' && statementStarts.includes(tokens[at + 1]?.word ?? ''),
  );
  if (!firesOnAnyChange(tokens.slice(0, begin)) || mentions(tokens, ['raise'])) return undefined;
  const statements: Token[][] = [[]];
  for (const token of tokens.slice(begin + 1)) {
    if (token.kind === 'semicolon') statements.push([]);
    else statements.at(-1)?.push(token);
  }
  const copies = statements
    .filter((statement) => mentions(statement, [index]))
    .flatMap((statement) => copiesIn(statement, foldedName(index)));
  return copies.every((copy) => copy !== undefined) ? copies : undefined;
}

/** Allows only a condition such as `old.a IS NOT new.a OR old.b <> new.b`. */
function firesOnAnyChange(head: readonly Token[]): boolean {
  const at = head.findIndex(({ word }) => word === 'WHEN');
  const condition = head.slice(at + 1).map(({ text }) => foldedName(text));
  const change = /(^| or )(old|new) \. (\S+) (is not|< ?>|! ?=) (old|new) \. \3(?= or |$)/g;
  return at < 0 || condition.join(' ').replace(change, '') === '';
}

/** Any part of the statement that is not a copy becomes undefined. */
function copiesIn(statement: readonly Token[], index: string): (Copy | undefined)[] {
  const isIndex = (token: Token | undefined): boolean => foldedName(token?.text ?? '') === index;
  const form = statement.map((token) => (isIndex(token) ? 'index' : token.word)).join(' ');
  if (/^(INSERT|INSERT OR REPLACE|REPLACE) INTO index \( VALUES \($/.test(form)) {
    const [columns = [], values = []] = [-3, -1].map((at) =>
      itemsOf(statement.at(at)?.inner ?? []),
    );
    const isDelete =
      isIndex(columns[0]?.[0]) && values[0]?.map(({ text }) => text).join() === 'delete';
    return columns
      .map(([column], at) => copyOf(column, values[at] ?? [], [isDelete ? 'old' : 'new']))
      .slice(isDelete ? 1 : 0);
  }
  if (!/^(DELETE FROM index|UPDATE index SET .*) WHERE /.test(form)) return [undefined];
  const equation = (
    [column, sign, ...value]: readonly Token[],
    rows: string[],
  ): Copy | undefined => (sign?.word === '=' ? copyOf(column, value, rows) : undefined);
  const where = tokensAfter(statement, 'WHERE');
  const id = equation(where, ['old', 'new']);
  const assignments = statement.slice(3, -where.length - 1);
  return [
    id?.[0] === 'rowid' ? id : undefined,
    ...(assignments.length > 0 ? itemsOf(assignments) : []).map((one) => equation(one, ['new'])),
  ];
}

/** @param rows the rows, `old` or `new`, of which the value must be a column */
function copyOf(to: Token | undefined, value: readonly Token[], rows: string[]): Copy | undefined {
  const [row = '', dot, from = ''] = value.map(({ text }) => foldedName(text));
  const isColumn = value.length === 3 && rows.includes(row) && dot === '.';
  return to !== undefined && isColumn ? [foldedName(to.text), from] : undefined;
}
