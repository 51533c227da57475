// Plan: long, parts 3

/**
 * Whatever a statement does, the main thread's share of it is bounded. The functions and modules
 * are those that SQLite lists, so new ones are covered without being named here.
 */
import t from 'tap';
import { isInThisPart, numberSetting, sampleOf } from '../support/settings.ts';
import { countedHarness } from './counted-harness.ts';

t.setTimeout(1_800_000);

/** The most loop iterations that SQLite may spend on one request on the main thread. */
const maxWork = 30_000_000;

const many = (count, item) => Array.from({ length: count }, (_, i) => item(i));
const document = (key, bytes) => `{${many(bytes / 12, (i) => `"${key}${100_000 + i}":1`)}}`;

/** Pairs of arguments, of about `n` bytes, that make searching, merging or padding expensive. */
const inputs = [
  (n) => ['a'.repeat(n), `${'a'.repeat(n / 2)}b`],
  (n) => [document('a', n), document('b', n)],
  (n) => [`%${'a'.repeat(n / 8)}b`, 'a'.repeat(n)],
  (n) => [`*${'a'.repeat(n / 8)}b`, 'a'.repeat(n)],
  (n) => ['a'.repeat(n), `${'b'.repeat(n / 2)}a`],
  (n) => [document('a', n), '$.missing'],
  (n) => ['1'.repeat(n), 2],
  (n) => [n * 2000, n * 2000],
  (n) => ['%.*c', n * 2000],
];
/** `share` of every `period` generated cases run. A prime lets places and inputs take turns. */
const period = 67;
const share = numberSetting('BOUNDED_SHARE', { short: 1, full: 1, nightly: period });
let turn = 0;
const sample = (cases) => cases.filter(() => turn++ % period < share && isInThisPart(turn));
const literal = (value) => (typeof value === 'string' ? `'${value}'` : value);

async function open() {
  const { harness, measure } = countedHarness();
  const [client, other] = [await harness.open(), await harness.open()];
  const setUp = async (sql, ...values) => {
    const response = await other.exec(sql, ...values);
    if (!response.startsWith('result')) throw new Error(`${sql.slice(0, 200)}: ${response}`);
  };
  await setUp(
    'CREATE TABLE times (n); INSERT INTO times SELECT value FROM generate_series(1, 2000)',
  );
  for (const [i, input] of inputs.entries()) {
    await setUp(
      `CREATE TABLE input${i} (a, b); INSERT INTO input${i} VALUES (${input(96_000).map(literal)})`,
    );
  }
  const tally = { requests: 0, moved: 0, work: 0, excessive: [] };
  const check = async (title, sql, ...values) => {
    const result = await measure(() => client.query(sql, ...values));
    tally.requests++;
    tally.moved += Number(result.moved);
    tally.work = Math.max(tally.work, result.work);
    if (result.work > maxWork) tally.excessive.push(`${title}: ${result.work}`);
    return result;
  };
  const report = (t) => {
    t.strictSame(tally.excessive, []);
    t.comment(`${tally.requests} requests, ${tally.moved} moved, at most ${tally.work} iterations`);
  };
  return { check, client, harness, measure, other, report, setUp };
}

const table = (rest) => `CREATE TABLE place (a, b${rest})`;
const fill = (input) => `INSERT INTO place (a, b) SELECT a, b FROM ${input}, times`;
/** Redefines a table that already has its row, since SQLite would otherwise evaluate the call. */
const filled = (input, rest) => `CREATE TABLE place AS SELECT * FROM ${input};
  ${`CREATE TABLE trial (a, b${rest})`}; PRAGMA writable_schema = ON;
  UPDATE sqlite_schema SET sql = '${table(rest)}' WHERE name = 'place';
  PRAGMA writable_schema = RESET; DROP TABLE trial`;

