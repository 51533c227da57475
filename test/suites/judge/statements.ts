import type { Random } from '../../../src/base/random.ts';

/**
 * The statements of the random programs that are compared with native SQLite. They behave the same
 * in every SQLite version since 3.40.
 */

export type Value = null | number | string;

export interface Statement {
  readonly sql: string;
  readonly args?: readonly Value[];
  /** Whether the statement returns rows. */
  readonly hasRows?: boolean;
  /** Whether the statement is an INSERT, UPDATE or DELETE, whose response includes counts. */
  readonly hasCounts?: boolean;
  /** Whether the statement depends on `last_insert_rowid()`, `changes()` or `total_changes()`. */
  readonly usesCounters?: boolean;
  /** Whether the statement changes the state of its connection. */
  readonly changesSession?: boolean;
  /** Equivalent SQL for native SQLite to run instead. */
  readonly nativeSql?: string;
  /** For an INSERT that leaves its ids to the server: the same statement with explicit ids. */
  readonly ids?: { readonly table: string; sql(idOf: (fromEnd: number) => string): string };
  /**
   * For a statement that uses libSQL's SQL extensions and must be rejected before it runs, a
   * substring of the expected error.
   */
  readonly refusal?: string;
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.int(0, choices.length - 1)] as T;
}

export const plain = (sql: string): Statement => ({ sql });
export const query = (sql: string, ...args: Value[]): Statement => ({ sql, args, hasRows: true });
const change = (sql: string, ...args: Value[]): Statement => ({
  sql,
  args,
  hasCounts: true,
  hasRows: sql.includes(' RETURNING '),
});
const ofSession = (statement: Statement): Statement => ({ ...statement, changesSession: true });
const ofCounters = (statement: Statement): Statement => ({ ...statement, usesCounters: true });

const numbers = (count: number): string =>
  `WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c WHERE x < ${count})`;

/**
 * Prefixes a statement with a series `c` for it to read, which is so long that the statement
 * exceeds the main thread's time limit and moves to an SQL thread. The statement's result must not
 * depend on the length of `c`, because native SQLite is given a shorter series.
 */
export function slowed(statement: Statement): Statement {
  const { sql } = statement;
  return { ...statement, sql: `${numbers(16_000)} ${sql}`, nativeSql: `${numbers(2)} ${sql}` };
}

const parentColumns = 'id INTEGER PRIMARY KEY, name TEXT UNIQUE, n CHECK (n < 100), updated_at';

const tables = [
  `CREATE TABLE parents (${parentColumns})`,
  'CREATE TABLE children (id INTEGER PRIMARY KEY, parent REFERENCES parents ON DELETE CASCADE, n)',
  'CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parents ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED)',
  'CREATE TABLE tokens (id INTEGER PRIMARY KEY, token DEFAULT (hex(randomblob(8))), at)',
  'CREATE TABLE journal (id INTEGER PRIMARY KEY, what)',
  'CREATE TABLE spans (id INTEGER PRIMARY KEY, depth, end)',
  "CREATE TRIGGER orphaned AFTER DELETE ON children BEGIN INSERT INTO journal (what) VALUES ('lost child ' || old.id); END",
  'CREATE TRIGGER deeper AFTER INSERT ON spans WHEN new.depth < 3 BEGIN INSERT INTO spans (depth) VALUES (new.depth + 1); END',
  'CREATE TABLE claims (id INTEGER PRIMARY KEY, a UNIQUE ON CONFLICT ROLLBACK, b UNIQUE ON CONFLICT REPLACE, c NOT NULL ON CONFLICT FAIL)',
  `CREATE TRIGGER raising BEFORE INSERT ON claims BEGIN SELECT CASE new.c
    WHEN 'rollback' THEN RAISE(ROLLBACK, 'raised') WHEN 'abort' THEN RAISE(ABORT, 'raised')
    WHEN 'fail' THEN RAISE(FAIL, 'raised') WHEN 'ignore' THEN RAISE(IGNORE) END; END`.replaceAll(
    /\s+/g,
    ' ',
  ),
  "INSERT INTO parents VALUES (1, 'p1', 1, 0), (2, 'p2', 2, 0), (3, 'P3', 3, 0), (4, 'p4', 4, 0)",
  'INSERT INTO children (parent, n) VALUES (1, 1), (1, 2), (2, 3), (3, 4), (4, 5)',
];

