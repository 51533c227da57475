import { DqliteError } from '../base/errors.ts';
import { SqlLexer } from '../base/sql-lexer.ts';
import type { Statement } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { atomically, runOwn, type SqlValue } from './own-sql.ts';
import { isCorruption } from './sqlite-failures.ts';

const entriesSql = 'SELECT type, name, tbl_name, quote(rootpage), sql FROM main.sqlite_master';
/** Lists the keys that have no entry. In a sound schema, those are the primary keys of WITHOUT ROWID tables. */
const unlistedKeysSql = `SELECT one.name, list.name FROM main.sqlite_master AS one
  LEFT JOIN pragma_index_list(one.name, 'main') AS list ON list.name NOT IN (SELECT name FROM main.sqlite_master)
  WHERE one.type = 'table' AND one.rootpage > 0`;
const versionSql = 'PRAGMA main.schema_version';

/**
 * Runs a direct write to the schema or its version for a client without the permission `pages`, and
 * undoes it if it could point a table at pages that are not its own. Besides a new root, that takes
 * an entry which outlives the DROP of its object, or a version that an older schema is cached under.
 */
export function editSchema(connection: CoreConnection, edit: Statement, step: () => boolean): void {
  atomically(connection, () => {
    const before = runOwn(connection, entriesSql);
    const keys = new Set(runOwn(connection, unlistedKeysSql).map(String));
    const version = Number(runOwn(connection, versionSql));
    const hasRows = step();
    edit.reset();
    if (hasRows) throw refusal('the statement returns rows');
    if (![version, version + 1].includes(Number(runOwn(connection, versionSql))))
      throw refusal('schema_version may only grow by 1');
    const known = new Set(before.map((entry) => JSON.stringify(entry)));
    const places = new Set(before.map(placeOf));
    for (const entry of runOwn(connection, entriesSql)) {
      if (!known.has(JSON.stringify(entry)) && !keepsPages(entry, places))
        throw refusal(`"${entry[1]}" would get another name or root page`);
    }
    try {
      // This also turns `writable_schema` off, so that SQLite checks each entry as it loads them.
      connection.forServer(() => connection.core.forgetSchema(connection));
      const [table] =
        runOwn(connection, unlistedKeysSql).find((key) => !keys.has(String(key))) ?? [];
      if (table !== undefined) throw refusal(`the keys of "${table}" would not match its pages`);
    } catch (error) {
      throw isCorruption(error) ? refusal('the schema would be malformed') : error;
    } finally {
      if (!connection.core.broken) connection.forgetSchema();
    }
  });
}

/** Returns true if an entry needs no pages, or still defines the same object on the same root. */
function keepsPages(entry: readonly SqlValue[], places: ReadonlySet<string>): boolean {
  const [type, name, , root, sql] = entry;
  const head: string[] = [];
  const lexer = new SqlLexer(typeof sql === 'string' ? sql : '');
  while (lexer.next() && !lexer.is('(')) head.push(lexer.unquoted());
  if (root === '0' || root === 'NULL')
    return type === 'view' || type === 'trigger' || head[1]?.toUpperCase() === 'VIRTUAL';
  // SQLite loads a name that differs in case, but DROP would not find its entry.
  return places.has(placeOf(entry)) && head.at(type === 'index' ? -3 : -1) === name;
}

function placeOf(entry: readonly SqlValue[]): string {
  return JSON.stringify([...entry.slice(0, 4), typeof entry[4], entry[4] === '']);
}

function refusal(reason: string): DqliteError {
  return DqliteError.of('mayNotEditSchema', reason);
}
