import type { Database } from '@sqlite.org/sqlite-wasm';
import { quotedName } from '../base/sql-names.ts';
import { TableText } from '../base/table-text.ts';

/** A finding of the integrity check about a value that violates its column's type or NOT NULL. */
export const violationPattern = /^(NULL|NUMERIC|TEXT|non-[A-Z]+) value in /;

/** Returns a warning, with the SQL that repairs it, for each table that such findings are about. */
export function describeViolations(database: Database, findings: ReadonlySet<string>): string[] {
  if (findings.size === 0) return [];
  const tables = "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";
  return database.selectArrays(tables).flatMap(([table, sql]) => {
    const columns = database
      .selectArrays('SELECT name, dflt_value, hidden FROM pragma_table_xinfo(?)', [String(table)])
      .map(([name, fallback, hidden], at) => {
        const label = `${table}.${name}`;
        const own = [...findings].filter((one) => one.replace(violationPattern, '') === label);
        const hasNulls = own.includes(`NULL value in ${label}`);
        const rules = [hasNulls && 'NOT NULL', own.length > +hasNulls && 'type'].filter(Boolean);
        const quoted = quotedName(String(name));
        return { at, fallback, hasNulls, isGenerated: hidden !== 0, label, quoted, rules };
      });
    const violated = columns.filter(({ rules }) => rules.length > 0);
    const altered = [...violated, ...columns].find(({ isGenerated }) => !isGenerated);
    if (violated.length === 0 || altered === undefined) return [];
    const name = quotedName(String(table));
    // Restating any one column makes the server convert every row and rebuild the table's indexes.
    const tokens = new TableText(String(sql)).columns[altered.at]?.tokens;
    const definition = String(sql).slice(tokens?.[0]?.start, tokens?.at(-1)?.end);
    const alter = `ALTER TABLE ${name} ALTER COLUMN ${altered.quoted} TO ${definition};`;
    const nulls = violated.filter(({ hasNulls, isGenerated }) => hasNulls && !isGenerated);
    const values = nulls.map(
      ({ fallback, quoted }) => `${quoted} = coalesce(${quoted}, ${fallback ?? '<value>'})`,
    );
    // SQLite takes `IS NULL` to be false for a NOT NULL column, without reading the rows.
    const where = nulls.map(({ quoted }) => `typeof(${quoted}) = 'null'`).join(' OR ');
    const update = `UPDATE ${name} SET ${values.join(', ')} WHERE ${where};`;
    const choose = nulls.some(({ fallback }) => fallback === null) ? ', with your own <value>' : '';
    const what = violated.map(({ label, rules }) => `${label} (${rules.join(' and ')})`).join(', ');
    const repair = nulls.length > 0 ? `BEGIN; ${update} ${alter} COMMIT;` : alter;
    return `warning: rows violate the definition of ${what}, as libSQL's ALTER COLUMN leaves them. Queries can miss these rows, and updating them can damage an index, so first run this SQL on the cluster${choose}:\n  ${repair}`;
  });
}