const virtualTables = [
  'CREATE VIRTUAL TABLE documents USING fts5(body)',
  'CREATE VIRTUAL TABLE words USING fts5vocab(documents, row)',
  'CREATE VIRTUAL TABLE boxes USING rtree_i32(id, low, high)',
  "INSERT INTO documents VALUES ('red tea'), ('green tea')",
];

/** Tables for testing ALTER COLUMN. `rebuild` in native.py requires one column per line. */
const alteredTables = [
  'CREATE TABLE codes (\ncode TEXT,\nlabel TEXT,\nPRIMARY KEY (code)) WITHOUT ROWID',
  'CREATE INDEX bylabel ON codes (label)',
  'CREATE TABLE prices (\ncode TEXT REFERENCES codes ON DELETE CASCADE ON UPDATE CASCADE,\namount TEXT,\nunit\n)',
  'CREATE UNIQUE INDEX byamount ON prices (amount)',
  "INSERT INTO codes VALUES ('10', 'b'), ('9', 'A'), ('100', '5')",
  "INSERT INTO prices (rowid, code, amount) VALUES (3, '9', '20'), (7, '10', '3')",
];

const conflictModes = ['ROLLBACK', 'ABORT', 'FAIL', 'IGNORE', 'REPLACE'];

const switches = [
  'foreign_keys',
  'recursive_triggers',
  'ignore_check_constraints',
  'reverse_unordered_selects',
  'legacy_alter_table',
  'automatic_index',
  'query_only',
];

/** Queries that return a session's settings. */
export const settingProbes = switches.map((name) => query(`PRAGMA ${name}`));

/** Generates random statements for one database. */
export class Statements {
  readonly #random: Random;
  /**
   * Whether the program uses virtual tables. Only such programs also use ALTER COLUMN. Both
   * features make `changes()` and `last_insert_rowid()` unpredictable, so combining them leaves
   * those functions checkable in all other programs.
   */
  readonly hasVirtualTables: boolean;
  #serial = 0;

  constructor(random: Random) {
    this.#random = random;
    this.hasVirtualTables = random.int(0, 2) === 0;
  }

  /** The statements that create the schema. */
  get schema(): Statement[] {
    return [...tables, ...(this.hasVirtualTables ? [...virtualTables, ...alteredTables] : [])].map(
      plain,
    );
  }

