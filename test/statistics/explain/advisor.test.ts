// Plan: long

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { readSchema, type Schema } from '../../../src/schema/schema.ts';
import { SchemaCopy } from '../../../src/schema/schema-copy.ts';
import { flatTokensOf } from '../../../src/schema/tokens.ts';
import { loadEngine } from '../../../src/sql-loader/engine-loader.ts';
import { candidatesOf } from '../../../src/statistics/explain/candidates.ts';
import { explain } from '../../../src/statistics/explain/explain.ts';
import { type Explanation, planLines } from '../../../src/statistics/explain/explanation.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { isNightly } from '../../support/settings.ts';
import { needyStatements, servedStatements, shopRows, shopSchema } from './shop.ts';

t.setTimeout(600_000);

const directory = await temporaryDirectory(t);
const engine = loadEngine('sqlite-wasm')();
let files = 0;

/** Creates a database with the `sqlite3` shell. */
async function databaseOf(script: string): Promise<{ path: string; schema: Schema }> {
  const path = join(directory, `${files++}.db`);
  sqlite(path, 'PRAGMA synchronous=OFF', script);
  const schema = await readSchema(async (sql, onRow) => {
    for (const row of JSON.parse(sqlite(path, '.mode json', sql) || '[]')) {
      onRow(Object.values(row).map((value) => ({ type: 'text', value: String(value ?? '') })));
    }
  });
  return { path, schema };
}

function shell(path: string, script: string): string {
  return execFileSync('sqlite3', ['-bail', path], { input: script, encoding: 'utf8' });
}

/** Runs a statement in native SQLite, and returns the counters that the shell prints for it. */
function workOf(path: string, sql: string, indexes = ''): { wasted: number; steps: number } {
  const script = `PRAGMA foreign_keys=ON; BEGIN; ${indexes}\n.stats on\n${sql};\n.stats off\nROLLBACK;`;
  const text = shell(path, script);
  const counter = (name: string): number =>
    Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(text)?.[1]);
  return {
    wasted: counter('Fullscan Steps') + counter('Sort Operations') + counter('Autoindex Inserts'),
    steps: counter('Virtual Machine Steps'),
  };
}

const creates = ({ indexes }: Explanation): string => indexes.map(({ sql }) => sql).join(' ');

const shop = await databaseOf(shopSchema + shopRows);

/** Each of four tests takes another quarter of the statements. The nightly run gives it all. */
const statementsOf = (quarter: number) =>
  needyStatements.filter((_, i) => isNightly || i % 4 === quarter);

t.test('each suggestion saves work in native SQLite, wherever .expert has one', (t) => {
  let [byExpert, byBoth] = [0, 0];
  const statements = statementsOf(0);
  for (const sql of statements) {
    const indexes = creates(explain(engine, shop.schema, sql));
    const [before, after] = [workOf(shop.path, sql), workOf(shop.path, sql, indexes)];
    // SQLite does not count the scans for min(), max() and foreign keys as such.
    const isUseful = after.steps < before.steps && after.wasted <= before.wasted;
    t.ok(isUseful, sql, { indexes, before, after });
    if (!/^CREATE INDEX/m.test(expertOn(sql))) continue;
    byExpert++;
    if (isUseful) byBoth++;
  }
  t.comment(`${statements.length} statements; .expert: ${byExpert}; of those, we: ${byBoth}`);
  t.ok(
    byExpert >= (40 * statements.length) / needyStatements.length,
    'the comparison rests on enough statements',
  );
  t.ok(byBoth >= 0.9 * byExpert);
  t.end();
});

function expertOn(sql: string): string {
  try {
    return shell(shop.path, `.expert\n${sql};\n`);
  } catch {
    return '';
  }
}

t.test('the suggestions remove every scan of a statement that selects few rows', (t) => {
  const readsAll = /GROUP BY|DISTINCT|OVER|NOT EXISTS|orders"? ORDER BY|products ORDER BY/;
  for (const sql of statementsOf(1).filter((one) => !readsAll.test(one))) {
    t.equal(workOf(shop.path, sql, creates(explain(engine, shop.schema, sql))).wasted, 0, sql);
  }
  t.end();
});

t.test('a statement that is served well gets no suggestion', async (t) => {
  const analyzed = await databaseOf(`${shopSchema}${shopRows} ANALYZE;`);
  for (const sql of servedStatements) {
    t.equal(creates(explain(engine, shop.schema, sql)), '', sql);
    t.equal(creates(explain(engine, analyzed.schema, sql)), '', `after ANALYZE: ${sql}`);
  }
});

