/**
 * Measures how well columns narrow a search. The planner assumes that every index is selective
 * unless ANALYZE has told it otherwise, and calls it a search even if all rows match.
 */
import { foldedName, quotedName } from '../../base/sql-names.ts';
import type { Table } from '../../schema/schema-copy.ts';
import type { Token } from '../../schema/tokens.ts';
import { rowidNameOf } from '../../sql/table-rowid.ts';

/** By table and column, the share of the rows that a search for the most common value matches. */
export type Selectivity = ReadonlyMap<string, ReadonlyMap<string, number>>;

/** A query that returns the size of its sample, and then a count for each of `columns`. */
export interface Probe {
  readonly table: string;
  readonly columns: readonly string[];
  readonly sql: string;
}

const sampleRows = 200;
/** A smaller table is read quickly, whatever its indexes. */
const minRows = 100;
const maxColumns = 32;

/** Returns the probe for the columns that a statement compares for equality, if there are any. */
export function probeOf(table: Table, tokens: readonly Token[]): Probe | undefined {
  const words = (name: string): (string | undefined)[][] =>
    tokens.flatMap((token, at) =>
      token.name === foldedName(name) ? [[-1, 1, 2].map((by) => tokens[at + by]?.word)] : [],
    );
  const compared = table.columns
    .flatMap((name) => {
      const uses = words(name);
      const seeksNull = uses.some(
        ([, next, then]) => next === 'ISNULL' || (next === 'IS' && then !== 'NOT'),
      );
      const seeksValue = uses.some(
        ([before, next]) => before === '=' || next === '=' || next === 'IN',
      );
      return seeksNull || seeksValue ? [{ name, seeksNull }] : [];
    })
    .slice(0, maxColumns);
  if (compared.length === 0) return undefined;
  const counts = compared.map(
    ({ seeksNull }, at) =>
      `(SELECT count(${seeksNull ? '*' : `c${at}`}) FROM sample GROUP BY c${at} ORDER BY 1 DESC LIMIT 1)`,
  );
  const values = compared.map(({ name }, at) => `${quotedName(name)} AS c${at}`);
  return {
    table: table.name,
    columns: compared.map(({ name }) => name),
    sql: `WITH sample AS MATERIALIZED (SELECT ${values.join()} FROM ${sampleOf(table)})
      SELECT count(*), ${counts.join()} FROM sample`,
  };
}

/** Spreads the sample over the rowids, because old rows often differ from new ones. */
function sampleOf({ columns, hasRowid, name }: Table): string {
  const table = `main.${quotedName(name)}`;
  const id = hasRowid ? rowidNameOf(columns) : undefined;
  if (id === undefined) return `${table} NOT INDEXED LIMIT ${sampleRows}`;
  // The fractional parts of multiples of the golden ratio are evenly spread, but not periodic.
  return `${table} WHERE ${id} IN (
    WITH RECURSIVE point(i, x) AS (
      SELECT 1, 0.0 UNION ALL SELECT i + 1, x + 0.618034 - (x + 0.618034 >= 1) FROM point WHERE i < ${sampleRows}),
    bounds(low, high) AS MATERIALIZED (SELECT (SELECT min(${id}) FROM ${table}), (SELECT max(${id}) FROM ${table}))
    SELECT (SELECT t.${id} FROM ${table} AS t WHERE t.${id} >= bounds.low * (1 - point.x) + bounds.high * point.x ORDER BY 1 LIMIT 1)
    FROM point, bounds)`;
}

/** @param results the row that each probe has returned */
export function selectivityOf(
  probes: readonly Probe[],
  results: readonly (readonly number[])[],
): Selectivity {
  return new Map(
    probes.flatMap(({ columns, table }, at) => {
      const [rows = 0, ...counts] = results[at] ?? [];
      const shares = columns.map((column, i) => [column, (counts[i] ?? 0) / rows] as const);
      return rows < minRows ? [] : [[table, new Map(shares)] as const];
    }),
  );
}
