import type { SqlValue } from '../../changes/diff/change.ts';
import { quotedName } from '../../formats/sql-names.ts';
import type { RowFile } from '../row-file.ts';
import { RowList } from '../row-list.ts';
import type { Row } from '../version-diff.ts';
import type { RangeSql, VersionSql } from '../version-sql.ts';
import type { IndexSql } from './index-sql.ts';

/** The ordinary table that holds the text of an index. */
export interface ContentTable {
  readonly name: string;
  /** The column that gives each document its id. */
  readonly idColumn: string;
  /** The stored columns that the table had before the range, and still has. */
  readonly columns: readonly string[];
}

/** The contents of an index before a range, for the documents that the range may have changed. */
export interface EarlierIndex {
  /** Whether the range changed any entry. */
  readonly hasChanged: boolean;
  /** The amount that the range has added to `IndexSql.miscount`. */
  readonly miscount: number;
  /** For each document, its id, whether it had a row of content, and the values of that row. */
  readonly documents: RowList;
  /** The rows of `IndexSql.entries`. */
  readonly entries: RowList;
}

export interface EarlierIndexSource {
  readonly sql: IndexSql;
  readonly before: VersionSql;
  /** Undefined if the range has dropped the index. */
  readonly after: VersionSql | undefined;
  readonly content: ContentTable | undefined;
  /** The ids of the rows of content that the undo writes. */
  readonly written: Iterable<SqlValue>;
  readonly file: RowFile;
}

/** @throws DqliteError if SQLite cannot read the index */
export function readEarlierIndex(source: EarlierIndexSource): EarlierIndex {
  const { after, before, content, file, sql, written } = source;
  for (const version of [before, after]) version?.exec(sql.createTerms);
  const ids = differingDocuments(before.rows(sql.entries), after?.rows(sql.entries));
  const miscountIn = (version: VersionSql): number =>
    Number([...version.rows(`SELECT ${sql.miscount}`)][0]?.[0] ?? 0);
  const miscount = after === undefined ? 0 : miscountIn(after) - miscountIn(before);
  const hasChanged = ids.size > 0 || miscount !== 0;
  for (const id of written) if (typeof id === 'bigint') ids.add(id);

  function* documents(): Generator<Row> {
    const unseen = new Set(ids);
    for (const [id, ...values] of content ? before.rows(queryOf(content)) : []) {
      if (typeof id !== 'bigint') continue;
      // The rebuild of a dropped index must also leave out the rows that the index left out.
      const isNew = after === undefined && !ids.has(id);
      if (isNew) ids.add(id);
      if (unseen.delete(id) || isNew) yield [id, 1n, ...values];
    }
    for (const id of unseen) yield [id, 0n, ...(content?.columns ?? []).map(() => null)];
  }
  function* entries(): Generator<Row> {
    if (ids.size === 0) return;
    for (const row of before.rows(sql.entries)) if (ids.has(row[0] as bigint)) yield row;
  }
  return {
    hasChanged,
    miscount,
    documents: new RowList(file, documents()),
    entries: new RowList(file, entries()),
  };
}

/**
 * Returns the ids of the rows of a view that differ between the two ends of a range.
 * @throws DqliteError
 */
export function differingRows(
  { columns, idColumn, name }: ContentTable,
  { after, before }: RangeSql,
): Set<bigint> {
  const values = columns.map((column) => `hex(quote(t.${quotedName(column)}))`);
  const id = `t.${quotedName(idColumn)}`;
  const query = `SELECT ${id}, 'row ' || ${values.join(" || ',' || ")} FROM main.${quotedName(name)} t
    WHERE typeof(${id}) = 'integer' ORDER BY 1`;
  return differingDocuments(before.rows(query), after.rows(query));
}

function queryOf({ columns, idColumn, name }: ContentTable): string {
  const values = [idColumn, ...columns].map((column) => `t.${quotedName(column)}`);
  return `SELECT ${values.join(', ')} FROM main.${quotedName(name)} t`;
}

/** Merges two results of `IndexSql.entries`, and returns the documents whose entries differ. */
function differingDocuments(old: Iterator<Row>, now: Iterator<Row> | undefined): Set<bigint> {
  const ids = new Set<bigint>();
  let [a, b]: (Row | undefined)[] = [old.next().value, now?.next().value];
  while (a !== undefined || b !== undefined) {
    const order = a === undefined ? 1 : b === undefined ? -1 : compare(a, b);
    if (order !== 0 || a?.[1] !== b?.[1]) ids.add((order > 0 ? b : a)?.[0] as bigint);
    if (order <= 0) a = old.next().value;
    if (order >= 0) b = now?.next().value;
  }
  return ids;
}

function compare([docA, entryA]: Row, [docB, entryB]: Row): number {
  if (entryA !== entryB) {
    const [a = '', b = ''] = [entryA, entryB].map((entry) => String(entry).split(' ', 1)[0]);
    if (a !== b) return a < b ? -1 : 1;
  }
  return Number((docA as bigint) - (docB as bigint));
}