  /** Queries that together return the entire content of the database. */
  get content(): Statement[] {
    const names = [
      'parents',
      'children',
      'notes',
      'tokens',
      'journal',
      'spans',
      'claims',
      'sqlite_sequence',
    ];
    return [
      "SELECT type, name, sql FROM sqlite_schema WHERE name NOT GLOB 'documents_*' AND name NOT IN ('codes', 'prices') ORDER BY name",
      ...[...names, ...(this.hasVirtualTables ? ['documents', 'boxes'] : [])].map(
        (name) => `SELECT rowid AS r, * FROM ${name} ORDER BY 1`,
      ),
      'PRAGMA user_version',
    ]
      .map((sql) => query(sql))
      .concat(this.hasVirtualTables ? this.#checksOfAlteredTables() : []);
  }

  /** Returns any kind of statement except one that begins or ends a transaction. */
  any(): Statement {
    const roll = this.#random.int(0, 99);
    if (roll < 8) return this.conflicting();
    if (roll < 38) return this.write();
    if (roll < 66) return this.read();
    if (roll < 76) return this.setting();
    if (roll < 84) return this.#temporary();
    if (roll < 89) return this.#schemaChange();
    return roll < 95 ? this.#failing() : this.long();
  }

  /**
   * Returns an INSERT of a uniquely numbered row, so that executing it twice would leave a
   * detectable duplicate.
   */
  entry(): Statement {
    return change(`INSERT INTO journal (what) VALUES ('entry ${this.#serial++}')`);
  }

  /** Returns a write whose response exceeds the test servers' message size limit. */
  largeAnswer(): Statement {
    const rows = `${numbers(40)} INSERT INTO journal (what) SELECT x FROM c`;
    return change(`${rows} RETURNING printf('%.*c', 10000, 'x') AS filler`);
  }

  write(): Statement {
    const [id, n] = [this.#random.int(1, 7), this.#random.int(0, 110)];
    const now = "strftime('%Y-%m-%d %H:%M:%f', 'now')";
    return this.#oneOf(
      [
        this.entry(),
        this.entry(),
        change('INSERT INTO journal (what) VALUES (?)', `it's; ${n}`),
        change(`/* first; */ INSERT INTO journal (what) VALUES ('a;b -- ${n}')`),
        change('INSERT INTO parents (name, n) VALUES (?, ?)', `p${id}`, n),
        change(
          `INSERT INTO parents (name, n) VALUES ('p${id}', 1) ON CONFLICT (name) DO UPDATE SET n = n + 1`,
        ),
        change(`REPLACE INTO parents (id, name, n) VALUES (${id}, 'p${id}', ${n})`),
        change(`UPDATE parents SET n = n + ${n} WHERE id = ${id}`),
        change('UPDATE parents SET updated_at = ? WHERE id = ? RETURNING id, n', n, id),
        change(`DELETE FROM parents WHERE id = ${id}`),
        change(`INSERT INTO children (parent, n) VALUES (${id}, ${n})`),
        change('INSERT INTO children (parent, n) VALUES (?, ?) RETURNING id', id, n),
        change(`UPDATE children SET n = n + 1 WHERE parent <= ${id}`),
        change(`INSERT INTO notes (parent) VALUES (${id})`),
        change('INSERT INTO spans (depth) VALUES (1)'),
        change('INSERT INTO tokens (at) VALUES (1), (2)'),
        change(`INSERT INTO tokens (token, at) VALUES ('' || random(), ${now})`),
        change(`INSERT INTO tokens (at) VALUES (${now}) RETURNING token, at`),
        change(`UPDATE tokens SET token = hex(randomblob(8)) WHERE id = ${id}`),
        change('INSERT INTO journal (what) SELECT token FROM tokens ORDER BY id DESC LIMIT 1'),
        ofCounters(change("INSERT INTO journal (what) VALUES ('after ' || last_insert_rowid())")),
        ofCounters(change("INSERT INTO journal (what) VALUES ('changed ' || changes())")),
      ],
      [
        change(`INSERT INTO documents VALUES ('tea number${id}')`),
        change(`DELETE FROM documents WHERE rowid = ${id}`),
        change(`INSERT INTO boxes VALUES (${id}, ${n}, ${n + id})`),
      ],
    );
  }

  /**
   * Returns a write that is likely to violate a constraint, with a random conflict resolution mode.
   */
  conflicting(): Statement {
    const [id, n] = [this.#random.int(1, 5), this.#random.int(1, 3)];
    const or = `OR ${pick(this.#random, conflictModes)}`;
    const raised = pick(this.#random, ["'rollback'", "'abort'", "'fail'", "'ignore'", 'NULL']);
    const unique = this.#serial++;
    return this.#oneOf(
      [
        change(`INSERT ${or} INTO parents (name, n) VALUES ('new${unique}', 1), ('p${id}', 2)`),
        change(
          `INSERT ${or} INTO parents (id, name, n) VALUES (${id}, 'new${unique}', 1) RETURNING id`,
        ),
        change(`UPDATE ${or} parents SET n = n + 97 WHERE id = ${id}`),
        change(`UPDATE ${or} parents SET name = 'p${n}' WHERE id = ${id}`),
        change(`INSERT INTO parents (name, n) VALUES ('p${id}', 1) ON CONFLICT DO NOTHING`),
        change(`INSERT INTO claims (a, b, c) VALUES (${id}, ${n}, 1)`),
        change(`INSERT INTO claims (c) VALUES (${unique}), (${raised}), (${unique})`),
      ],
      [change(`INSERT ${or} INTO boxes VALUES (${100 + unique}, 1, 2), (${id}, ${n}, 9)`)],
    );
  }

  /** Returns statements that write to an R*Tree and then make SQLite roll back the transaction. */
  rolledBackBoxes(): Statement[] {
    return [
      plain('BEGIN'),
      change(`INSERT INTO boxes VALUES (${100 + this.#serial++}, 1, 2)`),
      change(
        "INSERT OR ROLLBACK INTO parents (name, n) VALUES ('large', 100), (NULL, 1), ('same', 1), ('same', 1)",
      ),
    ];
  }

  /**
   * Returns statements that alter a column and then check the database. They must run outside a
   * transaction.
   */
  alteration(): Statement[] {
    const [table, column] = pick(this.#random, [
      ['codes', 'code'],
      ['codes', 'label'],
      ['prices', 'amount'],
      ['prices', 'unit'],
    ] as const);
    const definition = pick(this.#random, [
      'INTEGER',
      'TEXT',
      'TEXT COLLATE NOCASE',
      'NUMERIC NOT NULL',
    ]);
    const value = pick(this.#random, ["'7'", "'07'", "'k'", "'K'", "'3.0'"]);
    return [
      change(
        `INSERT OR IGNORE INTO codes VALUES (${value}, ${pick(this.#random, [value, 'NULL'])})`,
      ),
      change(`INSERT OR IGNORE INTO prices (amount) VALUES (${value})`),
      {
        sql: `ALTER TABLE ${table} ALTER COLUMN ${column} TO ${column} ${definition}`,
        nativeSql: `REBUILD ${table} ${column} ${definition}`,
      },
      ...this.#checksOfAlteredTables(),
    ];
  }

  #checksOfAlteredTables(): Statement[] {
    return [
      'SELECT code, typeof(code) AS a, label, typeof(label) AS b FROM codes ORDER BY code',
      'SELECT rowid AS r, code, amount, typeof(amount) AS a FROM prices ORDER BY 1',
      ...['codes', 'prices'].flatMap((table) => [
        `SELECT name, type FROM pragma_table_info('${table}') ORDER BY cid`,
        `PRAGMA integrity_check(${table})`,
      ]),
      'PRAGMA foreign_key_check(prices)',
    ].map((sql) => query(sql));
  }

