/**
 * Transactions that each preserve an invariant (a *rule*) of their database when they run serially,
 * but violate it when they run concurrently without validation. They are shared by
 * the simulator and the test with real servers.
 */
import type { Random } from '../../../src/base/random.ts';

/** A connection. Server errors are thrown with their `code`. */
export interface Sql {
  exec(sql: string): Promise<unknown>;
  /** Returns the first column of every row. */
  numbers(sql: string): Promise<number[]>;
}

/**
 * Thrown when the database is in a state that no serial order of the transactions could produce.
 */
export class BrokenRule extends Error {
  override readonly name = 'BrokenRule';
}

interface Rule {
  /** Idempotent SQL that creates the schema. */
  readonly schema: string;
  /**
   * Runs the statements between BEGIN and COMMIT.
   * @param id a number that is unique to this transaction
   */
  run(sql: Sql, random: Random, id: number): Promise<void>;
  /** A query that counts the rows that violate the rule. */
  readonly broken: string;
}

/**
 * A filler column of more than half a page. It gives each row its own page, so two transactions can
 * change different rows without a page conflict.
 */
const filler = 'filler DEFAULT (zeroblob(2100))';

const foreignKeyRule = (children: string, clause: string): Rule => ({
  schema: `CREATE TABLE IF NOT EXISTS ${children}_parents (id INTEGER PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS ${children} (id INTEGER PRIMARY KEY, parent REFERENCES ${children}_parents ${clause})`,
  async run(sql, random, id) {
    const statements = [
      `INSERT OR IGNORE INTO ${children}_parents VALUES (1)`,
      `DELETE FROM ${children}_parents WHERE id = 1`,
      `INSERT INTO ${children} VALUES (${id}, 1)`,
      `DELETE FROM ${children} WHERE id > 0`,
    ];
    await sql.exec(statements[random.int(0, statements.length - 1)] ?? '');
  },
  broken: `SELECT count(*) FROM ${children} WHERE parent NOT IN (SELECT id FROM ${children}_parents)`,
});

