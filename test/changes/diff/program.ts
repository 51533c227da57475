import { quotedName } from '../../../src/base/sql-names.ts';

const odd = quotedName('odd "name", (x)');

/** Table definitions, each with the columns `k`, `a` and `b`. */
const definitions = [
  '(k INTEGER PRIMARY KEY, a, b TEXT)',
  '(a REAL, k integer not null, b, CONSTRAINT "primary" PRIMARY KEY (k DESC))',
  '(k INTEGER PRIMARY KEY DESC, a NUMERIC, b)',
  '(k INTEGER PRIMARY KEY AUTOINCREMENT, a DOUBLE PRECISION, b BLOB)',
  '(k, a, b)',
  '(rowid, k INT, a FLOATING POINT, b)',
  '(k TEXT PRIMARY KEY, a, b)',
  '(k, a, b, PRIMARY KEY (a, k))',
  '(k INTEGER PRIMARY KEY, a UNIQUE, b)',
  '(k PRIMARY KEY, a REAL, b) WITHOUT ROWID',
  '(b, a, k TEXT COLLATE NOCASE, PRIMARY KEY (k DESC, a)) WITHOUT ROWID',
  '(a, b, k, PRIMARY KEY (b COLLATE RTRIM, "K", k COLLATE nocase, (k))) WITHOUT ROWID',
  '(k UNIQUE, a, b, PRIMARY KEY (k DESC)) WITHOUT ROWID',
  "(v AS (k || 'v'), k INTEGER PRIMARY KEY, a, s REAL GENERATED ALWAYS AS (length(b)) STORED, b)",
  '(v INT AS (1) VIRTUAL, a, s AS (typeof(a)) STORED, k, b, PRIMARY KEY (k)) WITHOUT ROWID',
  '(k INT PRIMARY KEY, a ANY, b ANY) STRICT',
  `([k] "INTEGER" /* PRIMARY KEY, ( */ PRIMARY KEY, 'a' DECIMAL(10, 2) CHECK (CAST(a AS TEXT) <> ','), \`b\`, ${odd} DEFAULT 'x', "__proto__" -- ${'long '.repeat(900)}\n)`,
  '(k INTEGER PRIMARY KEY REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, a, b)',
  '(k INTEGER PRIMARY KEY, a, b, p DEFAULT 1 REFERENCES parent ON DELETE SET DEFAULT)',
];

const addedColumns = [
  '',
  'REAL DEFAULT 3',
  "TEXT NOT NULL DEFAULT 'it''s'",
  'INT DEFAULT -9223372036854775808',
  "DEFAULT x'00ff'",
  'AS (1 + 1)',
];

/**
 * Generates random transactions for native.py. Many statements fail, because the generator tracks
 * the schema only loosely.
 */