t.test('once the suggested indexes exist, no more are suggested', (t) => {
  for (const sql of statementsOf(2)) {
    const { indexes, planWithIndexes } = explain(engine, shop.schema, sql);
    const objects = [...shop.schema.objects, ...indexes.map((one) => ({ ...one, type: 'index' }))];
    const again = explain(engine, { objects, statistics: [] }, sql);
    t.same([creates(again), again.plan], ['', planWithIndexes], sql);
  }
  t.end();
});

t.test('an index has equalities first, then the order, and nothing else', (t) => {
  for (const [sql, key] of [
    ['SELECT * FROM orders WHERE total > ? AND status = ?', '(status, total)'],
    ['SELECT * FROM orders WHERE status = ? AND customer_id = ?', '(customer_id, status)'],
    ['SELECT * FROM orders WHERE coupon = :c ORDER BY total DESC, id DESC', '(coupon, total)'],
    ['SELECT * FROM orders ORDER BY total DESC, status LIMIT ?', '(total DESC, status)'],
    [
      'SELECT * FROM orders WHERE status IN (?, ?) AND coupon = ? ORDER BY total LIMIT ?',
      '(coupon, total)',
    ],
  ] as const) {
    t.equal(creates(explain(engine, shop.schema, sql)).replace(/^.* ON orders |;$/g, ''), key, sql);
  }
  t.end();
});

t.test('CREATE INDEX runs as printed, whatever the names', async (t) => {
  const names = [
    'order',
    'null',
    'true',
    'current_time',
    'if',
    'a b',
    'a"b',
    "a'; --",
    'a.b',
    '1',
    '',
    'straße',
    '表',
    'a\nb',
    '\u001b[2J',
    'x USING INDEX y (z=?)',
    'sqlite',
    'x'.repeat(300),
  ];
  for (const name of names) {
    const quoted = `"${name.replaceAll('"', '""')}"`;
    const { path, schema } = await databaseOf(
      `CREATE TABLE ${quoted} (other, ${quoted}); INSERT INTO ${quoted} VALUES (1, 1), (2, 2), (3, 3);
       CREATE TABLE IDX_ORDER_ORDER (a); CREATE TABLE idx (a)`,
    );
    const sql = `SELECT * FROM ${quoted} WHERE ${quoted} = 2`;
    t.equal(workOf(path, sql).wasted, 2);
    t.equal(
      workOf(path, sql, creates(explain(engine, schema, sql))).wasted,
      0,
      JSON.stringify(name),
    );
  }
});

t.test('an index that the planner ignores as unselective is not suggested again', async (t) => {
  const { schema } = await databaseOf(`CREATE TABLE t (deleted, v); CREATE INDEX d ON t (deleted);
    INSERT INTO t SELECT 0, value FROM generate_series(1, 3000); ANALYZE`);
  const explanation = explain(engine, schema, 'SELECT * FROM t WHERE deleted = 0');
  t.match(explanation.plan, [{ detail: 'SCAN t' }]);
  t.equal(creates(explanation), '');
});

/** Explains a statement with samples of the rows, as the command does. */
function sampled({ path, schema }: typeof shop, sql: string): Explanation {
  return explain(engine, schema, sql, (queries) =>
    queries.map((query) => shell(path, `${query};`).trim().split('|').map(Number)),
  );
}

t.test('a search through a weak index gets an index that saves the work', async (t) => {
  const keys = [
    ['id INTEGER PRIMARY KEY', ''],
    ['id PRIMARY KEY', 'WITHOUT ROWID'],
  ];
  for (const [key, suffix] of keys) {
    for (const [column, filter] of [
      ['deleted_at', 'deleted_at IS NULL'],
      ['active', 'active = 1'],
      ['state', "state IN ('s1', 's2')"],
      ['state, active', "'s1' = state AND active = 1"],
      ['created', 'created > 5'],
      ['active, created', 'active = 1 AND created > 5'],
    ]) {
      const database =
        await databaseOf(`CREATE TABLE sample (${key}, email, deleted_at, active, state, created) ${suffix};
        CREATE INDEX weak ON sample (${column});
        INSERT INTO sample SELECT value * 7, 'e' || value, iif(value % 9, NULL, value), value % 20 > 0, 's' || (value % 3), value
        FROM generate_series(1, 3000)`);
      const sql = `SELECT * FROM sample WHERE email = 'e2998' AND ${filter}`;
      const explanation = sampled(database, sql);
      const [before, after] = [
        workOf(database.path, sql),
        workOf(database.path, sql, creates(explanation)),
      ];
      t.ok(after.steps < before.steps / 20, `${filter} ${suffix}`, { explanation, before, after });
      shell(database.path, creates(explanation));
      const objects = [
        ...database.schema.objects,
        ...explanation.indexes.map((one) => ({ ...one, type: 'index' })),
      ];
      t.equal(creates(sampled({ ...database, schema: { objects, statistics: [] } }, sql)), '');
    }
  }
});

