/**
 * Generates definitions and queries, and records their outcomes on anything with the `function` and
 * `aggregate` of `node:sqlite`. Run as a program, it prints the outcomes of `node:sqlite` itself.
 */
import { pathToFileURL } from 'node:url';

const results = [
  ...[undefined, null, 0, -0, 1, 1.5, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY, true, false],
  ...[1n, 2n ** 63n - 1n, 2n ** 63n, -(2n ** 63n), -(2n ** 63n) - 1n],
  ...['', 'é€😀', 'a\0b', '\ud800', '€'.repeat(1024), '€'.repeat(1025), 'x'.repeat(70_000)],
  ...[new Uint8Array(0), Buffer.from('ab'), new Uint16Array([1, 2]).subarray(1)],
  ...[new DataView(new ArrayBuffer(2)), new ArrayBuffer(3)],
  ...[{}, [], new Date(0), Promise.resolve(1), Symbol('s'), () => 1],
];
const literals = `NULL;0;-1;1.5;1e999;9007199254740991;9007199254740992;-9007199254740992;'';'é€😀';
  'a'||char(0)||'b';char(65279)||'a';CAST(x'ff' AS TEXT);x'';x'00ff';zeroblob(3);json('[1]')`.split(
  ';',
);
const switches = ['deterministic', 'directOnly', 'useBigIntArguments', 'varargs'];
const shown = (value) => `${typeof value} ${value?.constructor.name} ${JSON.stringify(`${value}`)}`;

/** Returns the arguments of calls to `function` and `aggregate`, each with the queries to try. */
export function cases() {
  const all = [];
  const add = (method, args, ...queries) => {
    const name = `f${all.length}`;
    all.push({
      method,
      args: [name, ...args],
      queries: queries.map((q) => q.replaceAll('@', name)),
    });
  };
  const step = (total, value) => total + value;
  for (const result of results) {
    const query = 'SELECT typeof(v) || hex(v) FROM (SELECT @() AS v)';
    add('function', [() => result], query);
    add('aggregate', [{ start: 0, step: (_) => result }], query);
    add('aggregate', [{ start: 0, step: (_) => 0, result: () => result }], query);
  }
  for (let bits = 0; bits < 2 ** switches.length; bits++) {
    const options = Object.fromEntries(switches.map((name, i) => [name, (bits & (1 << i)) > 0]));
    const queries = [
      ...[...literals, '', '1, 2'].map((literal) => `SELECT @(${literal})`),
      "SELECT narg || type || flags FROM pragma_function_list WHERE name = '@'",
      'CREATE VIEW v@ AS SELECT @(1)',
      'SELECT * FROM v@',
      'CREATE TABLE t@ (a, b AS (@(a)))',
    ];
    add('function', [options, (first, ...rest) => [first, ...rest].map(shown).join()], ...queries);
    const showing = (state, first, ...rest) => state + [first, ...rest].map(shown).join();
    add('aggregate', [{ ...options, start: '', step: showing }], ...queries);
  }
  const rows = 'FROM (VALUES (1, 1), (2, 1), (3, 2), (4, 2))';
  const frames = ['', 'ROWS 1 PRECEDING', 'ROWS BETWEEN 2 FOLLOWING AND 3 FOLLOWING'];
  const folds = [
    `SELECT @(column1) ${rows} GROUP BY column2`,
    `SELECT @(column1) ${rows} WHERE 0`,
    `SELECT @(column1) || @(DISTINCT column2) ${rows}`,
    ...[...frames, 'ROWS 1 PRECEDING EXCLUDE CURRENT ROW'].map(
      (frame) => `SELECT @(column1) OVER (${frame}) ${rows}`,
    ),
  ];
  for (const inverse of [undefined, (total, value) => total - value]) {
    add('aggregate', [{ start: 10, step, inverse }], ...folds);
    const list = { start: () => [], step: (seen, value) => [...seen, value], result: String };
    add('aggregate', [{ ...list, inverse: inverse && ((seen, _) => seen.slice(1)) }], ...folds);
  }
  const throwing = () => {
    throw new RangeError('thrown');
  };
  add('function', [throwing], 'SELECT @()');
  add('aggregate', [{ start: 0, step: (_) => 0, result: throwing }], 'SELECT @()');
  for (const wrong of [undefined, null, 1, 'text', {}]) {
    for (const args of [[wrong], [wrong, step], [{}, wrong]]) add('function', args);
    add('aggregate', [wrong]);
    for (const name of [...switches, 'start', 'step', 'inverse', 'result']) {
      add('function', [{ [name]: wrong }, step]);
      add('aggregate', [{ start: 0, step, [name]: wrong }]);
    }
    for (const method of ['function', 'aggregate'])
      all.push({ method, args: [wrong], queries: [] });
  }
  return all;
}

/** Defines every case, and returns the errors. */
export function define(sqlite) {
  return cases().map(({ args, method }) => {
    try {
      return sqlite[method](...args) ?? 'defined';
    } catch ({ code, message, name }) {
      return `${name} ${code} ${message}`;
    }
  });
}

/** @param run returns the first column of a query */
export function ask(run) {
  return cases().flatMap(({ queries }) =>
    queries.map((sql) => {
      try {
        return `${sql} returns ${JSON.stringify(run(sql))}`;
      } catch ({ message }) {
        return `${sql} throws ${message}`;
      }
    }),
  );
}

if (import.meta.url === pathToFileURL(process.argv[1]).href) {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
  const database = new DatabaseSync(':memory:');
  const definitions = define(database);
  const run = (sql) =>
    database
      .prepare(sql)
      .all()
      .map((row) => Object.values(row)[0]);
  process.stdout.write(JSON.stringify({ definitions, answers: ask(run) }));
}