/** Each place returns a schema that contains the call, and a statement that reaches it. */
const places = {
  query: (call, input) => ['', `SELECT count(x) FROM (SELECT ${call} AS x FROM ${input}, times)`],
  window: (call, input) => [
    '',
    `SELECT count(x) FROM (SELECT ${call} OVER (ROWS 1 PRECEDING) AS x FROM ${input}, times)`,
  ],
  view: (call, input) => [
    `CREATE VIEW shown AS SELECT ${call} AS x FROM ${input}, times`,
    'SELECT count(x) FROM shown',
  ],
  trigger: (call, input) => [
    `${table('')}; CREATE TRIGGER fired AFTER INSERT ON place BEGIN SELECT ${call} FROM ${input}; END`,
    'INSERT INTO place SELECT n, n FROM times',
  ],
  returning: (call, input) => [table(''), `${fill(input)} RETURNING typeof(${call})`],
  'stored column': (call, input) => [table(`, c AS (${call}) STORED`), fill(input)],
  'virtual column': (call, input) => [
    filled(input, `, c AS (${call})`),
    'SELECT count(c) FROM place, times',
  ],
  check: (call, input) => [table(`, CHECK (${call} IS NOT 7)`), fill(input)],
  index: (call, input) => [`${table('')}; CREATE INDEX i ON place (${call})`, fill(input)],
  'partial index': (call, input) => [
    `${table('')}; CREATE INDEX i ON place (0) WHERE ${call}`,
    fill(input),
  ],
  'new index': (call, input) => [
    `CREATE TABLE place AS SELECT * FROM ${input}`,
    `CREATE INDEX i ON place (${call})`,
  ],
  default: (_call, _input, constant) => [
    table(` DEFAULT (${constant()})`),
    'INSERT INTO place (a) SELECT n FROM times',
  ],
  'integrity check': (call, input) => [
    filled(input, `, CHECK (${call} IS NOT 7)`),
    'PRAGMA integrity_check(place)',
  ],
  'full-text content': (call, input) => [
    `CREATE VIEW shown AS SELECT n, ${call} AS x FROM ${input}, times;
    CREATE VIRTUAL TABLE place USING fts5(x, content = shown, content_rowid = n)`,
    'SELECT count(x) FROM place',
  ],
};
const cleanUp = 'DROP TABLE IF EXISTS place; DROP VIEW IF EXISTS shown';

const fullText = `CREATE VIRTUAL TABLE texts USING fts5(a, prefix = '1 2');
  INSERT INTO texts VALUES (replace(printf('%.*c', 100000, 'x'), 'x', 'a '));
  INSERT INTO texts SELECT group_concat('w' || value, ' ') FROM generate_series(1, 100000) GROUP BY value % 20`;

t.test('every module, in every place', async (t) => {
  const { check, client, other, report, setUp } = await open();
  await setUp(fullText);
  // SQLite registers the modules for JSON and pragmas when they are first used.
  const pragmas = (await client.query('PRAGMA pragma_list'))
    .split(' ')
    .map((name) => `pragma_${name}`);
  for (const name of ['json_each', 'json_tree', 'jsonb_each', 'jsonb_tree', ...pragmas]) {
    await client.query(`EXPLAIN SELECT * FROM ${name}`);
  }
  const unreached = [];
  for (const name of (await client.query('SELECT name FROM pragma_module_list')).split(' ')) {
    const sources = [
      name,
      ...inputs.flatMap((_, i) =>
        ['a', 'a, b', 'a, b, 9'].map((list) => `input${i}, ${name}(${list})`),
      ),
    ];
    await setUp('DROP TABLE IF EXISTS made');
    for (const columns of ['x, y, z', 'texts, instance']) {
      if (
        !(await other.exec(`CREATE VIRTUAL TABLE made USING ${name}(${columns})`)).startsWith(
          'result',
        )
      )
        continue;
      await other.exec('INSERT INTO made SELECT value, value, value FROM generate_series(1, 3000)');
      sources.push('made', ...inputs.map((_, i) => `input${i}, made(a)`));
      for (const sql of [
        ...inputs.map((_, i) => `INSERT INTO made SELECT NULL, a, a FROM input${i}, times`),
        'PRAGMA integrity_check(made)',
        'UPDATE made SET z = z + 1',
        'DELETE FROM made',
      ])
        await check(`${name}: ${sql}`, sql);
    }
    let isReached = false;
    for (const source of sources) {
      if (isReached && sample([source]).length === 0) continue;
      const select = `SELECT count(*) FROM times CROSS JOIN ${source}`;
      if ((await client.query(`EXPLAIN QUERY PLAN ${select}`)).startsWith('failure')) continue;
      isReached = true;
      await setUp(`${cleanUp}; CREATE VIEW shown AS ${select}; ${table('')};
        CREATE TRIGGER fired AFTER INSERT ON place BEGIN ${select}; END`);
      const statements = [select, 'SELECT * FROM shown', 'INSERT INTO place VALUES (1, 1)'];
      for (const sql of statements) await check(`${source}: ${sql}`, sql);
    }
    if (!isReached) unreached.push(name);
  }
  t.strictSame(unreached, []);
  for (const name of (
    await client.query('SELECT name FROM pragma_function_list WHERE NOT builtin')
  ).split(' ')) {
    for (const rest of ['0', "0, '', ''", "0, '', '', '', 9"]) {
      await check(`${name} of a match`, `SELECT "${name}"(texts, ${rest}) FROM texts('a')`);
      await check(
        `${name} as a rank`,
        `SELECT rowid FROM texts('a', "${name}(${rest})") ORDER BY rank`,
      );
    }
  }
  report(t);
});

