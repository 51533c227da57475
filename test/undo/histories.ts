import { seededRandom } from '../../src/base/random.ts';

/** A generated history. Each step is one transaction, and may fail. */
export interface History {
  readonly seed: number;
  readonly earlier: readonly string[];
  /** The steps to undo. */
  readonly mistake: readonly string[];
  readonly later: readonly string[];
}

const reals = [
  ...['0.0', '-0.0', '1.0', '19.99', '(0.1+0.2)', '(1/3.0)', '9e999', '-9e999'],
  ...['(1.0*(1<<62)*(1<<62)*3)', `(3.0${'/(1<<62)'.repeat(17)}/(1<<20))`],
];
const others = [
  ...['NULL', '0', '1', '9223372036854775807', '-9223372036854775808', "'1'", "'1.0'", "''", "x''"],
  ...[
    "'a'",
    "'A'",
    "'a '",
    "x'61'",
    "'it''s'",
    "CAST(x'610062' AS TEXT)",
    "CAST(x'ff1b0d0a' AS TEXT)",
  ],
];
const actions = ['CASCADE', 'CASCADE', 'SET NULL', 'NO ACTION', 'RESTRICT'];
const words = ['red', 'green', 'blue', 'fox', 'owl', 'elk'];

/**
 * Generates the history with this seed. Its statements name all ids, except those of `audit` and
 * the hidden rowids of `users` and `tags`, to which nothing refers.
 */