  /** Returns a query that does not need the write lock. */
  read(): Statement {
    const id = this.#random.int(1, 7);
    return this.#oneOf(
      [
        query('SELECT * FROM parents ORDER BY id'),
        query('SELECT id, n FROM children WHERE parent = ? ORDER BY id', id),
        query('SELECT id FROM children'),
        query('SELECT * FROM tokens ORDER BY id'),
        query('SELECT * FROM tokens ORDER BY id'),
        query('SELECT * FROM journal ORDER BY id DESC LIMIT 3'),
        query("SELECT count(*) AS n FROM parents WHERE name LIKE 'p%'"),
        query('WITH p AS (SELECT updated_at FROM parents) SELECT count(*) AS n FROM p'),
        query("SELECT name FROM pragma_table_info('children') ORDER BY cid"),
        query(`SELECT value FROM json_each('[${id}, "a;"]') ORDER BY key`),
        query('SELECT foreign_keys FROM pragma_foreign_keys'),
        ofSession(query('SELECT name FROM sqlite_temp_schema ORDER BY name')),
        ofCounters(query('SELECT last_insert_rowid() AS id, changes() AS changed')),
        ofCounters(query('SELECT total_changes() AS changed')),
        pick(this.#random, settingProbes),
        query('PRAGMA foreign_keys'),
        query('PRAGMA user_version'),
      ],
      [
        query("SELECT rowid AS id FROM documents WHERE documents MATCH 'tea' ORDER BY 1"),
        query('SELECT term, doc FROM words ORDER BY term'),
        {
          ...query('PRAGMA quick_check(documents)'),
          nativeSql: "SELECT 'ok' FROM documents_config",
        },
        query(`SELECT id FROM boxes WHERE high > ${10 * id} ORDER BY id`),
      ],
    );
  }

