import { pragmaTraits } from '../../../src/base/sql-pragmas.ts';

/** A statement. If it uses the program's pragma, `situations` has the reference's words for how. */
export interface Step {
  readonly sql: string;
  /** True if a second session runs it. */
  readonly isOthers?: boolean;
  readonly situations?: readonly string[];
}

export interface Program {
  readonly pragma: string;
  readonly title: string;
  readonly steps: readonly Step[];
}

const numbers = (count) => `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
const longRead = `${numbers(3000)} SELECT count(*) FROM n`;

/** Tables whose statistics are out of date. Only `t` is ever searched through its index. */
const tablesIn = (schema) => [
  `CREATE TABLE ${schema}t (id INTEGER PRIMARY KEY, a CHECK (a <> 0), p REFERENCES t)`,
  `CREATE INDEX ${schema}i ON t (a)`,
  `CREATE TABLE ${schema}idle (a, b, UNIQUE (a, b))`,
  `INSERT INTO ${schema}t (a) VALUES ('x'), ('x')`,
  `INSERT INTO ${schema}idle VALUES (0, 0)`,
  `ANALYZE ${schema.slice(0, -1)}`,
  `${numbers(40)} INSERT INTO ${schema}t (a) SELECT i FROM n`,
  `${numbers(40)} INSERT INTO ${schema}idle SELECT i, i FROM n`,
  `SELECT p FROM ${schema}t WHERE a = 7`,
];

/** Statements whose results depend on what pragmas do. */
const probes = [
  "SELECT t.id, a LIKE 'X' FROM t LIMIT 2",
  'EXPLAIN QUERY PLAN SELECT * FROM t, t AS u WHERE t.a = 7 AND u.p = t.p',
  'SELECT * FROM sqlite_stat1 ORDER BY 1, 2',
  'INSERT INTO t VALUES (100, 0, NULL)',
  'INSERT INTO t VALUES (101, 1, 999)',
  'DELETE FROM t WHERE id >= 100',
  'SELECT changes(), last_insert_rowid()',
];

const keywords = {
  auto_vacuum: ['incremental'],
  encoding: ["'UTF-8'", "'UTF-16'"],
  journal_mode: ['WAL', 'MEMORY', 'trunc'],
  locking_mode: ['EXCLUSIVE', 'NORMAL'],
  optimize: ['3', '0x10002'],
  secure_delete: ['FAST'],
  synchronous: ['FULL', 'extra'],
  temp_store: ['MEMORY'],
  temp_store_directory: ["'.'", "''"],
  wal_checkpoint: ['TRUNCATE'],
  writable_schema: ['RESET'],
};

function argumentsOf(pragma) {
  // A low limit would apply to all of the native process.
  if (pragma.endsWith('heap_limit')) return ['4000000000', '-1', '0'];
  if (pragmaTraits(pragma).reports) return ['t', 'i', '1', 'nonsense'];
  return ['ON', '0x2000', '-3', 'nonsense', ...(keywords[pragma] ?? []), 'OFF', '1'];
}

/** Generates the programs that read and set a pragma, as a statement and as a function. */
export function programsFor(pragma: string): Program[] {
  const plain = (statements) => statements.map((sql) => ({ sql }));
  const within = (situation, steps) =>
    steps.map((step) => ({ ...step, situations: [...step.situations, situation] }));
  const values = argumentsOf(pragma);
  const program = (title, situation, build, setup = tablesIn('main.')) => {
    const step = (schema, sql, isSet) => {
      const onMain = isSet && ['', 'main'].includes(schema) ? 'set on `main`' : '';
      return { sql, situations: ['always', isSet ? 'set' : '', onMain, isSet ? situation : ''] };
    };
    const prefix = (schema) => (schema === '' ? '' : `${schema}.`);
    const read = (schema, isSet = true) => [
      step(schema, `PRAGMA ${prefix(schema)}${pragma}`, isSet),
      step(
        schema,
        `SELECT * FROM pragma_${pragma}${schema && ` WHERE schema = '${schema}'`}`,
        isSet,
      ),
    ];
    const set = (schema, value) =>
      [
        step(schema, `SELECT * FROM pragma_${pragma}('${value.replaceAll("'", '')}')`, true),
        step(schema, `PRAGMA ${prefix(schema)}${pragma} = ${value}`, true),
      ].slice(schema === '' ? 0 : 1);
    return { pragma, title, steps: [...plain(setup), ...build(read, set)] };
  };
  const schemas = ['temp', 'memory', 'file', 'main', ''];
  const inTransaction = 'set in a transaction';
  return [
    program('alone', '', (read, set) => [
      ...read('', false),
      ...plain(probes),
      ...values.flatMap((value) => [...set('', value), ...read(''), ...plain(probes)]),
      ...plain(['VACUUM']),
      ...read(''),
      ...plain([
        `${numbers(900)} INSERT INTO idle SELECT -i, zeroblob(9) FROM n`,
        'SELECT count(*) FROM idle',
      ]),
    ]),
    program('in transactions', inTransaction, (read, set) => [
      ...plain(['BEGIN']),
      ...read('', false),
      ...plain([longRead, 'COMMIT', ...probes]),
      ...values.flatMap((value, i) => [
        ...plain(['BEGIN', 'UPDATE t SET p = 1 WHERE id = 2']),
        ...set('', value),
        ...plain([...probes, longRead]),
        ...read(''),
        ...plain([i % 2 === 0 ? 'COMMIT' : 'ROLLBACK']),
        ...read(''),
      ]),
    ]),
    program(
      'on a new database',
      'set on a new database',
      (read, set) => [
        ...values.flatMap((value) => [...set('', value), ...read('')]),
        ...plain(['CREATE TABLE t (a)']),
        ...read(''),
      ],
      [],
    ),
    program('after a change of the schema', '', (read) => [
      ...plain(['ALTER TABLE t RENAME p TO q']),
      ...read('', false),
      { sql: 'SELECT * FROM sqlite_stat1 ORDER BY 1, 2', situations: ['after a schema change'] },
      ...['PRAGMA user_version = 5', 'CREATE TABLE new (a)'].map((sql) => ({
        sql,
        isOthers: true,
      })),
      ...plain(['SELECT * FROM new']),
      ...within('after others commit', read('', false)),
    ]),
    program(
      'on a database that a transaction attaches',
      inTransaction,
      (read, set) => [
        ...plain(['BEGIN', "ATTACH ':memory:' AS late", 'CREATE TABLE late.t AS SELECT 1 AS a']),
        ...['9000', 'ON', 'OFF']
          .filter(() => !pragma.endsWith('heap_limit'))
          .flatMap((value, i) =>
            within(i === 0 ? '' : 'set again', [...set('late', value), ...read('late')]),
          ),
        ...plain([longRead, 'COMMIT', 'SELECT * FROM late.t']),
      ],
      ['CREATE TABLE t (a)'],
    ),
    program('with other databases', '', (read, set) => [
      ...plain(["ATTACH ':memory:' AS memory", "ATTACH '' AS file", 'CREATE TEMP TABLE own (a)']),
      ...plain(tablesIn('memory.')),
      ...schemas.flatMap((schema) => read(schema, false)),
      ...schemas.flatMap((schema) => [
        ...values.flatMap((value) => [...set(schema, value), ...read(schema)]),
        ...read('file'),
      ]),
      { sql: 'SELECT * FROM own', situations: ['set after CREATE TEMP'] },
      ...plain(['SELECT * FROM memory.sqlite_stat1 ORDER BY 1, 2', 'DETACH memory']),
      ...read('memory'),
      ...plain(["ATTACH '' AS memory"]),
      ...read('memory'),
    ]),
  ];
}
