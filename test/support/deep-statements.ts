/** An SQL statement that would overflow SQLite's stack. */
export interface DeepStatement {
  readonly name: string;
  /** SQL that creates the tables and views that the statement uses. */
  readonly setUp: string;
  readonly sql: string;
  /** The expected error message. */
  readonly failure: RegExp;
}

const exhausting = /^the statement is nested too deeply: views, triggers, foreign keys, subqueries/;

/** One statement for each kind of recursion that SQLite's own limits do not bound. */
export const deepStatements: readonly DeepStatement[] = [
  {
    name: 'LIKE with 5600 wildcards',
    setUp: '',
    sql: `SELECT '${'a'.repeat(5600)}' LIKE '${'%a'.repeat(5600)}'`,
    failure: /^LIKE or GLOB pattern too complex: more than 4000 wildcards/,
  },
  {
    name: 'GLOB with 5600 wildcards',
    setUp: '',
    sql: `SELECT '${'a'.repeat(5600)}' GLOB '${'*a'.repeat(5600)}'`,
    failure: /^LIKE or GLOB pattern too complex: more than 4000 wildcards/,
  },
  {
    name: 'a JSON path of 3000 steps',
    setUp: '',
    sql: `SELECT json_set('{}', '$${'.a'.repeat(3000)}', 1)`,
    failure: /^JSON path too deep: more than 1000 steps/,
  },
  {
    name: '2200 nested views',
    setUp: chain(2200, 'CREATE VIEW v0 AS SELECT 1 AS a', (i) => {
      return `CREATE VIEW v${i} AS SELECT * FROM v${i - 1}`;
    }),
    sql: 'SELECT * FROM v2199',
    failure: exhausting,
  },
  {
    name: '950 tables whose triggers write to the next one',
    setUp: chain(950, 'CREATE TABLE r0 (a)', (i) => {
      const trigger = `INSERT INTO r${i} VALUES (1)`;
      return `CREATE TABLE r${i} (a); CREATE TRIGGER g${i} AFTER INSERT ON r${i - 1} BEGIN ${trigger}; END`;
    }),
    sql: 'INSERT INTO r0 VALUES (1)',
    failure: exhausting,
  },
  {
    name: '1000 tables whose foreign keys cascade',
    setUp: chain(1000, 'CREATE TABLE f0 (a PRIMARY KEY)', (i) => {
      return `CREATE TABLE f${i} (a PRIMARY KEY REFERENCES f${i - 1} ON DELETE CASCADE)`;
    }),
    sql: 'DELETE FROM f0',
    failure: exhausting,
  },
  {
    name: '3000 table expressions, each built on the previous one',
    setUp: '',
    sql: `WITH c0(a) AS (SELECT 1) ${Array.from(
      { length: 3000 },
      (_, i) => `, c${i + 1}(a) AS (SELECT a FROM c${i})`,
    ).join('')} SELECT * FROM c3000`,
    // sqlite-wasm enforces its own limit on views, but wa-sqlite is built without it.
    failure:
      /^(the statement is nested too deeply: views|VIEWs and\/or subqueries nested too deep)/,
  },
  {
    name: '13 000 collations of one value',
    setUp: '',
    sql: `SELECT 'a' ${'COLLATE binary '.repeat(13_000)}`,
    failure: /^the statement is nested too deeply: more than 2000 times COLLATE or BETWEEN/,
  },
  {
    name: '4000 nested uses of BETWEEN',
    setUp: '',
    sql: `SELECT ${'1 BETWEEN '.repeat(4000)} 1 ${'AND 1 '.repeat(4000)}`,
    failure: /^the statement is nested too deeply: more than 2000 times COLLATE or BETWEEN/,
  },
  {
    name: '1001 nested parentheses',
    setUp: '',
    sql: `SELECT ${'('.repeat(1001)} 1 ${')'.repeat(1001)}`,
    failure: /^the statement is nested too deeply: more than 1000 nested parentheses/,
  },
];

function chain(length: number, first: string, next: (i: number) => string): string {
  return [first, ...Array.from({ length: length - 1 }, (_, i) => next(i + 1))].join('; ');
}