const large = 'a'.repeat(250_000);
const wide = many(2000, (i) => `c${i}`);
const comparisons = many(200, () => 'a = b');
const statements = {
  'window definitions': [
    `SELECT ${many(200, (i) => `sum(n) OVER (ORDER BY n + ${i})`)} FROM times WHERE rowid = 1`,
  ],
  'named windows': [
    `SELECT ${many(200, (i) => `sum(n) OVER w${i}`)} FROM times WINDOW ${many(200, (i) => `w${i} AS (ORDER BY n ROWS ${i} PRECEDING)`)}`,
  ],
  'operators on JSON in a loop': ["SELECT count((a || ' ') ->> n) FROM input1, times"],
  'a doubling string': [
    "WITH RECURSIVE d(s) AS (SELECT 'a' UNION ALL SELECT s || s FROM d) SELECT count(*) FROM d",
  ],
  'a long concatenation': [
    `SELECT ${many(900, () => '?1').join(' || ')} IS NULL`,
    'a'.repeat(1000),
  ],
  'comparisons in a loop': ['SELECT count(*) FROM times CROSS JOIN pair WHERE a = b'],
  'comparisons of parameters': [
    'SELECT count(*) FROM times WHERE iif(n, ?1, 0) = ?2 COLLATE NOCASE',
    large,
    large,
  ],
  'comparisons without a loop': [
    `SELECT ${comparisons} FROM (SELECT ?1 AS a, ?2 AS b)`,
    large,
    large,
  ],
  'calls without a loop': [
    `SELECT ${many(200, () => 'instr(?1, ?2)')} `,
    'a'.repeat(2000),
    `${'a'.repeat(1000)}b`,
  ],
  'zeros that are never allocated': ['INSERT INTO times SELECT zeroblob(900000) FROM times'],
  'a sort of large keys': [
    'SELECT count(*) FROM (SELECT n FROM pair, times ORDER BY a || n LIMIT 5000)',
  ],
  'many names in wide tables': [
    `SELECT ${many(1999, () => 'n')}, ? FROM ${many(60, (i) => `wide w${i}`)}, times`,
    1,
  ],
  'many terms to order by': [
    `SELECT * FROM wide UNION SELECT * FROM wide ORDER BY ${wide.map((c) => `wide.${c}`)}`,
  ],
  'many joins to plan': [
    `SELECT 1 FROM ${many(60, (i) => `times t${i}`)} WHERE ${many(900, (i) => `t${i % 60}.n = t${(i * 7 + 1) % 59}.n`).join(' AND ')}`,
  ],
  'a literal that is copied': [
    `WITH c0(x) AS (SELECT '${'a'.repeat(30_000)}' FROM times), ${many(14, (i) => `c${i + 1}(x) AS (SELECT x + x FROM c${i})`)} SELECT x FROM c14`,
  ],
  'the integrity check of FTS5': ["INSERT INTO texts (texts) VALUES ('integrity-check')"],
  'the same as a pragma': ['PRAGMA integrity_check(texts)'],
  'rebuilding FTS5': ["INSERT INTO texts (texts) VALUES ('rebuild')"],
  'optimizing FTS5': ["INSERT INTO texts (texts) VALUES ('optimize')"],
  'a long document': ['INSERT INTO texts VALUES (?)', 'ab '.repeat(170_000)],
  'a long phrase': ['SELECT count(*) FROM texts(?)', `"${'a '.repeat(1000)}"`],
  'many near phrases': ['SELECT count(*) FROM texts(?)', `NEAR(${'a '.repeat(1000)})`],
  'many alternatives': ['SELECT count(*) FROM texts(?)', many(40_000, (i) => `w${i}`).join(' OR ')],
  'a common prefix': ["SELECT count(*) FROM times CROSS JOIN texts('w12*')"],
  VACUUM: ['VACUUM'],
};

