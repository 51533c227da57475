/** A statement that takes hours. */
export interface EndlessStatement {
  readonly name: string;
  readonly sql: string;
  /** Whether the statement holds the database's write lock. */
  readonly writes: boolean;
}

const counting = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n)';

/**
 * A single function call that compares a long string at every position of an even longer one.
 * SQLite cannot interrupt it.
 */
const place = "instr(hex(zeroblob(5000000)), hex(zeroblob(2000000)) || '1')";
const pattern = "substr(hex(zeroblob(25000)), 1, 49000) || '1'";

/**
 * Statements that are slow because they take many steps, or because of a single slow step. Each
 * requires a table `t(v)` with a row in it.
 */
export const endlessStatements: readonly EndlessStatement[] = [
  ...[
    ['a query', `${counting} SELECT count(*) FROM n`],
    ['a query that finds nothing', `${counting} SELECT i FROM n WHERE i < 0`],
    ['a query that finds nothing more', `${counting} SELECT i FROM n WHERE i < 20000`],
    ['instr()', `SELECT ${place}`],
    ['replace()', "SELECT replace(hex(zeroblob(5000000)), hex(zeroblob(2000000)) || '1', '')"],
    ['LIKE', `SELECT hex(zeroblob(10000000)) LIKE '%' || ${pattern}`],
    ['GLOB', `SELECT hex(zeroblob(10000000)) GLOB '*' || ${pattern}`],
  ].map(([name = '', sql = '']) => ({ name, sql, writes: false })),
  ...[
    ['INSERT', `${counting} INSERT INTO t SELECT i FROM n WHERE i < 0`],
    ['UPDATE with instr()', `UPDATE t SET v = ${place}`],
    ['CREATE TABLE', `CREATE TABLE copy AS ${counting} SELECT count(*) AS n FROM n`],
    ['CREATE INDEX with instr()', `CREATE INDEX i ON t(${place})`],
  ].map(([name = '', sql = '']) => ({ name, sql, writes: true })),
];
