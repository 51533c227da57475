import type { Database } from '@sqlite.org/sqlite-wasm';
import { quotedName } from '../base/sql-names.ts';
import { declaredColumn, TableText } from '../base/table-text.ts';
import { affinityOf } from '../changes/diff/affinity.ts';
import type { Violation } from './violation.ts';

/** A finding of the integrity check about a value that violates its column's type or NOT NULL. */
export const violationPattern = /^(NULL|NUMERIC|TEXT|non-[A-Z]+) value in /;

const listTables = "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";
const listUniqueKeys = `SELECT l.name AS "index", cid, coll FROM pragma_index_list(?1) l,
  pragma_index_xinfo(l.name) WHERE "unique" AND key`;

type Column = ReturnType<typeof columnsOf>[number];

/**
 * Returns one repair for the whole file. If any table has no lossless repair, returns a warning for
 * each such table instead, because a trigger could carry another table's repair into it.
 */
export function describeViolations(database: Database, findings: ReadonlySet<string>): Violation[] {
  if (findings.size === 0) return [];
  const tables = database.selectArrays(listTables).flatMap(([name, sql]) => {
    const [table, text] = [String(name), new TableText(String(sql))];
    const columns = columnsOf(database, table, text, findings);
    return columns.some(isViolated) ? [{ columns, isStrict: text.isStrict, table }] : [];
  });
  const obstacles = tables.flatMap(({ columns, isStrict, table }) => {
    const misfits = columns.filter(({ hasMisfits, isStored }) => hasMisfits && isStored);
    const reasons = {
      'do not convert exactly': misfits.flatMap(isStrict ? misfitTest : lossTest),
      'would become equal in a unique index': collisionTests(database, table, columns),
    };
    for (const [reason, tests] of Object.entries(reasons)) {
      const rows = `FROM ${quotedName(table)} WHERE ${tests.join(' OR ') || 0}`;
      const count = database.selectValue(`SELECT count(*) ${rows}`);
      const warning = `${warningOf(columns)}. This database has no repair, because the values of ${count} of the table's rows ${reason}. To keep them, restore the old type with libSQL's ALTER COLUMN, and import again. This lists them`;
      if (count !== 0) return [{ warning, sql: `SELECT * ${rows};` }];
    }
    return [];
  });
  if (obstacles.length > 0 || tables.length === 0) return obstacles;
  const all = tables.flatMap(({ columns }) => columns);
  const needsValue = all.some((one) => one.isStored && one.hasNulls && one.fallback === null);
  const own = ', with your own <value> (in a unique column, an expression that differs by row)';
  // Tables without NULLs come first, so that their indexes are sound before an UPDATE fires triggers.
  const repairs = tables.map(({ columns, table }) => repairOf(table, columns));
  const statements = repairs.sort((a, b) => a.length - b.length).flat();
  const warning = `${warningOf(all)}, so first run this SQL on the imported database${needsValue ? own : ''}`;
  return [{ warning, sql: `BEGIN IMMEDIATE; ${statements.join('; ')}; COMMIT;` }];
}

const isViolated = ({ hasMisfits, hasNulls }: Column): boolean => hasMisfits || hasNulls;

function warningOf(columns: readonly Column[]): string {
  const what = columns.filter(isViolated).map(({ hasMisfits, hasNulls, label }) => {
    const rules = [hasNulls && 'NOT NULL', hasMisfits && 'type'].filter(Boolean);
    return `${label} (${rules.join(' and ')})`;
  });
  return `warning: rows violate the definition of ${what.join(', ')}, as libSQL's ALTER COLUMN leaves them. Queries can miss these rows, and updating them can damage an index`;
}