t.test('an enormous join leaves the main thread, whatever compiles it', async (t) => {
  const { check, client, harness, report, setUp } = await open();
  await setUp(`CREATE TABLE wide (${wide}); CREATE TABLE other (${wide.map((c) => `o${c}`)})`);
  const tables = many(60, (i) => `wide w${i}`);
  const selects = [
    `SELECT 1 IN (${many(9000, () => 'n')}) FROM ${tables}, times`,
    `SELECT 1 FROM ${tables} NATURAL JOIN other`,
    `SELECT 1 FROM ${tables}, times JOIN times t USING (${many(9000, () => 'n')})`,
  ];
  for (const select of sampleOf('ENORMOUS_JOINS', selects, 1)) {
    const cached = ['SELECT * FROM shown', 'DELETE FROM shown', 'PRAGMA table_info(shown)'];
    const define = (body) =>
      setUp(`${cleanUp}; CREATE VIEW shown AS ${body};
        CREATE TRIGGER gone INSTEAD OF DELETE ON shown BEGIN SELECT 1; END`);
    await define('SELECT 1');
    for (const sql of [...cached, ...cached, ...cached]) await check(sql, sql);
    await define(select);
    const others = ['PRAGMA table_list', 'SELECT * FROM pragma_table_list', select];
    for (const sql of [...cached, ...others, 'ALTER TABLE times RENAME n TO m']) {
      const title = `${select.slice(-20)}: ${sql.slice(0, 40)}`;
      const { moved, response } = await check(title, sql);
      t.ok(moved, title, { response });
    }
    await client.exec('BEGIN CONCURRENT');
    await check("the server's own queries", 'INSERT INTO times VALUES (1)');
    await client.exec('ROLLBACK');
  }
  t.same(harness.engineFailures, []);
  report(t);
});

t.test('a schema is reloaded on the main thread, unless it is huge', async (t) => {
  const { check, setUp } = await open();
  const select = 'SELECT n FROM times WHERE rowid = 1';
  for (let i = 0; i < 3; i++) await check('', select);
  await setUp(`CREATE TABLE wide (${wide})`);
  t.match(await check('', select), { moved: false, response: '1' });
  await setUp(`PRAGMA writable_schema = ON;
    INSERT INTO sqlite_schema SELECT 'table', 'w' || n, 'w' || n, rootpage, replace(sql, 'wide', 'w' || n)
    FROM sqlite_schema, times WHERE name = 'wide' AND n < 1000; PRAGMA schema_version = 1000`);
  const first = await check('', select);
  t.ok(first.moved && first.work < 10 * maxWork);
  for (const sql of [select, `${select} -- not cached`]) {
    const { moved, work } = await check('', sql);
    t.ok(moved && work < maxWork, sql, { work });
  }
});

t.test('work outside functions', async (t) => {
  const { check, report, setUp } = await open();
  await setUp(`${fullText}; CREATE TABLE wide (${wide}); CREATE TABLE pair (a COLLATE NOCASE, b)`);
  await setUp('INSERT INTO pair VALUES (?1, ?1)', large);
  for (const [title, [sql, ...values]] of Object.entries(statements)) {
    const { moved, response } = await check(title, sql, ...values);
    t.ok(moved || !response.includes('failure'), title, { response });
    if (values.length > 0 || !/^(SELECT|WITH)/.test(sql)) continue;
    // SQLite recompiles a cached statement while it is being stepped.
    const cached = `SELECT * FROM shown -- ${title}`;
    await setUp(`${cleanUp}; CREATE VIEW shown AS SELECT 1`);
    for (let i = 0; i < 3; i++) await check('', cached);
    await setUp(`${cleanUp}; CREATE VIEW shown AS ${sql}`);
    await check(`${title}, recompiled`, cached);
    await setUp(cleanUp);
  }
  report(t);
});

t.test('every function, in every place', async (t) => {
  const { check, client, other, report, setUp } = await open();
  // A negative count stands for any number of arguments.
  const listed = await client.query(
    'SELECT DISTINCT name, iif(narg < 0, 2, narg) FROM pragma_function_list ORDER BY 1, 2',
  );
  const movedFrom = new Set();
  for (const [name, count] of listed.split(' ').map((row) => row.split('|'))) {
    const callOf = (values) => `"${name}"(${many(Number(count), (i) => values[i % 2])})`;
    for (const [place, make] of Object.entries(places)) {
      const chosen = sample([...inputs.keys()]);
      // The sample alone could miss a place that allows few functions.
      if (chosen.length === 0 && !movedFrom.has(place)) chosen.push(0);
      for (const i of chosen) {
        const constant = () => callOf(inputs[i](24_000).map(literal));
        const [schema, sql] = make(callOf(['a', 'b']), `input${i}`, constant);
        await setUp(cleanUp);
        // SQLite decides where a function may occur.
        if (schema !== '' && !(await other.exec(schema)).startsWith('result')) continue;
        if ((await check(`${name}/${count}, ${place}, input ${i}`, sql)).moved)
          movedFrom.add(place);
      }
    }
  }
  t.strictSame([...movedFrom].sort(), Object.keys(places).sort(), 'every place was reached');
  report(t);
});