export function historyOf(seed: number): History {
  const { int } = seededRandom(seed);
  const pick = (items) => items[int(0, items.length - 1)];
  const id = () => int(1, 12);
  const text = () => `'${pick(words)} ${pick(words)}'`;
  const long = (length) => `(printf('%.*c', ${length}, 'x') || '${int(0, 9)}')`;
  const valueAmong = (floats) => {
    const kind = int(0, 3999);
    if (kind === 0) return `CAST(${long(1_200_000)} || x'00ff' AS ${pick(['BLOB', 'TEXT'])})`;
    if (kind < 200) return long(pick([5000, 9000, 40_000]));
    return pick(kind < 1500 ? floats : others);
  };
  const value = () => valueAmong(reals);
  // Versions of SQLite differ in how an affinity converts -0.0, and long fractions to text.
  const typed = () => valueAmong(['0.0', '1.0', '1.5']);
  const reference = () =>
    int(0, 4) === 0 ? 'NULL' : `(SELECT max(id) FROM parent WHERE id <= ${id()})`;
  const tables = {
    parent: { key: ['id'], columns: { code: () => int(1, 60), a: typed, b: value } },
    child: { key: ['id'], columns: { parent: reference, a: typed, b: () => int(0, 99) } },
    tree: {
      key: ['id'],
      columns: { up: () => `(SELECT max(id) FROM tree WHERE id < ${id()})`, a: value },
    },
    pairs: { key: ['k', 'n'], columns: { parent: reference, a: typed } },
    named: { key: ['rowid'], columns: { name: () => `'n${int(1, 60)}'`, a: value } },
    users: { key: ['id'], columns: { code: () => int(1, 60), a: value } },
    tags: {
      key: ['k', 'n'],
      columns: { owner: () => `(SELECT max(id) FROM users WHERE id <= ${id()})`, a: value },
    },
    loose: { key: ['rowid'], columns: { a: value, b: typed } },
    docs: { key: ['id'], columns: { body: text, a: value } },
    notes: { key: ['rowid'], columns: { body: text, a: () => pick(['1', '1.5', 'NULL', "'x'"]) } },
  };
  const type = () => pick(['', '', 'TEXT COLLATE NOCASE', 'TEXT COLLATE RTRIM', 'NUMERIC', 'REAL']);
  const refers = (table) =>
    `REFERENCES ${table} ON DELETE ${pick(actions)} ON UPDATE ${pick(actions)}`;
  const schema = `
    CREATE TABLE marks (id INTEGER PRIMARY KEY);
    CREATE TABLE audit (id INTEGER PRIMARY KEY AUTOINCREMENT, what);
    CREATE TABLE parent (id INTEGER PRIMARY KEY ${pick(['', 'AUTOINCREMENT'])},
      code INT UNIQUE ${pick(['', 'ON CONFLICT REPLACE'])}, a ${type()}, b);
    CREATE TABLE child (id INTEGER PRIMARY KEY, parent INT ${refers('parent')}, twice AS (2 * b) STORED,
      a ${type()}, kind AS (typeof(a)), b INT NOT NULL CHECK (b >= 0));
    CREATE INDEX by_parent ON child (parent, kind);
    CREATE UNIQUE INDEX by_twice ON child (twice + 1) WHERE b > 50;
    CREATE TABLE tree (id INTEGER PRIMARY KEY, up ${refers('tree')}, a);
    CREATE TABLE pairs (a ${type()}, n INT, parent, k TEXT,
      PRIMARY KEY (k ${pick(['', 'COLLATE NOCASE'])}, n ${pick(['', 'DESC'])}),
      FOREIGN KEY (parent) ${refers('parent (id)')}) WITHOUT ROWID;
    CREATE TABLE named (name TEXT PRIMARY KEY, a ANY) STRICT;
    CREATE VIEW numbered AS SELECT rowid, name FROM named;
    CREATE TABLE users (id TEXT NOT NULL PRIMARY KEY, code INT UNIQUE, ${pick(['a)', 'a ANY) STRICT'])};
    CREATE TABLE tags (n INT, k TEXT ${pick(['', 'COLLATE NOCASE'])}, owner TEXT ${refers('users')}, a,
      PRIMARY KEY (k ${pick(['', 'COLLATE NOCASE', 'COLLATE BINARY'])}, n));
    CREATE TABLE loose (a);
    INSERT INTO loose VALUES (1), (2), (2);
    ALTER TABLE loose ADD COLUMN b ${type()} DEFAULT 7;
    CREATE TABLE docs (id INTEGER PRIMARY KEY, body TEXT, a);
    CREATE VIRTUAL TABLE search USING fts5 (body, content = docs, content_rowid = id);
    CREATE VIRTUAL TABLE notes USING fts5 (body, a UNINDEXED);
    CREATE TRIGGER child_deleted AFTER DELETE ON child BEGIN INSERT INTO audit (what) VALUES ('deleted ' || old.id); END;
    CREATE TRIGGER child_inserted AFTER INSERT ON child BEGIN INSERT INTO audit (what) VALUES ('inserted ' || new.id); END;
    CREATE TRIGGER docs_inserted AFTER INSERT ON docs BEGIN INSERT INTO search (rowid, body) VALUES (new.id, new.body); END;
    CREATE TRIGGER docs_deleted AFTER DELETE ON docs BEGIN
      INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body); END;
    CREATE TRIGGER docs_updated AFTER UPDATE ON docs BEGIN
      INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body);
      INSERT INTO search (rowid, body) VALUES (new.id, new.body); END`;
  const insert = (name, verb = name === 'notes' ? 'REPLACE' : 'INSERT OR IGNORE') => {
    const { columns, key } = tables[name];
    const keys = key.map((column) => (column === 'k' ? pick(["'a'", "'A'", "'b'"]) : id()));
    const values = [...keys, ...Object.values(columns).map((make) => make())];
    return `${verb} INTO ${name} (${[...key, ...Object.keys(columns)]}) VALUES (${values})`;
  };
  const statement = (name) => {
    const { columns, key } = tables[name];
    const last = key.at(-1);
    const where = pick([
      `${last} = ${id()}`,
      `${last} % 3 = ${int(0, 2)}`,
      `${last} > ${id() - 3}`,
    ]);
    const column = pick(Object.keys(columns));
    const kind = int(0, 11);
    if (kind < 3) return `DELETE FROM ${name} WHERE ${where}`;
    if (kind < 7) return `UPDATE ${name} SET ${column} = ${columns[column]()} WHERE ${where}`;
    if (kind < 10) return insert(name);
    if (kind === 10 || name === 'docs')
      return `UPDATE ${name} SET ${last} = ${last} + 12 WHERE ${last} = ${id()}`;
    if (name !== 'parent') return insert(name, 'REPLACE');
    return 'UPDATE parent SET code = -code; UPDATE parent SET code = 61 + code';
  };
  // Most steps use the same few tables, so that they often depend on each other.
  const names = Object.keys(tables);
  const hot = [pick(names), pick(['parent', 'child', 'users', pick(names)])];
  const steps = (count, among) =>
    Array.from({ length: count }, () => {
      const statements = Array.from({ length: int(1, 3) }, () => statement(pick(among)));
      return `BEGIN; ${statements.join('; ')}; COMMIT`;
    });
  const rows = names.flatMap((name) => Array.from({ length: 8 }, () => insert(name)));
  const drop = pick([
    `BEGIN; DROP TABLE ${hot[0]}; COMMIT`,
    `BEGIN; DROP TABLE ${pick(names)}; COMMIT`,
    'BEGIN; DROP INDEX by_parent; DROP TRIGGER child_deleted; DELETE FROM child; COMMIT',
  ]);
  const vacuum = () => (int(0, 11) === 0 ? ['VACUUM'] : []);
  // A later insert with a new key takes the hidden rowid of a deleted row.
  const refills = int(0, 3) === 0;
  const deletes = `DELETE FROM ${pick(['users', 'tags'])} WHERE ${pick(['1', 'a NOT NULL', "typeof(a) <> 'text'"])}`;
  const refill = `BEGIN; INSERT INTO users VALUES ('new', NULL, 1), ('newer', NULL, 2);
    INSERT INTO tags VALUES (1, 'new', 'new', 1); COMMIT`;
  const ordinary = () => (int(0, 7) === 0 ? [drop] : steps(pick([1, 1, 1, 2]), hot));
  return {
    seed,
    earlier: [`BEGIN; ${schema}; ${rows.join('; ')}; COMMIT`, ...steps(1, names), ...vacuum()],
    mistake: refills ? [...steps(int(0, 1), ['users', 'tags']), deletes] : ordinary(),
    later: [
      ...(refills ? [refill] : []),
      ...steps(int(1, 2), names),
      ...vacuum(),
      ...steps(int(0, 2), hot),
    ],
  };
}