export const rules: Readonly<Record<string, Rule>> = {
  'one of two doctors is on call (write skew)': {
    schema: `CREATE TABLE IF NOT EXISTS doctors (id INTEGER PRIMARY KEY, on_call, ${filler});
      INSERT OR IGNORE INTO doctors (id, on_call) VALUES (1, 1), (2, 1)`,
    async run(sql, random) {
      const own = random.int(1, 2);
      const [other] = await sql.numbers(`SELECT on_call FROM doctors WHERE id = ${3 - own}`);
      if (other === 1) await sql.exec(`UPDATE doctors SET on_call = 1 - on_call WHERE id = ${own}`);
    },
    broken: 'SELECT sum(on_call) = 0 FROM doctors',
  },
  'a room has at most two bookings (phantoms)': {
    schema: 'CREATE TABLE IF NOT EXISTS bookings (room, id, PRIMARY KEY (room, id)) WITHOUT ROWID',
    async run(sql, random, id) {
      const room = random.int(1, 2);
      const found = await sql.numbers(`SELECT id FROM bookings WHERE room = ${room}`);
      if (found.length > 2) throw new BrokenRule(`room ${room} has the bookings ${found}`);
      if (found.length < 2) await sql.exec(`INSERT INTO bookings VALUES (${room}, ${id})`);
      else await sql.exec(`DELETE FROM bookings WHERE room = ${room}`);
    },
    broken: 'SELECT count(*) FROM (SELECT room FROM bookings GROUP BY room HAVING count(*) > 2)',
  },
  'two users have two names (unique indexes)': {
    schema: `CREATE TABLE IF NOT EXISTS users (id INTEGER PRIMARY KEY, name UNIQUE, ${filler});
      INSERT OR IGNORE INTO users (id, name) VALUES (1, 1), (2, 2), (3, 3)`,
    async run(sql, random) {
      await sql.exec(`UPDATE users SET name = ${random.int(1, 5)} WHERE id = ${random.int(1, 3)}`);
    },
    broken: `SELECT (SELECT count(*) - count(DISTINCT name + 0) FROM users NOT INDEXED)
      + (SELECT count(*) FROM users AS u NOT INDEXED WHERE u.id IS NOT (SELECT id FROM users WHERE name = u.name))`,
  },
  'a child has its parent (foreign keys)': foreignKeyRule('children', ''),
  'a note has its parent (deferred foreign keys)': foreignKeyRule(
    'notes',
    'DEFERRABLE INITIALLY DEFERRED',
  ),
  'the total is that of the accounts (lost updates)': {
    schema: `CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, n CHECK (n >= 0), ${filler});
      INSERT OR IGNORE INTO accounts (id, n) VALUES (1, 10), (2, 10), (3, 10), (4, 10)`,
    async run(sql, random) {
      const [from, to, amount] = [random.int(1, 4), random.int(1, 4), random.int(1, 5)];
      await sql.exec(`UPDATE accounts SET n = n - ${amount} WHERE id = ${from}`);
      if (random.int(0, 1) === 0) {
        await sql.exec(`UPDATE accounts SET n = n + ${amount} WHERE id = ${to}`);
        return;
      }
      const [n = 0] = await sql.numbers(`SELECT n FROM accounts WHERE id = ${to}`);
      await sql.exec(`UPDATE accounts SET n = ${n + amount} WHERE id = ${to}`);
    },
    broken: 'SELECT sum(n) != 40 FROM accounts',
  },
  'an order has the id that its client saw, and all its lines (chosen ids)': {
    schema: `CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, owner);
      CREATE TABLE IF NOT EXISTS lines (id INTEGER PRIMARY KEY AUTOINCREMENT, parent, owner)`,
    async run(sql, random, id) {
      // REPLACE … SELECT bypasses id reservation, so SQLite may choose a rowid that another
      // transaction has reserved. Neither transaction must overwrite the other's row.
      const source = random.int(0, 3) === 0 ? `SELECT ${id}` : `VALUES (${id})`;
      const [order] = await sql.numbers(`REPLACE INTO orders (owner) ${source} RETURNING id`);
      const line = `(NULL, ${order}, ${id})`;
      await sql.exec(`INSERT OR IGNORE INTO lines VALUES ${line}, ${line}`);
    },
    broken: `SELECT abs(2 * (SELECT count(*) FROM orders) - count(*)) + count(*) FILTER (WHERE orders.owner IS NOT lines.owner)
      FROM lines LEFT JOIN orders ON orders.id = parent`,
  },
};

/** Picks a single rule for each simulator seed, so that its transactions collide often. */
export function ruleOfSeed(seed: number): string {
  const names = Object.keys(rules);
  return names[seed % names.length] ?? '';
}

const sqliteConstraint = 19;
const sqliteBusySnapshot = 517;

/**
 * Runs one of a rule's transactions, concurrent or deferred, and checks that the rule still holds.
 * @throws BrokenRule, or any connection error other than a constraint violation or a conflict
 */
export async function tryRule(
  name: string,
  sql: Sql,
  random: Random,
  id: number,
): Promise<'committed' | 'refused' | 'conflict'> {
  const rule = rules[name] as Rule;
  const check = async (): Promise<void> => {
    const [count] = await sql.numbers(rule.broken);
    if (count !== 0) throw new BrokenRule(`not true any more: ${name}`);
  };
  try {
    // Sometimes run and roll back a transaction first, so that SQLite serves the real one's reads
    // from its page cache instead of reading the pages again.
    if (random.int(0, 2) === 0) {
      await sql.exec('BEGIN CONCURRENT');
      await check();
      await sql.exec('ROLLBACK');
    }
    await sql.exec(random.int(0, 2) === 0 ? 'BEGIN' : 'BEGIN CONCURRENT');
    await rule.run(sql, random, id);
    await sql.exec('COMMIT');
  } catch (error) {
    const { code } = error as { code?: number };
    const isRefused = code !== undefined && (code & 0xff) === sqliteConstraint;
    if (!isRefused && code !== sqliteBusySnapshot) throw error;
    await sql.exec('ROLLBACK').catch((failure: Error) => {
      if (!failure.message.includes('no transaction is active')) throw failure;
    });
    return isRefused ? 'refused' : 'conflict';
  }
  await check();
  return 'committed';
}
