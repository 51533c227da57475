import { isListed, unlessListed } from './differences.ts';
import { type Family, type Script, shown } from './script.ts';
import { joined } from './tables.ts';

/** Tables with each kind of key: the definition, the table's options, and the nth key. */
const keyKinds: readonly (readonly [string, string, (n: number) => string])[] = [
  ['INTEGER PRIMARY KEY', '', (n) => `${7 * n - 20}`],
  ['INTEGER PRIMARY KEY AUTOINCREMENT', '', (n) => `${1000 - n}`],
  ['TEXT PRIMARY KEY', '', (n) => `'k${n}'`],
  ['', '', (n) => `${n + 0.5}`],
  ['INTEGER PRIMARY KEY', 'WITHOUT ROWID', (n) => `${7 * n - 20}`],
  ['BIGINT PRIMARY KEY', 'WITHOUT ROWID', (n) => `${9_007_199_254_740_993n + BigInt(n)}`],
  ['INT COLLATE NOCASE PRIMARY KEY', 'WITHOUT ROWID', (n) => `${n}`],
  ['TEXT PRIMARY KEY', 'WITHOUT ROWID', (n) => `'é${n}'`],
  ['NUMERIC PRIMARY KEY', 'WITHOUT ROWID', (n) => `${n}`],
  [
    'PRIMARY KEY',
    'WITHOUT ROWID',
    (n) => [`${n}`, `${n}.5`, `'${n}'`, `x'${10 + n}'`][n % 4] ?? '',
  ],
];

/**
 * libSQL's search is approximate, and leaves ties in any order. The tables are therefore small
 * enough for each row to be every other's neighbor, a large `alpha` keeps all those edges, the vectors
 * are random enough to avoid ties, and the index is rebuilt after a row has left it.
 */
