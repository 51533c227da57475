import type { Random } from '../../src/base/random.ts';

/** Creates the tables that `randomStatement` uses. */
export const batchTables: readonly string[] = [
  'CREATE TABLE items (id INTEGER PRIMARY KEY, n INTEGER UNIQUE, note TEXT)',
  'CREATE TABLE log (n)',
  'CREATE TRIGGER logs AFTER DELETE ON items BEGIN INSERT INTO log VALUES (old.n); END',
];

export interface BatchStatement {
  readonly sql: string;
  readonly args: readonly (number | string)[];
}

const counting = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?)';

/** Returns a statement of any kind that a transaction may contain. Some of them fail. */
export function randomStatement(random: Random): BatchStatement {
  const n = random.int(0, 150);
  const usual: readonly (readonly [string, ...(number | string)[]])[] = [
    ['INSERT OR IGNORE INTO items (n, note) VALUES (?, ?)', n, `nöte ${n}`],
    ['INSERT OR REPLACE INTO items (n) VALUES (?) RETURNING id, n', n],
    [`REPLACE INTO items (n, note) VALUES (${n}, 'a; b'); -- ${n}`],
    ['UPDATE items SET note = ? WHERE n < ? RETURNING id', 'changed', (n / 4) | 0],
    ['DELETE FROM items WHERE n = ?', n],
    ['SELECT * FROM items WHERE n >= ? ORDER BY n LIMIT 3', n],
    ['SELECT changes(), last_insert_rowid(), count(*) FROM log'],
    ['CREATE TABLE IF NOT EXISTS more (a)'],
    ['SAVEPOINT s'],
  ];
  const rare: typeof usual = [
    ['INSERT INTO items (n) VALUES (?)', n],
    ['INSERT OR FAIL INTO items (n) VALUES (?), (?), (?)', n + 1, n, n],
    ['INSERT OR ROLLBACK INTO items (n) VALUES (?)', n],
    ['INSERT INTO more (a) VALUES (?)', n],
    ['SELECT * FROM more'],
    ['ALTER TABLE more ADD COLUMN b DEFAULT 2'],
    ['DROP TABLE IF EXISTS more'],
    ['ROLLBACK TO s'],
    ['RELEASE s'],
    ['SELECT n, misspelt FROM items'],
    ['DELETE FROM items WHERE n = ?'],
    ['SELECT 1; DELETE FROM items'],
    [`PRAGMA user_version = ${n}`],
    ['PRAGMA user_version'],
    [`${counting} SELECT x FROM c`, 40 * n],
    [`${counting} SELECT sum(x) FROM c`, 200 * n],
    [`${counting} INSERT INTO log SELECT x FROM c`, n],
    [`${counting} SELECT iif(x < 40, x, json('{')) FROM c`, n],
  ];
  const choices = random.int(0, 4) === 0 ? rare : usual;
  const [sql = '', ...args] = choices[random.int(0, choices.length - 1)] ?? [];
  return { sql, args };
}
