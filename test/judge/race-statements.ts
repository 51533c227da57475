import type { Random } from '../../src/base/random.ts';
import { pick, plain, query, type Statement, slowed } from './statements.ts';

/** The statements of races. Few rows, of different sizes: transactions meet in rows, in pages, in indexes and in the list of free pages. */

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
  "CREATE TRIGGER audited AFTER UPDATE ON accounts WHEN new.id = 6 BEGIN INSERT INTO journal VALUES ('n is ' || new.n); END",
  'CREATE TRIGGER counted AFTER INSERT ON bookings WHEN new.room = 3 BEGIN UPDATE accounts SET n = n + 1 WHERE id = 5; END',
  'CREATE VIEW rich AS SELECT id FROM accounts WHERE n > 20',
  "INSERT INTO accounts SELECT value, 20, zeroblob(1500) FROM json_each('[1, 2, 3, 4, 5, 6]')",
  "INSERT INTO users SELECT value, value, 0, zeroblob(1500) FROM json_each('[1, 2, 3, 4]')",
].map(plain);

/** Queries that together show everything in the database. */
export const raceContent: readonly Statement[] = [
  'SELECT name, sql FROM sqlite_schema ORDER BY name',
  'SELECT id, n, length(filler) FROM accounts ORDER BY id',
  'SELECT id, name, tag, length(filler) FROM users ORDER BY id',
  'SELECT room, at, who FROM bookings ORDER BY room, at',
  ...['children', 'cards', 'notes', 'tokens', 'journal', 'sqlite_sequence'].map(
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

/** A write that has changed rows has changed the content. @param serial no other statement has it */
export function raceWrite(random: Random, serial: number): Statement {
  const [id, other, room] = [random.int(1, 6), random.int(1, 6), random.int(1, 3)];
  const filler = `zeroblob(${pick(random, [0, 1500, 3000, 9000]) + serial})`;
  const user = `INTO users VALUES (${id}, ${other}, ${room}, ${filler})`;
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
      pick(random, [
        `INSERT INTO journal VALUES (${serial})`,
        "INSERT INTO journal VALUES ('after ' || last_insert_rowid())",
        `INSERT INTO children (parent) VALUES (${id})`,
        `INSERT INTO notes VALUES (NULL, ${id}) RETURNING id`,
      ]),
    ]),
  );
}

/** A change of the schema. Each one changes the content. */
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