function useIndex(script: Script): void {
  const [definition, options, keyOf] = script.pick(keyKinds);
  const schema = script.pick(['main', 'main', 'main', 'temp']);
  const rowid = options === '' ? 't.rowid' : 't.k';
  let count = 0;
  const point = (): string => {
    const element = (): string => (script.int(-99_999, 99_999) / 1000).toString();
    return `'[${script.several(3, 3, element).join()}]'`;
  };
  const vector = (): string => script.pick([point(), `vector32(${point()})`]);
  const invalid = (): string =>
    script.pick(["'[1,2]'", "vector('[1,2,3,4]')", "'abc'", '5', '2.5', "x'0000'", "x''"]);
  const row = (v = script.maybe('NULL', 8) || vector()): string =>
    `(${keyOf(++count)}, ${count}, ${v})`;
  const type = script.pick([
    'F32_BLOB(3)',
    'FLOAT32(3)',
    'f32_blob( 3 )',
    ...unlessListed('Lenient vector indexes', 'BLOB'),
  ]);
  const isGenerated = script.int(0, 5) === 0;
  const columns = isGenerated
    ? `w, v ${type} AS (w) ${script.pick(['STORED', 'VIRTUAL'])}`
    : `v ${type}`;
  const stored = isGenerated ? 'w' : 'v';
  const settings = script.several(0, 2, () =>
    script.pick([
      "'metric=l2'",
      "'metric=cosine'",
      "'METRIC=L2'",
      "'metric=cos'",
      "'type=diskann'",
      "'search_l=300'",
    ]),
  );
  const key = `${script.pick(['libsql_vector_idx', 'LIBSQL_VECTOR_IDX'])}(${[script.pick(['v', 'v', '"v"', '[V]', '(v)']), ...settings, "'max_neighbors=40'", "'alpha=1e30'"].join()})`;
  const where = script.maybe(
    `WHERE ${script.pick(['n % 3', 't.n > 2', 'v IS NOT NULL AND n < 9'])}`,
    3,
  );
  const index = `CREATE INDEX ${script.maybe('IF NOT EXISTS')} ${script.maybe(`${schema}.`)}i ON t (${script.pick([key, key, `(${key})`, `${key} DESC`])}) ${where}`;
  const fill = `INSERT INTO t VALUES ${script.several(1, 8, () => row()).join()}`;
  script.add(
    `CREATE TABLE ${schema}.t (k ${definition}, n, ${columns}) ${options}`,
    `CREATE TABLE queries (q)`,
    `INSERT INTO queries VALUES (${vector()}), (${vector()})`,
    ...script.pick([[index, fill], [fill, index], [index]]),
  );
  const name = schema === 'main' ? script.pick(["'i'", "'main.i'"]) : "'temp.i'";
  const k = (): string =>
    script.pick(['1', '2', '3', '3.0', '50', ...unlessListed('Searches for no rows', '0')]);
  const top = (query = vector()): string => `vector_top_k(${name}, ${query}, ${k()}) top`;
  const found = (): string =>
    script.pick([
      'top.id',
      'top.rowid',
      'top._rowid_',
      ...unlessListed('Hidden columns of vector_top_k', 'top.k'),
    ]);
  // A view or trigger in main cannot refer to a temporary table.
  const query = (sql: string): void => (schema === 'main' ? script.query(sql) : script.add(sql));
  const dropsFirst = schema === 'temp' && isListed('Temporary vector indexes');
  const change = (sql: string): void =>
    script.add(...(dropsFirst ? ['DROP INDEX i', sql] : [sql, 'DROP INDEX i']), index);
  const uses = [
    () => script.ordered(`SELECT ${shown('id', found())} FROM ${top()}`),
    () =>
      script.ordered(
        `SELECT ${shown('id')} FROM vector_top_k WHERE idx = ${name} AND k = 4 AND vector = ${vector()} LIMIT 2 OFFSET 1`,
      ),
    () => script.ordered(`SELECT n FROM ${top()} CROSS JOIN t ON ${rowid} = ${found()}`),
    () =>
      query(
        `SELECT ${shown('n', found())} AS r FROM ${joined(script, top(), 't', `${rowid} = ${found()}`)}`,
      ),
    () =>
      query(
        `SELECT n AS r FROM t WHERE ${rowid} ${script.maybe('NOT')} IN (SELECT ${found()} FROM ${top()})`,
      ),
    () =>
      query(
        `SELECT ${shown('queries.rowid', found())} AS r FROM queries ${script.pick(['CROSS', 'LEFT', ...unlessListed('Joins that supply the vector', '')])} JOIN ${top('q')}`,
      ),
    () =>
      query(
        `SELECT ${shown('n', `(SELECT ${found()} FROM ${top('t.v')} LIMIT 1 OFFSET 1)`)} AS r FROM t WHERE v IS NOT NULL`,
      ),
    () =>
      query(
        `SELECT ${shown('count(*)', `max(${found()})`)} AS r FROM ${top()} WHERE ${found()} > ${script.int(-3, 6)}`,
      ),
    () => script.add(`SELECT id FROM ${top(script.pick([invalid(), 'NULL']))}`),
    () =>
      script.add(
        `SELECT id FROM vector_top_k(${script.pick([`${name}, ${vector()}`, `'none', ${vector()}, 1`, `NULL, ${vector()}, 1`, `${name}, ${vector()}, ${script.pick(['-1', '1.5', "'2'", 'NULL', "x'32'"])}`])})`,
      ),
    () =>
      script.add(
        `INSERT ${script.maybe('OR IGNORE')} INTO t VALUES ${row(script.pick([invalid(), vector(), vector()]))}`,
      ),
    () =>
      script.add(
        'BEGIN',
        `INSERT INTO t VALUES ${row()}`,
        `SELECT ${shown('id')} FROM ${top()}`,
        script.pick(['COMMIT', 'ROLLBACK']),
      ),
    () =>
      change(
        `UPDATE t SET ${stored} = ${script.pick([vector(), 'NULL'])} WHERE n = ${script.int(1, count)}`,
      ),
    () =>
      change(
        `DELETE FROM t WHERE ${rowid} IN (SELECT id FROM vector_top_k(${name}, ${vector()}, 1))`,
      ),
    () => script.add(`SELECT ${shown('count(*)', 'count(v)')} FROM t NOT INDEXED`),
  ];
  for (let round = 0; round < 24; round++) script.pick(uses)();
}

export const vectorIndexFamilies: Record<string, Family> = {
  'libsql_vector_idx vector_top_k': { original: 'libSQL', write: useIndex },
};