t.test('samples keep the good suggestions, and add none for a selective index', (t) => {
  for (const sql of statementsOf(3)) {
    const indexes = creates(sampled(shop, sql));
    t.ok(workOf(shop.path, sql, indexes).steps < workOf(shop.path, sql).steps, sql);
  }
  for (const sql of servedStatements) t.equal(creates(sampled(shop, sql)), '', sql);
  t.end();
});

t.test('a column that is mostly NULL is weak only in a search for NULL', async (t) => {
  const database = await databaseOf(`CREATE TABLE t (parent, name); CREATE INDEX p ON t (parent);
    INSERT INTO t SELECT iif(value % 10, NULL, value), value FROM generate_series(1, 3000)`);
  t.same(sampled(database, 'SELECT * FROM t WHERE parent = ? AND name = ?').indexes, []);
  t.match(sampled(database, 'SELECT * FROM t WHERE parent IS NULL AND name = ?'), {
    summary: /weak index/,
    notes: [/The index p is weak: .* (8\d|9\d) % of t/],
  });
});

t.test('the plan uses the indexes that need certain values, or says why not', async (t) => {
  const { schema } = await databaseOf(`CREATE TABLE t (body, done, due);
    CREATE INDEX by_a ON t (body ->> '$.a'); CREATE INDEX by_b ON t (json_extract(body, '$.b'));
    CREATE INDEX by_start ON t (substr(body, 1, 3)); CREATE INDEX pending ON t (due) WHERE done = 0`);
  for (const [filter, index] of [
    ['t.body ->> ? = ?', 'by_a'],
    ['json_extract("body", ?) = ?', 'by_b'],
    ['substr(body, ?, ?) = ?', 'by_start'],
    ["'é' <> due AND done = :done AND due = ?", 'pending'],
  ]) {
    const { indexes, notes, plan } = explain(engine, schema, `SELECT * FROM t WHERE ${filter}`);
    t.match(
      [indexes.length, plan[0].detail, notes[0]],
      [0, `INDEX ${index} `, 'the plan assumes'],
      filter,
    );
  }
});

t.test('the functions and collations of an application are planned with', async (t) => {
  const objects = [
    [
      'table',
      'p',
      'CREATE TABLE p (team, name COLLATE mine, age CHECK (valid(age)), s AS (slug(name)), x)',
    ],
    ['index', 'by_team', 'CREATE INDEX by_team ON p (team, Fold(name))'],
    ['index', 'by_name', 'CREATE INDEX by_name ON p (name)'],
    ['index', 'by_slug', 'CREATE INDEX by_slug ON p (s COLLATE "an other")'],
    ['index', 'by_lower', "CREATE INDEX by_lower ON p (lower(name, 'tr'))"],
    ['index', 'adults', 'CREATE INDEX adults ON p (age) WHERE "is adult"(age)'],
    ['view', 'v', 'CREATE VIEW v AS SELECT * FROM p WHERE x = team COLLATE third'],
  ].map(([type, name, sql]) => ({ type, name, table: type === 'view' ? name : 'p', sql }));
  const of = (rest) => explain(engine, { objects, statistics: [] }, `SELECT * FROM ${rest}`);
  for (const [rest, step] of [
    ['p WHERE team = ?', 'by_team (team=?)'],
    ['p WHERE team = ? AND fold(name) = ?', 'by_team (team=? AND <expr>=?)'],
    ['p WHERE name = ?', 'by_name (name=?)'],
    ['p WHERE s = ? COLLATE "an other"', 'by_slug (s=?)'],
    ["p WHERE lower(name, 'tr') = ?", 'by_lower (<expr>=?)'],
    ['p WHERE age = ? AND "is adult"(age)', 'adults (age=?)'],
    ['v WHERE name = ?', 'by_name (name=?)'],
  ]) {
    const { indexes, plan } = of(rest);
    t.same([plan[0].detail, indexes], [`SEARCH p USING INDEX ${step}`, []], rest);
  }
  t.match(of('p WHERE x = ?'), {
    indexes: [{ sql: /\(x\)/ }],
    notes: [/by_lower/, /defines mine, .*fold\(\)/],
  });
  t.throws(() => of('p ORDER BY x COLLATE typo'), /no such collation sequence: typo/);
});

