import type { Database } from '@sqlite.org/sqlite-wasm';
import { quotedName } from '../base/sql-names.ts';
import { TableText } from '../base/table-text.ts';

/** A finding of the integrity check about a value that violates its column's type or NOT NULL. */
export const violationPattern = /^(NULL|NUMERIC|TEXT|non-[A-Z]+) value in /;

const listTables = "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";
/** A default cannot replace the NULLs of a column that may have to be unique. */
const listColumns = `SELECT name, type, hidden, iif(dflt_value LIKE 'null' OR EXISTS (
  SELECT 1 FROM pragma_index_list(?1) l, pragma_index_info(l.name) i WHERE l."unique" AND i.cid IN (c.cid, -2)
  ), NULL, dflt_value) FROM pragma_table_xinfo(?1) c`;

/** Returns a warning for each table that such findings are about, with a repair if it is lossless. */
export function describeViolations(database: Database, findings: ReadonlySet<string>): string[] {
  if (findings.size === 0) return [];
  return database.selectArrays(listTables).flatMap(([table, sql]) => {
    const [name, text] = [quotedName(String(table)), new TableText(String(sql))];
    const rows = database.selectArrays(listColumns, [String(table)]);
    const columns = rows.map(([column, type, hidden, fallback], at) => {
      const [label, quoted] = [`${table}.${column}`, quotedName(String(column))];
      const own = [...findings].filter((one) => one.replace(violationPattern, '') === label);
      const hasNulls = own.includes(`NULL value in ${label}`);
      const rules = [hasNulls && 'NOT NULL', own.length > +hasNulls && 'type'].filter(Boolean);
      return { at, fallback, hasNulls, isGenerated: hidden !== 0, label, quoted, rules, type };
    });
    const violated = columns.filter(({ rules }) => rules.length > 0);
    const altered = [...violated, ...columns].find(({ isGenerated }) => !isGenerated);
    if (violated.length === 0 || altered === undefined) return [];
    const what = violated.map(({ label, rules }) => `${label} (${rules.join(' and ')})`).join(', ');
    const warning = `warning: rows violate the definition of ${what}, as libSQL's ALTER COLUMN leaves them. Queries can miss these rows, and updating them can damage an index`;
    const stored = violated.filter(({ isGenerated }) => !isGenerated);
    // A value converts exactly if it reads the same afterwards. STRICT never converts to or from a blob.
    const tests = stored.flatMap(({ quoted, rules, type }) => {
      const changes = `CAST(${quoted} AS ${quotedName(String(type))}) || '' <> ${quoted} || ''`;
      const misfits = ` OR typeof(${quoted}) ${type === 'BLOB' ? "NOT IN ('blob', 'null')" : "= 'blob'"}`;
      return rules.includes('type') ? changes + (text.isStrict ? misfits : '') : [];
    });
    const inexact = `FROM ${name} WHERE ${tests.join(' OR ') || 0}`;
    const count = database.selectValue(`SELECT count(*) ${inexact}`);
    if (count !== 0)
      return `${warning}. There is no repair, because the values of ${count} of the table's rows do not convert exactly. To keep them, restore the old type with libSQL's ALTER COLUMN, and import again. This lists them:\n  SELECT * ${inexact};`;
    // Restating any one column makes the server convert every row and rebuild the table's indexes.
    const tokens = text.columns[altered.at]?.tokens;
    const definition = text.sql.slice(tokens?.[0]?.start, tokens?.at(-1)?.end);
    const alter = `ALTER TABLE ${name} ALTER COLUMN ${altered.quoted} TO ${definition};`;
    const nulls = stored.filter(({ hasNulls }) => hasNulls);
    const values = nulls.map(
      ({ fallback, quoted }) => `${quoted} = coalesce(${quoted}, ${fallback ?? '<value>'})`,
    );
    // SQLite takes `IS NULL` to be false for a NOT NULL column, without reading the rows.
    const where = nulls.map(({ quoted }) => `typeof(${quoted}) = 'null'`).join(' OR ');
    const update = `UPDATE ${name} SET ${values.join(', ')} WHERE ${where};`;
    const own = ', with your own <value> (in a unique column, an expression that differs by row)';
    const repair = nulls.length > 0 ? `BEGIN; ${update} ${alter} COMMIT;` : alter;
    return `${warning}, so first run this SQL on the cluster${nulls.some(({ fallback }) => fallback === null) ? own : ''}:\n  ${repair}`;
  });
}

/** Calls `check` while no column is NOT NULL. The edit must stay in the cache: the file is being read. */
export function withNullsAllowed<T>(database: Database, check: () => T): T {
  database.exec('PRAGMA cache_spill=OFF; PRAGMA writable_schema=ON; BEGIN');
  for (const [, sql] of database.selectArrays(listTables)) {
    const edited = new TableText(String(sql)).columns
      .flatMap(({ tokens }) => tokens.filter((_, at) => tokens[at + 1]?.word === 'NULL'))
      .filter(({ word }) => word === 'NOT')
      .reduceRight((text, { end, start }) => text.slice(0, start) + text.slice(end), String(sql));
    database.exec('UPDATE sqlite_schema SET sql = ? WHERE sql = ?', { bind: [edited, sql] });
  }
  database.exec('PRAGMA writable_schema=RESET');
  const result = check();
  database.exec('ROLLBACK; PRAGMA writable_schema=RESET; PRAGMA cache_spill=ON');
  return result;
}