  /** Returns a statement that is slow enough to move to an SQL thread. */
  long(): Statement {
    return this.#oneOf([
      this.longRead(),
      this.longRead(),
      slowed(change('INSERT INTO journal (what) SELECT min(x) FROM c')),
      slowed(change('INSERT INTO tokens (at) SELECT x FROM c WHERE x < 3')),
    ]);
  }

  longRead(): Statement {
    return slowed(query('SELECT min(x) + (SELECT count(*) FROM journal) AS n FROM c'));
  }

  setting(): Statement {
    const value = pick(this.#random, ['ON', 'OFF']);
    return ofSession(
      plain(
        pick(this.#random, [
          'PRAGMA foreign_keys = OFF',
          `pragma main.foreign_keys(${value})`,
          `PRAGMA case_sensitive_like = ${value}`,
          `PRAGMA ${pick(this.#random, switches)} = ${value}`,
          `PRAGMA ${pick(this.#random, switches)} = ${value}`,
        ]),
      ),
    );
  }

  /**
   * Returns the statements that rebuild a table as SQLite's manual describes. They first disable
   * foreign keys, because the DROP TABLE would otherwise delete all child rows.
   */
  rebuild(): Statement[] {
    return [
      ofSession(plain('PRAGMA foreign_keys = OFF')),
      plain('BEGIN'),
      plain(`CREATE TABLE rebuilt (${parentColumns})`),
      slowed(change('INSERT INTO rebuilt SELECT * FROM parents WHERE (SELECT count(*) FROM c)')),
      plain('DROP TABLE parents'),
      plain('ALTER TABLE rebuilt RENAME TO parents'),
      plain('COMMIT'),
      ofSession(plain('PRAGMA foreign_keys = ON')),
    ];
  }

  #temporary(): Statement {
    return ofSession(
      this.#oneOf([
        plain('CREATE TEMP TABLE IF NOT EXISTS scratch (v)'),
        plain('CREATE TABLE temp.scratch AS SELECT id AS v FROM parents ORDER BY id'),
        change(`INSERT INTO scratch VALUES (${this.#serial++})`),
        query('SELECT v FROM scratch ORDER BY v'),
        plain(
          "CREATE TEMP TRIGGER IF NOT EXISTS noted AFTER INSERT ON main.children BEGIN INSERT INTO journal (what) VALUES ('new child'); END",
        ),
      ]),
    );
  }

  #schemaChange(): Statement {
    return plain(
      pick(this.#random, [
        `PRAGMA user_version = ${this.#serial++}`,
        `ALTER TABLE tokens ADD COLUMN c${this.#random.int(1, 2)} DEFAULT 7`,
        'CREATE INDEX IF NOT EXISTS byparent ON notes (parent)',
        'DROP INDEX byparent',
        'CREATE TRIGGER ended AFTER INSERT ON notes BEGIN UPDATE spans SET end=1; UPDATE spans SET depth = CASE WHEN depth > 2 THEN 0 ELSE depth END; END',
        'DROP TRIGGER IF EXISTS ended',
      ]),
    );
  }

  #failing(): Statement {
    const twice = "INTO parents (name, n) VALUES ('twice', 1), ('twice', 2)";
    return this.#oneOf([
      change('INSERT INTO misspelt VALUES (1)'),
      change(`INSERT ${twice}`),
      change(`INSERT OR FAIL ${twice}`),
      change(`INSERT OR ROLLBACK ${twice}`),
      change('DELETE FROM children', 1),
      change('UPDATE children SET n = ? WHERE id > ?', 1, 0, 0),
      change('INSERT INTO journal (what) VALUES (?)'),
      change(
        'UPDATE children SET n = CASE WHEN id < 3 THEN 50 ELSE abs(-9223372036854775807 - 1) END',
      ),
      query('SELECT missing FROM parents'),
    ]);
  }

  #oneOf(always: readonly Statement[], onVirtualTables: readonly Statement[] = []): Statement {
    const isVirtual = this.hasVirtualTables && onVirtualTables.length > 0;
    return pick(this.#random, isVirtual && this.#random.int(0, 3) === 0 ? onVirtualTables : always);
  }
}