export function randomProgram(random, length) {
  const pick = (list) => list[random.int(0, list.length - 1)];
  const names = ['t', 'u', 'w', 'parent', odd, '"größe 表"'];
  const table = () => pick(names);
  const long = (bytes) => `printf('%.*c', ${bytes}, '${pick(['x', 'y'])}')`;
  const value = () =>
    pick([
      () =>
        pick(['NULL', '0', '1', '1.0', '-2.5', '1e999', "''", "x''", "'a' || char(0) || 'é😀'"]),
      () => `${pick(['', '-'])}${2n ** BigInt(random.int(1, 63)) - 1n}`,
      () => `${random.int(0, 9)}`,
      () => long(random.int(1, 300)),
      () => `${long(pick([990, 4050, 9000]) + random.int(0, 30))} || ${random.int(0, 9)}`,
      () => `CAST(${long(random.int(1, 13_000))} AS BLOB)`,
    ])();
  const key = () =>
    random.int(0, 3) > 0
      ? `${random.int(1, 60)}`
      : pick(["'a'", "'A'", "'a '", "'b'", '2.0', '-9223372036854775808', value()]);
  const some = () => pick([`k = ${key()}`, `k % ${random.int(2, 9)} = 1`, `k > ${key()}`, '1']);
  const series = (count) =>
    `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ${count})`;
  const create = (name) => `CREATE TABLE ${name} ${pick(definitions)}`;
  const fill = (name) =>
    `${series(random.int(1, 120))} REPLACE INTO ${name} (k, a, b) SELECT i * ${random.int(1, 3)}, i, ${value()} FROM s`;
  const rowStatements = [
    () => `INSERT INTO ${table()} (k, a, b) VALUES (${key()}, ${value()}, ${value()})`,
    () => `REPLACE INTO ${table()} (k, a, b) VALUES (${key()}, ${value()}, ${value()})`,
    () => fill(table()),
    () => `UPDATE OR REPLACE ${table()} SET ${pick(['a', 'b'])} = ${value()} WHERE ${some()}`,
    () =>
      `UPDATE OR REPLACE ${table()} SET k = ${pick([key(), 'k + 1', 'upper(k)'])} WHERE ${some()}`,
    // This update changes only the last character and keeps the record's size, so SQLite rewrites
    // just the last overflow page of a long row.
    () =>
      `UPDATE ${table()} SET b = substr(b, 1, length(b) - 1) || ${random.int(0, 9)} WHERE typeof(b) = 'text' AND ${some()}`,
    () => `DELETE FROM ${table()} WHERE ${some()}`,
    () =>
      `REPLACE INTO search (rowid, body) VALUES (${random.int(1, 9)}, 'w${key().length} ' || ${value()})`,
  ];
  const column = () => pick(['c', 'd', 'c', 'd', 'a', odd]);
  const schemaStatements = [
    () => [create(table())],
    () => [`DROP TABLE ${table()}`],
    () => [table()].flatMap((name) => [`DROP TABLE ${name}`, create(name), fill(name)]),
    () => [`ALTER TABLE ${table()} RENAME TO ${table()}`],
    () =>
      [table()].flatMap((name) => [
        `DROP TABLE ${name}`,
        `ALTER TABLE ${table()} RENAME TO ${name}`,
      ]),
    () => [`ALTER TABLE ${table()} ADD COLUMN ${column()} ${pick(addedColumns)}`],
    () => [`ALTER TABLE ${table()} ADD COLUMN ${column()} ${pick(addedColumns)}`],
    () => [`ALTER TABLE ${table()} DROP COLUMN ${column()}`],
    () => [`ALTER TABLE ${table()} RENAME COLUMN ${column()} TO ${column()}`],
    () => [`CREATE INDEX i${random.int(1, 4)} ON ${table()} (b, a)`],
    () => [`DROP INDEX i${random.int(1, 4)}`],
    () => [`CREATE TRIGGER i1 AFTER DELETE ON ${table()} BEGIN SELECT 1; END`],
    () => [
      pick(['CREATE VIEW v AS SELECT 1', 'DROP VIEW v', 'ANALYZE', 'PRAGMA incremental_vacuum(5)']),
    ],
    () => [pick(['CREATE VIRTUAL TABLE search USING fts5(body)', 'DROP TABLE search'])],
    () =>
      [table()].flatMap((name) => [
        create('fresh'),
        `REPLACE INTO fresh (k, a, b) SELECT k, a, b FROM ${name}`,
        `DROP TABLE ${name}`,
        `ALTER TABLE fresh RENAME TO ${name}`,
      ]),
  ];
  const start = () => [
    'CREATE TABLE parent (k INTEGER PRIMARY KEY, a, b)',
    fill('parent'),
    'CREATE VIRTUAL TABLE search USING fts5(body)',
    ...names.flatMap((name) => [create(name), fill(name)]),
  ];
  const statements = () => {
    const kind = random.int(0, 19);
    if (kind < 4) return pick(schemaStatements)();
    return kind === 4 ? ['SAVEPOINT s', fill(table()), 'ROLLBACK TO s'] : [pick(rowStatements)()];
  };
  const step = () => {
    const kind = random.int(0, 59);
    if (kind === 0) return { import: start() };
    if (kind <= 2) return ['VACUUM'];
    return ['BEGIN', ...Array.from({ length: random.int(1, 4) }, statements).flat(), 'COMMIT'];
  };
  const setup = [
    `PRAGMA auto_vacuum=${pick([0, 0, 1, 2])}`,
    `PRAGMA secure_delete=${pick([0, 0, 1])}`,
  ];
  return { setup, steps: [start(), ...Array.from({ length }, step)] };
}
