import { RequestFailed } from '../api.ts';
import { type Column, columnSql, type Description, schemaStamp, tableSql } from './description.ts';
import { containsSql } from './search.ts';
import {
  encodedSql,
  type Fragment,
  fragmentOf,
  joined,
  likelyType,
  problemOf,
  textFragment,
} from './values.ts';

export const operators = [
  'contains',
  '=',
  '≠',
  '<',
  '≤',
  '>',
  '≥',
  'is NULL',
  'is not NULL',
] as const;
export const pageSizes = [25, 50, 100, 250] as const;

export interface Filter {
  readonly column: string;
  readonly operator: (typeof operators)[number];
  readonly text: string;
}

/** The search, filters, sort order and page that select which rows are shown. */
export interface View {
  /** A string to search for in all columns. Unlike in a filter, spaces around it do not count. */
  readonly search: string;
  readonly filters: readonly Filter[];
  readonly sort: { readonly column: string; readonly falls: boolean } | undefined;
  /** The zero-based page number. */
  readonly page: number;
  readonly pageSize: number;
}

/** The maximum number of bytes fetched for a grid cell. */
const shownBytes = 200;
/**
 * The maximum number of rows that the live query counts, starting at the current page. The count is
 * capped because the query reruns after every write to any row that it has read, including rows
 * that it only counted.
 */
const countedAhead = 10_000;

/** Parses a view from URL parameters. */
export function viewOf(parameters: URLSearchParams): View {
  const column = parameters.get('sort');
  const [filterOperators, texts] = [parameters.getAll('is'), parameters.getAll('value')];
  const page = Number(parameters.get('page'));
  return {
    search: parameters.get('search') ?? '',
    filters: parameters.getAll('where').map((column, at) => ({
      column,
      operator: operators.find((one) => one === filterOperators[at]) ?? '=',
      text: texts[at] ?? '',
    })),
    sort: column === null ? undefined : { column, falls: parameters.has('desc') },
    page: Number.isInteger(page) && page > 0 && page < 2 ** 32 ? page - 1 : 0,
    pageSize: pageSizes.find((size) => String(size) === parameters.get('rows')) ?? 50,
  };
}

export function parametersOf({ search, filters, sort, page, pageSize }: View): URLSearchParams {
  const parameters = new URLSearchParams();
  if (search !== '') parameters.set('search', search);
  for (const { column, operator, text } of filters) {
    parameters.append('where', column);
    parameters.append('is', operator);
    parameters.append('value', text);
  }
  if (sort !== undefined) parameters.set('sort', sort.column);
  if (sort?.falls) parameters.set('desc', '');
  if (page > 0) parameters.set('page', String(page + 1));
  if (pageSize !== 50) parameters.set('rows', String(pageSize));
  return parameters;
}

/** Returns the cap on the row count. A count that reaches it is only a lower bound. */
export function countLimit({ page, pageSize }: View): number {
  return page * pageSize + countedAhead;
}

/**
 * Builds a single query for everything in the grid, because each live query holds a connection and
 * a browser opens only six per server. The first result row holds the row count and the schema
 * stamp, a value that changes with the table's schema. Each of the others holds the encoded
 * identity and values of a table row.
 */
export function queryOf(table: Description, view: View): Fragment {
  const identity = table.identity.map((name) => encodedSql(columnSql(name))).join(" || ' ' || ");
  const values = table.columns.map(({ name }) => encodedSql(columnSql(name), shownBytes));
  return joined([
    'SELECT (SELECT count(*) FROM (SELECT 1',
    matchingRows(table, view),
    `LIMIT ${countLimit(view)})),`,
    { sql: schemaStamp, args: textFragment(table.name).args },
    ', NULL'.repeat(values.length - 1),
    `UNION ALL SELECT * FROM (SELECT ${identity || "''"}, ${values.join(', ')}`,
    rowsOfPage(table, view),
    ')',
  ]);
}

/** Builds a query that counts all matching rows, with no cap. */
export function countQueryOf(table: Description, view: View): Fragment {
  return joined(['SELECT count(*)', matchingRows(table, view)]);
}

function matchingRows(table: Description, view: View): Fragment {
  return joined([`FROM ${tableSql(table)} WHERE`, conditionOf(table, view)]);
}

function rowsOfPage(table: Description, view: View): Fragment {
  const { sort, page, pageSize } = view;
  const sorted = sort === undefined ? [] : [columnNamed(table, sort.column).name];
  const direction = sort?.falls ? ' DESC' : '';
  // Break ties with the columns that uniquely identify a row, so that the order is deterministic
  // and no row appears on two pages.
  const terms = [...sorted, ...table.identity].map((name) => columnSql(name) + direction);
  const order = terms.length > 0 ? `ORDER BY ${terms.join(', ')}` : '';
  const limit = `LIMIT ${pageSize}`;
  const rows = joined([matchingRows(table, view), order, limit, `OFFSET ${page * pageSize}`]);
  if (sorted.length === 0 || !table.hasRowid || table.kind === 'virtual') return rows;
  // Select the page's rowids in a subquery, and then fetch only those rows. Otherwise, to show the
  // last page, SQLite would have to encode every row in the table and hold it for sorting.
  const rowid = columnSql(table.identity[0] ?? '');
  const from = `FROM ${tableSql(table)} WHERE ${rowid} IN (SELECT ${rowid}`;
  return joined([from, rows, ')', order, limit]);
}

export function needsText({ operator }: Filter): boolean {
  return !operator.startsWith('is ');
}

/** @throws RequestFailed, because ignoring a filter would show rows that the user has excluded */
function columnNamed({ columns, name }: Description, wanted: string): Column {
  const column = columns.find((one) => one.name === wanted);
  if (column !== undefined) return column;
  throw new RequestFailed(`${name} has no column ${wanted}.`, 'NO_SUCH_COLUMN');
}

function conditionOf(table: Description, { search, filters }: View): Fragment {
  const conditions = filters.flatMap((filter) => {
    const column = columnNamed(table, filter.column);
    const isUnfinished = needsText(filter) && filter.text === '';
    return isUnfinished ? [] : [filterCondition(column, filter)];
  });
  const sought = search.trim();
  if (sought !== '') {
    // Write "any column matches" as `1 IN (match, match, …)`. For a table with many columns, a
    // chain of ORs would exceed SQLite's limit on expression depth.
    const matches = joined(
      table.columns.map(({ name }) => containsSql(columnSql(name), sought)),
      ', ',
    );
    conditions.push(joined(['1 IN (', matches, ')']));
  }
  return joined(['1', ...conditions], ' AND ');
}

function filterCondition(column: Column, { operator, text }: Filter): Fragment {
  const name = columnSql(column.name);
  if (operator === 'contains') return containsSql(name, text);
  if (operator === 'is NULL' || operator === 'is not NULL') return joined([name, operator]);
  const isBlob = /^x'.*'$/i.test(text) && problemOf({ type: 'blob', text }) === undefined;
  const type = column.affinity === 'text' ? 'text' : likelyType(text);
  const value = fragmentOf({ type: isBlob ? 'blob' : type, text });
  // In an untyped column, 5 and '5' look the same but compare unequal, so match both.
  const either = joined(['(', value, ',', textFragment(text), ')']);
  if (operator === '=') return joined([name, 'IN', either]);
  if (operator === '≠') return joined([`(${name} IS NULL OR ${name} NOT IN`, either, ')']);
  return joined([name, operator.replace('≤', '<=').replace('≥', '>='), value]);
}
