import { foldedName, itemsOf, type Token, tokensAfter } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import { quotedName } from '../../formats/sql-names.ts';

/** How one statement of a trigger derives a document from the trigger's row. */
export interface IndexWrite {
  /** The case-folded column that is the document's id. Undefined if the id is anything else. */
  readonly idColumn: string | undefined;
  /** The expressions by which a column can decide whether the text of another is indexed. */
  readonly conditions: readonly Token[];
}

/** @param filter the trigger's WHEN clause */
export function indexWriteOf(statement: readonly Token[], filter: readonly Token[]): IndexWrite {
  const where = tokensAfter(statement, 'WHERE');
  const conditions = [...filter, ...where];
  const source = statement.findIndex(({ word }) => word === 'VALUES' || word === 'SELECT');
  if (source < 0) {
    const id = isRowid(where[0]) ? where.slice(0, 1) : [];
    return { idColumn: columnEqualTo(id, where), conditions };
  }
  const rest = statement.slice(source + 1, where.length > 0 ? -where.length - 1 : undefined);
  const values = itemsOf((rest.length === 1 && rest[0]?.inner) || rest);
  const at = itemsOf(statement[source - 1]?.inner ?? []).findIndex(([name]) => isRowid(name));
  const combining = values.filter((value) => new Set(qualifiedNames(value)).size > 1);
  const id = values[at] ?? [];
  const idColumn = columnOf(id) ?? columnEqualTo(id, where);
  return { idColumn, conditions: [...conditions, ...combining.flat()] };
}

/**
 * Returns the DELETE that a REPLACE implies, or undefined for any other statement. An undo writes with
 * OR IGNORE, which overrides the conflict clauses in the triggers that it fires.
 */
export function deleteOfReplace(
  index: string,
  statement: readonly Token[],
  textOf: (tokens: readonly Token[]) => string,
): string | undefined {
  const into = statement.findIndex(({ word }) => word === 'INTO');
  const columns = statement[into + 2]?.inner ?? [];
  if (statement[into - 1]?.word !== 'REPLACE' || !columns.some(isRowid)) return undefined;
  const source = statement.slice(into + 3);
  // The DELETE would destroy any text that the statement copies from the former document.
  if (mentions(source, [index])) return undefined;
  const documents = `dqlited_new (${textOf(columns)}) AS (${textOf(source)})`;
  return `DELETE FROM ${quotedName(index)} WHERE rowid IN (WITH ${documents} SELECT rowid FROM dqlited_new)`;
}

function isRowid(name: Token | undefined): boolean {
  return foldedName(name?.text ?? '') === 'rowid';
}

/** Returns the column of an expression that is just `new.column` or `old.column`. */
function columnOf(value: readonly Token[]): string | undefined {
  const isOfRow = value.length === 3 && /^(new|old)$/i.test(value[0]?.text ?? '');
  return isOfRow ? qualifiedNames(value)[0] : undefined;
}

/** Returns the column of the trigger's row that a WHERE clause begins by equating with an expression. */
function columnEqualTo(expression: readonly Token[], where: readonly Token[]): string | undefined {
  const [sign, ...value] = where.slice(expression.length);
  const begins = expression.every(
    ({ text }, at) => foldedName(text) === foldedName(where[at]?.text ?? ''),
  );
  if (!begins || sign?.word !== '=') return undefined;
  return columnOf(value.slice(0, value[3]?.word === 'AND' ? 3 : undefined));
}

function qualifiedNames(tokens: readonly Token[]): string[] {
  return tokens.flatMap(({ inner = [], text }, at) =>
    tokens[at - 1]?.word === '.' ? [foldedName(text)] : qualifiedNames(inner),
  );
}
