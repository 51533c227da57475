import type { Random } from '../../../src/base/random.ts';
import { pick, plain, query, type Statement, slowed } from './statements.ts';
import type { Seen } from './told.ts';

/**
 * The statements for the tests of overlapping concurrent transactions. The tables hold a few rows
 * of varying size, so that transactions collide on rows, pages, indexes and the freelist.
 */

const write = (sql: string): Statement => ({
  sql,
  hasCounts: true,
  hasRows: sql.includes(' RETURNING '),
});

export const raceSchema: readonly Statement[] = [
  'CREATE TABLE accounts (id INTEGER PRIMARY KEY, n CHECK (n >= 0), filler)',
  'CREATE TABLE users (id INTEGER PRIMARY KEY, name UNIQUE, tag, filler)',
  'CREATE INDEX bytag ON users (tag)',
  'CREATE TABLE bookings (room, at, who, PRIMARY KEY (room, at)) WITHOUT ROWID',
  'CREATE TABLE children (id INTEGER PRIMARY KEY, parent REFERENCES users ON DELETE CASCADE)',
  'CREATE TABLE cards (id INTEGER PRIMARY KEY, parent REFERENCES users)',
  'CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES users DEFERRABLE INITIALLY DEFERRED)',
  'CREATE TABLE tokens (id INTEGER PRIMARY KEY, token)',
  'CREATE TABLE journal (what)',
  'CREATE TABLE labels (name TEXT PRIMARY KEY, n)',
  "CREATE TRIGGER audited AFTER UPDATE ON accounts WHEN new.id = 6 BEGIN INSERT INTO journal VALUES ('n is ' || new.n); END",
  'CREATE TRIGGER counted AFTER INSERT ON bookings WHEN new.room = 3 BEGIN UPDATE accounts SET n = n + 1 WHERE id = 5; END',
  'CREATE VIEW rich AS SELECT id FROM accounts WHERE n > 20',
  "INSERT INTO accounts SELECT value, 20, zeroblob(1500) FROM json_each('[1, 2, 3, 4, 5, 6]')",
  "INSERT INTO users SELECT value, value, 0, zeroblob(1500) FROM json_each('[1, 2, 3, 4]')",
].map(plain);

/** Queries that together return the entire content of the database. */
export const raceContent: readonly Statement[] = [
  'SELECT name, sql FROM sqlite_schema ORDER BY name',
  'SELECT id, n, length(filler) FROM accounts ORDER BY id',
  'SELECT id, name, tag, length(filler) FROM users ORDER BY id',
  'SELECT room, at, who FROM bookings ORDER BY room, at',
  ...['children', 'cards', 'notes', 'tokens', 'journal', 'labels', 'sqlite_sequence'].map(
    (table) => `SELECT rowid AS r, * FROM ${table} ORDER BY 1`,
  ),
  'PRAGMA integrity_check',
].map((sql) => query(sql));

export const raceTokens: Statement = query('SELECT * FROM tokens ORDER BY id');

export function raceRead(random: Random): Statement {
  const [id, room] = [random.int(1, 6), random.int(1, 3)];
  return pick(random, [
    query('SELECT n FROM accounts WHERE id = ?', id),
    query('SELECT n FROM accounts WHERE id = ?', id),
    query('SELECT n > 10 FROM accounts WHERE id = ?', id),
    query('SELECT sum(n) FROM accounts'),
    query('SELECT id FROM rich ORDER BY id'),
    query('SELECT id FROM users WHERE name = ?', id),
    query('SELECT id FROM users WHERE tag = ? ORDER BY id', room),
    query('SELECT length(filler) FROM users WHERE id = ?', id),
    query('SELECT at, who FROM bookings WHERE room = ? ORDER BY at', room),
    query('SELECT count(*) FROM children WHERE parent = ?', id),
    query('SELECT * FROM tokens WHERE id = ?', room),
    query('SELECT count(*) FROM journal'),
    query('SELECT last_insert_rowid(), changes()'),
    slowed(query(`SELECT min(x) + (SELECT n FROM accounts WHERE id = ${id}) FROM c`)),
  ]);
}

/**
 * Returns a random write. If it affects any rows, it is guaranteed to leave the database's content
 * different from before.
 * @param serial a number that is unique to this statement
 */
