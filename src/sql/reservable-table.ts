import { SqlLexer } from '../base/sql-lexer.ts';
import { foldedName, quotedName } from '../base/sql-names.ts';
import type { ReservableTable } from './engine.ts';
import type { SqlValue } from './own-sql.ts';
import { rowidNameOf } from './table-rowid.ts';

/** With a longer name, the table's row in `sqlite_sequence` might need an overflow page. */
const maxNameBytes = 1000;

/**
 * Looks up a table in the main database. Returns undefined unless it is an ordinary rowid table
 * without a BEFORE INSERT trigger. Such a trigger sees -1 in place of a rowid that SQLite chooses.
 * @param rowsOf runs a query
 */
export function reservableTable(
  rowsOf: (sql: string, ...values: string[]) => SqlValue[][],
  given: string,
): ReservableTable | undefined {
  if (foldedName(given).startsWith('sqlite_') || Buffer.byteLength(given) > maxNameBytes) {
    return undefined;
  }
  const objects = (type: string, table: string): SqlValue[][] =>
    rowsOf(
      'SELECT name, rootpage, sql FROM main.sqlite_master WHERE type = ? AND tbl_name = ? COLLATE NOCASE',
      type,
      table,
    );
  // This query comes first because it makes SQLite reload a stale schema, which pragmas do not.
  const [[name, rootPage, definition] = []] = objects('table', given);
  if (typeof name !== 'string') return undefined;
  const pragma = (which: string): SqlValue[][] =>
    rowsOf(`PRAGMA main.${which}(${quotedName(name)})`);
  const [[, , type, , withoutRowid] = []] = pragma('table_list');
  if (type !== 'table' || withoutRowid !== 0n) return undefined;
  if (objects('trigger', name).some(([, , sql]) => firesBeforeInsert(String(sql)))) {
    return undefined;
  }
  const columns = pragma('table_xinfo').map(([, column, , , , key, hidden]) => ({
    name: String(column),
    isKey: key !== 0n,
    isGenerated: hidden !== 0n,
  }));
  const names = columns.map((column) => foldedName(column.name));
  // Names that are not valid UTF-8 cannot be told apart once they have been decoded.
  if ([name, ...names].some((one) => one.includes('\ufffd'))) return undefined;
  // Any primary key other than a rowid alias has an index.
  const hasKeyIndex = pragma('index_list').some(([, , , origin]) => origin === 'pk');
  const alias = hasKeyIndex ? undefined : columns.find(({ isKey }) => isKey)?.name;
  const rowid = alias ?? rowidNameOf(names);
  if (rowid === undefined) return undefined;
  const builtIn = ['rowid', 'oid', '_rowid_'].filter((one) => !names.includes(one));
  const [[, sequenceRootPage] = []] = hasWord(String(definition), 'AUTOINCREMENT')
    ? objects('table', 'sqlite_sequence')
    : [];
  return {
    name,
    rootPage: Number(rootPage),
    sequenceRootPage: sequenceRootPage === undefined ? undefined : Number(sequenceRootPage),
    columns: columns.filter(({ isGenerated }) => !isGenerated).map((column) => column.name),
    rowidNames: [foldedName(rowid), ...builtIn],
    rowid: quotedName(rowid),
    resolvesConflicts: hasWord(String(definition), 'CONFLICT'),
  };
}

function hasWord(definition: string, word: string): boolean {
  const lexer = new SqlLexer(definition);
  while (lexer.next()) if (lexer.is(word)) return true;
  return false;
}

/**
 * SQLite stores a trigger as `CREATE TRIGGER name [BEFORE | AFTER] event ...`, and the default is
 * BEFORE. Any other text counts as a BEFORE INSERT trigger.
 */
function firesBeforeInsert(definition: string): boolean {
  const lexer = new SqlLexer(definition);
  const [, , , first, second] = Array.from({ length: 5 }, () => lexer.next() && lexer.keyword());
  const event = first === 'BEFORE' ? second : first;
  return first !== 'AFTER' && event !== 'UPDATE' && event !== 'DELETE';
}