function columnsOf(database: Database, table: string, text: TableText, found: ReadonlySet<string>) {
  const keys = database.selectObjects(listUniqueKeys, [table]).map(({ cid }) => cid);
  return database.selectObjects('SELECT * FROM pragma_table_xinfo(?)', [table]).map((row, at) => {
    const [label, tokens] = [`${table}.${row.name}`, text.columns[at]?.tokens ?? []];
    const own = [...found].filter((one) => one.replace(violationPattern, '') === label);
    const hasNulls = own.includes(`NULL value in ${label}`);
    // A default cannot replace the NULLs of a column that may have to be unique. -2 is an expression.
    const isUnique = row.pk !== 0 || keys.includes(at) || keys.includes(-2);
    const isFilled = row.notnull === 1 && !isUnique && !/^null$/i.test(String(row.dflt_value));
    const isAny = text.isStrict && row.type === 'ANY';
    return {
      label,
      quoted: quotedName(String(row.name)),
      definition: text.sql.slice(tokens[0]?.start, tokens.at(-1)?.end),
      affinity: isAny ? 'blob' : affinityOf(declaredColumn(tokens).type),
      fallback: isFilled ? row.dflt_value : null,
      isStored: row.hidden === 0,
      hasNulls,
      hasMisfits: own.length > +hasNulls,
    };
  });
}

/** Returns an UPDATE that fills a table's NULLs, if it has any, and a statement that converts its rows. */
function repairOf(table: string, all: readonly Column[]): string[] {
  const [name, columns] = [quotedName(table), all.filter(({ isStored }) => isStored)];
  const nulls = columns.filter(({ hasNulls }) => hasNulls);
  const values = nulls.map(
    ({ fallback, quoted }) => `${quoted} = coalesce(${quoted}, ${fallback ?? '<value>'})`,
  );
  // SQLite takes `IS NULL` to be false for a NOT NULL column, without reading the rows.
  const isNull = nulls.map(({ quoted }) => `typeof(${quoted}) = 'null'`).join(' OR ');
  // Restating any one column makes the server convert every row and rebuild the table's indexes.
  const { definition, quoted } = columns.find((one) => !isKey(one)) ?? (columns[0] as Column);
  const alter = `ALTER TABLE ${name} ALTER COLUMN ${quoted} TO ${definition}`;
  return isNull ? [`UPDATE ${name} SET ${values.join(', ')} WHERE ${isNull}`, alter] : [alter];
}

/** ALTER COLUMN checks the foreign keys of its column, which other rows may have violated before. */
function isKey({ definition }: Column): boolean {
  return /PRIMARY|UNIQUE|REFERENCES/i.test(definition);
}

/** True for a number, and for a text that a numeric column converts: other texts sort after numbers. */
const isNumeric = (quoted: string): string => `+${quoted} <= CAST(9e999 AS real)`;

const readsDifferently = ({ affinity, quoted }: Column): string =>
  `CAST(${quoted} AS ${affinity}) || '' <> ${quoted} || ''`;

/** Tests for a text that would become a number that reads differently. A number's text is exact. */
function lossTest(column: Column): string[] {
  const { affinity, quoted } = column;
  if (affinity === 'text' || affinity === 'blob') return [];
  // Unlike a CAST, a NUMERIC column also turns large reals into integers.
  const isLargeReal = ` OR abs(${quoted}) > 1e15 AND ${quoted} LIKE '%.%'`;
  const changes = readsDifferently(column) + (affinity === 'numeric' ? isLargeReal : '');
  return [`typeof(${quoted}) = 'text' AND ${isNumeric(quoted)} AND (${changes})`];
}

/** STRICT refuses what it cannot convert, and never converts to or from a blob. */
function misfitTest(column: Column): string {
  const types = column.affinity === 'blob' ? "NOT IN ('blob', 'null')" : "= 'blob'";
  return `${readsDifferently(column)} OR typeof(${column.quoted}) ${types}`;
}

/** Tests for the likes of 7 beside '7', in rows that the other columns of a key do not tell apart. */
function collisionTests(database: Database, table: string, columns: readonly Column[]): string[] {
  const all = database.selectObjects(listUniqueKeys, [table]);
  return all.flatMap(({ cid, index }) => {
    const column = columns[Number(cid)];
    if (!column?.hasMisfits) return [];
    const key = all.flatMap((part) => {
      const { affinity, quoted } = (part.index === index && columns[Number(part.cid)]) || {};
      if (quoted === undefined) return [];
      const type = affinity === 'text' ? 'text' : 'numeric';
      const converted = `iif(${isNumeric(quoted)}, CAST(${quoted} AS ${type}), ${quoted})`;
      return `${affinity === 'blob' ? quoted : converted} COLLATE ${quotedName(String(part.coll))}`;
    });
    return `(${key}) IN (SELECT ${key} FROM ${quotedName(table)} GROUP BY ${key} HAVING count(DISTINCT typeof(${column.quoted})) > 1)`;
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