t.test('the plan follows the statistics from ANALYZE', async (t) => {
  const tables = `CREATE TABLE t (a, b, c); CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b);
    INSERT INTO t SELECT`;
  for (const [values, index] of [
    ['value, 1', 'by_a'],
    ['1, value', 'by_b'],
  ]) {
    const { schema } = await databaseOf(
      `${tables} ${values}, 0 FROM generate_series(1, 500); ANALYZE`,
    );
    t.match(explain(engine, schema, 'SELECT * FROM t WHERE a = ? AND b = ?').plan, [
      { detail: `INDEX ${index} ` },
    ]);
  }
});

t.test('the plan includes triggers, and the index may be for one', async (t) => {
  const { schema } = await databaseOf(`CREATE TABLE t (a); CREATE TABLE totals (name, n);
    CREATE TRIGGER counts AFTER INSERT ON t BEGIN UPDATE totals SET n = n + 1 WHERE name = new.a; END`);
  const explanation = explain(engine, schema, 'INSERT INTO t VALUES (?)');
  t.same(planLines(explanation.plan), ['└─ TRIGGER counts', '   └─ SCAN totals']);
  t.equal(creates(explanation), 'CREATE INDEX idx_totals_name ON totals (name);');
});

t.test('virtual tables and the functions that servers add are planned', async (t) => {
  const { schema } = await databaseOf(`CREATE VIRTUAL TABLE words USING fts5 (body);
    CREATE VIRTUAL TABLE old USING fts4 (body); CREATE TABLE notes (word_id INTEGER, title); VACUUM`);
  const sql = `SELECT * FROM words CROSS JOIN notes ON word_id = words.rowid, generate_series(1, 2)
    WHERE words MATCH ? AND title REGEXP ?`;
  t.match(creates(explain(engine, schema, sql)), /^CREATE INDEX \w+ ON notes \(word_id\);$/);
  t.equal(creates(explain(engine, schema, 'SELECT * FROM words_content WHERE c0 = ?')), '');
  t.throws(() => explain(engine, schema, 'SELECT * FROM old'), /no such module: fts4/);
});

t.test('the search does not grow with the columns that an ORM lists', async (t) => {
  const columns = Array.from({ length: 200 }, (_, i) => `c${i}`);
  const { schema } = await databaseOf(`CREATE TABLE wide (${columns.join()})`);
  const sql = `SELECT ${columns.map((name) => `w.${name} AS wide_${name}`).join()} FROM wide w
    WHERE w.c150 = ? ORDER BY wide_c160`;
  const [table] = new SchemaCopy(engine, schema, true).tablesOf(sql);
  t.ok(table && candidatesOf(table, flatTokensOf(sql), String).terms.length <= 12);
  t.match(creates(explain(engine, schema, sql)), / ON wide \(c150, c160\);$/);
});

t.test('no index is suggested that would fail on rows', (t) => {
  const sql = "SELECT * FROM orders WHERE date(created_at, 'localtime') = ?";
  t.equal(creates(explain(engine, shop.schema, sql)), '');
  t.end();
});

t.test('a note warns that an index on an expression can reject writes', (t) => {
  const { notes } = explain(
    engine,
    shop.schema,
    "SELECT * FROM customers WHERE profile ->> '$.plan' = 3",
  );
  t.match(notes, [/makes a write fail/]);
  t.end();
});

t.test('a note says when the value of a parameter matters', (t) => {
  const notes = (sql: string) => explain(engine, shop.schema, sql).notes;
  t.match(notes('SELECT * FROM customers WHERE name LIKE ?'), [/fixed prefix/]);
  t.match(notes('SELECT * FROM customers WHERE profile ->> ? = ?'), [/JSON path/]);
  t.match(notes('SELECT * FROM customers WHERE json_extract(profile, ?) = ?'), [/JSON path/]);
  t.match(notes('SELECT * FROM jobs WHERE done = ? ORDER BY run_at'), [
    /jobs_pending applies only/,
  ]);
  t.same(notes('SELECT * FROM orders WHERE total = ?'), []);
  t.end();
});