export function raceWrite(random: Random, serial: number): Statement {
  const [id, other, room] = [random.int(1, 6), random.int(1, 6), random.int(1, 3)];
  const filler = `zeroblob(${pick(random, [0, 1500, 3000, 9000]) + serial})`;
  const user = `INTO users VALUES (${id}, ${other}, ${room}, ${filler})`;
  if (random.int(0, 25) === 0) return raceInsert(random, serial);
  if (random.int(0, 24) === 0) {
    return slowed(write(`UPDATE accounts SET n = n + (SELECT min(x) FROM c) WHERE id = ${id}`));
  }
  return write(
    pick(random, [
      `UPDATE accounts SET n = n + ${other} WHERE id = ${id}`,
      `UPDATE accounts SET n = n + ${other} WHERE id = ${id}`,
      `UPDATE accounts SET n = n - ${4 * other} WHERE id = ${id}`,
      `UPDATE accounts SET n = n + 1 WHERE id = ${id} RETURNING n`,
      `UPDATE accounts SET n = n + 1 + (SELECT n % 7 FROM accounts WHERE id = ${other}) WHERE id = ${id}`,
      `UPDATE accounts SET n = n + 1 WHERE n < ${10 * room}`,
      `UPDATE OR FAIL accounts SET n = n - 15 WHERE id BETWEEN ${id} AND ${id + 1}`,
      `UPDATE accounts SET n = n + 1 + changes() WHERE id = ${id}`,
      `UPDATE accounts SET filler = ${filler} WHERE id = ${id}`,
      `INSERT ${user}`,
      `INSERT OR IGNORE ${user}`,
      `INSERT OR ROLLBACK ${user}`,
      `REPLACE ${user}`,
      `INSERT ${user} ON CONFLICT (name) DO UPDATE SET filler = excluded.filler`,
      `UPDATE users SET name = ${other}, filler = ${filler} WHERE id = ${id}`,
      `DELETE FROM users WHERE id = ${id}`,
      `INSERT INTO bookings VALUES (${room}, ${id}, ${serial})`,
      `INSERT INTO bookings SELECT ${room}, ${10 + serial}, 0 WHERE (SELECT count(*) FROM bookings WHERE room = ${room}) < 2`,
      `DELETE FROM bookings WHERE room = ${room}`,
      `INSERT INTO children VALUES (${100 + serial}, ${id})`,
      `INSERT INTO cards VALUES (${100 + serial}, ${id})`,
      `INSERT INTO notes VALUES (${100 + serial}, ${id})`,
      pick(random, ['DELETE FROM cards', 'DELETE FROM notes']),
      `REPLACE INTO tokens VALUES (${room}, hex(randomblob(8)))`,
      `REPLACE INTO tokens VALUES (${room}, strftime('%H:%M:%f', 'now')) RETURNING token`,
    ]),
  );
}

/** Returns a random INSERT that leaves the choice of rowids to the server. */
export function raceInsert(random: Random, serial: number): Statement {
  const [id, other] = [random.int(1, 6), random.int(1, 4)];
  const insert = (
    verb: string,
    table: string,
    columns: string,
    rows: readonly unknown[],
    end = '',
  ): Statement => {
    const isListed = random.int(0, 1) === 0;
    const sql = (idOf?: (fromEnd: number) => string): string => {
      const values = rows.map(
        (row, at) => `(${idOf ? `${idOf(rows.length - 1 - at)}, ` : ''}${row})`,
      );
      return `${verb} INTO ${table} (${idOf ? 'rowid, ' : ''}${columns}) VALUES ${values}${end}`;
    };
    return { ...write(sql(isListed ? () => 'NULL' : undefined)), ids: { table, sql } };
  };
  if (random.int(0, 9) === 0) {
    // SQLite chooses these ids, and may take those that others have reserved.
    const table = pick(random, ['children', 'notes']);
    return write(`INSERT INTO ${table} (parent) SELECT ${other}`);
  }
  return pick(random, [
    insert('INSERT', 'journal', 'what', [serial]),
    insert('INSERT', 'journal', 'what', ["'after ' || last_insert_rowid()"]),
    insert('INSERT', 'children', 'parent', [id]),
    insert('REPLACE', 'children', 'parent', [other, other, other]),
    insert('INSERT', 'notes', 'parent', [id], ' RETURNING id'),
    insert('INSERT OR IGNORE', 'notes', 'parent', [other, other]),
    insert('REPLACE', 'labels', 'name, n', [`'${id}', ${serial}`]),
    insert('INSERT', 'labels', 'name, n', [`'${id}', ${serial}`], ' ON CONFLICT DO NOTHING'),
  ]);
}

/**
 * Makes native SQLite insert the rows under the ids that the client saw, and fail with an integer
 * overflow if one of them is in use.
 */
export function withSeenIds(statement: Statement, { changes, lastId, rows }: Seen): Statement {
  const { ids } = statement;
  const last = rows === undefined ? lastId : rows[0]?.[0];
  if (ids === undefined || changes === 0 || typeof last !== 'number') return statement;
  const unused = (id: number): string =>
    `coalesce((SELECT abs(-9223372036854775807 - (rowid = ${id})) FROM ${ids.table} WHERE rowid = ${id}), ${id})`;
  return { ...statement, nativeSql: ids.sql((fromEnd) => unused(last - fromEnd)) };
}

/** Returns a random schema change, which always changes the content. */
export function raceSchemaChange(random: Random, serial: number): Statement {
  return plain(
    pick(random, [
      `CREATE INDEX index${serial} ON accounts (n)`,
      `CREATE UNIQUE INDEX index${serial} ON cards (parent)`,
      `ALTER TABLE journal ADD COLUMN c${serial} AS (1)`,
      `CREATE TRIGGER trigger${serial} AFTER DELETE ON bookings BEGIN UPDATE accounts SET n = n + 1 WHERE id = 1; END`,
    ]),
  );
}
