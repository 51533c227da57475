import { hash } from 'node:crypto';
import type { Database } from '@sqlite.org/sqlite-wasm';
import { affinityAt, isNumeric, lossTest, readsDifferently } from '../base/affinity.ts';
import { quotedName, quotedText } from '../base/sql-names.ts';
import { TableText } from '../base/table-text.ts';
import type { Violation } from './violation.ts';

/** A finding of the integrity check about a value that violates its column's type or NOT NULL. */
export const violationPattern = /^(NULL|NUMERIC|TEXT|non-[A-Z]+) value in /;

const listTables = "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";
const listUniqueKeys = `SELECT l.name AS "index", cid, coll FROM pragma_index_list(?1) l,
  pragma_index_xinfo(l.name) WHERE "unique" AND key`;
/** The characters that a terminal does not get as they are, such as the CR of Windows' line ends. */
const unprintable = /[^\P{Cc}\n\t]/gu;
/** Outside a trigger, a constraint is the only way for SQL to fail with a message of its own. */
const createGuard = `CREATE TEMP TABLE dqlited_repair (stale CONSTRAINT "this repair is out of date, or is for another database" CHECK (0))`;

type Column = ReturnType<typeof columnsOf>[number];

/**
 * Returns one repair for the whole file, which makes the definitions and the rows agree without
 * changing how any value reads, except in generated columns. If a table has no such repair, returns
 * a warning about its rows.
 */
export function describeViolations(database: Database, findings: ReadonlySet<string>): Violation[] {
  if (findings.size === 0) return [];
  const tables = database.selectArrays(listTables).flatMap(([name, sql]) => {
    const [table, text] = [String(name), new TableText(String(sql))];
    const columns = columnsOf(database, table, text, findings);
    return columns.some(isViolated) ? [{ columns, table, text }] : [];
  });
  const obstacles = tables.flatMap(({ columns, table, text }) => {
    const misfits = columns.filter(({ hasMisfits, isStored }) => hasMisfits && isStored);
    const reasons = {
      'do not convert exactly. An UPDATE would convert them, so restore the old type with libSQL, or copy the rows into a new table':
        misfits.flatMap(text.isStrict ? misfitTest : lossTest),
      "would become equal in a unique index, like 7 and '7', so first change or delete one of each pair":
        collisionTests(database, table, columns),
    };
    for (const [reason, tests] of Object.entries(reasons)) {
      const rows = `FROM ${quotedName(table)} WHERE ${tests.join(' OR ') || 0}`;
      const count = database.selectValue(`SELECT count(*) ${rows}`);
      const warning = `${warningOf(columns)}. This database has no repair, because the values of ${count} of the table's rows ${reason}. This lists them`;
      if (count !== 0) return [{ warning, sql: `SELECT * ${rows};`, isRepair: false }];
    }
    return [];
  });
  if (obstacles.length > 0 || tables.length === 0) return obstacles;
  const all = tables.flatMap(({ columns }) => columns);
  const allowing = all.some(({ hasNulls }) => hasNulls) ? ', which also drops those NOT NULLs' : '';
  const warning = `${warningOf(all)}, so first run this SQL on the imported database${allowing}`;
  const statements = tables.flatMap(({ columns, table, text }) => repairOf(table, text, columns));
  const sql = `BEGIN IMMEDIATE; ${createGuard}; ${statements.join('; ')}; DROP TABLE dqlited_repair; COMMIT;`;
  return [{ warning, sql, isRepair: true }];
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
  return database.selectObjects('SELECT * FROM pragma_table_xinfo(?)', [table]).map((row, at) => {
    const label = `${table}.${row.name}`;
    const own = [...found].filter((one) => one.replace(violationPattern, '') === label);
    const hasNulls = own.includes(`NULL value in ${label}`);
    return {
      at,
      label,
      quoted: quotedName(String(row.name)),
      affinity: affinityAt(text, at),
      isStored: row.hidden === 0,
      hasNulls,
      hasMisfits: own.length > +hasNulls,
    };
  });
}

/**
 * Returns the statements that repair a table. They fill no NULLs, because only the user knows the
 * values, and an UPDATE would fire triggers on rows that are not converted yet.
 */
function repairOf(table: string, text: TableText, columns: readonly Column[]): string[] {
  const relaxed = new TableText(allowingNulls(text, (at) => columns[at]?.hasNulls === true));
  const definitionOf = ({ at }: Column): string => {
    const tokens = relaxed.columns[at]?.tokens;
    return relaxed.sql.slice(tokens?.[0]?.start, tokens?.at(-1)?.end);
  };
  // ALTER COLUMN checks the foreign keys of its column, which other rows may have violated before.
  const isKey = (one: Column): boolean => /PRIMARY|UNIQUE|REFERENCES/i.test(definitionOf(one));
  const stored = [...columns.filter(isViolated), ...columns].filter(({ isStored }) => isStored);
  const printable = stored.filter((one) => definitionOf(one).search(unprintable) < 0);
  const column = (printable.find((one) => !isKey(one)) ?? printable[0] ?? stored[0]) as Column;
  // Restating any one column makes the server convert every row and rebuild the table's indexes.
  const alter = `ALTER TABLE ${quotedName(table)} ALTER COLUMN ${column.quoted} TO ${definitionOf(column)}`;
  // A NOT NULL that the rows satisfy by now must stay, even if the table's SQL is the same.
  const nullsRemain = columns
    .filter(({ hasNulls }) => hasNulls)
    .map(({ quoted }) => `'null' IN (SELECT typeof(${quoted}) FROM ${quotedName(table)})`);
  const isUnrepaired = [hasSql(text), ...nullsRemain].join(' AND ');
  const guard = `INSERT INTO dqlited_repair SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE ${hasSql(relaxed)} OR ${isUnrepaired})`;
  if (columns.every((one) => one === column || !one.hasNulls)) return [guard, alter];
  // ALTER COLUMN enforces NOT NULL in the other columns too, so those constraints have to go first.
  const spelled = (character: string): string => `' || char(${character.charCodeAt(0)}) || '`;
  const sql = quotedText(relaxed.sql).replace(unprintable, spelled);
  const edit = `UPDATE sqlite_schema SET sql = ${sql} WHERE ${hasSql(text)}`;
  return [guard, 'PRAGMA writable_schema=ON', edit, 'PRAGMA writable_schema=RESET', alter];
}

const hasSql = ({ sql }: TableText): string => `sha256(sql) = x'${hash('sha256', sql)}'`;

/** Returns a table's SQL with NULL in place of NOT NULL, in the columns at the chosen positions. */
function allowingNulls({ columns, sql }: TableText, isChosen: (at: number) => boolean): string {
  return columns
    .filter((_, at) => isChosen(at))
    .flatMap(({ tokens }) => tokens.map((token, at) => [token, tokens[at + 1]] as const))
    .reduceRight((text, [{ start, word }, next]) => {
      const isNotNull = word === 'NOT' && next?.word === 'NULL';
      return isNotNull ? text.slice(0, start) + text.slice(next.start) : text;
    }, sql);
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
    const edited = allowingNulls(new TableText(String(sql)), () => true);
    database.exec('UPDATE sqlite_schema SET sql = ? WHERE sql = ?', { bind: [edited, sql] });
  }
  database.exec('PRAGMA writable_schema=RESET');
  const result = check();
  database.exec('ROLLBACK; PRAGMA writable_schema=RESET; PRAGMA cache_spill=ON');
  return result;
}
