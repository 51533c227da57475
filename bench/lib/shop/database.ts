import { execFileSync } from 'node:child_process';
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';

/** The initial size of the shop database. */
export interface ShopSize {
  readonly orders: number;
  readonly customers: number;
  /** Further orders that are inserted once the indexes exist, and leave their pages partly filled. */
  readonly agingInserts: number;
}

/** The initial orders were created one second apart, starting after this time. See load/shop.go. */
const opened = 1_600_000_000;

const indexes = `CREATE UNIQUE INDEX by_ref ON orders (ref);
  CREATE INDEX by_customer ON orders (customer, created);
  CREATE INDEX by_time ON orders (created);`;

export function shopSize(orders: number, agingInserts: number): ShopSize {
  return { orders, customers: Math.ceil(orders / 20), agingInserts };
}

/** C dqlite sends each transaction as one log entry, so the orders arrive in parts. */
const ordersPerInsert = 20_000;

/** Returns the statements that create the shop database in SQLite. */
export function shopInSqlite({ agingInserts, customers, orders }: ShopSize): string[] {
  const counting = (first: number, count: number): string =>
    `WITH RECURSIVE n (i) AS (SELECT ${first} UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
  const insertOrders = (after: number, count: number): string[] =>
    Array.from({ length: Math.ceil(count / ordersPerInsert) }, (_, part) => {
      const done = part * ordersPerInsert;
      return `${counting(after + done + 1, Math.min(ordersPerInsert, count - done))}
        INSERT INTO orders SELECT i, hex(randomblob(16)), 1 + abs(random() % ${customers}), ${opened} + i,
        abs(random() % 100000), hex(randomblob(30)) FROM n;`;
    });
  return [
    'CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT, region INT);',
    'CREATE TABLE orders (id INTEGER PRIMARY KEY, ref TEXT, customer INT, created INT, total INT, note TEXT);',
    `${counting(1, customers)} INSERT INTO customers SELECT i, 'customer ' || i, i % 50 FROM n;`,
    ...insertOrders(0, orders),
    indexes,
    ...insertOrders(orders, agingInserts),
  ];
}

/** Returns the path of the shop database as an SQLite file, which is kept for later runs. */
export function shopFile(directory: string, size: ShopSize): string {
  const file = join(directory, `shop-${size.orders}-${size.agingInserts}.db`);
  if (existsSync(file)) return file;
  const sql = `PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -262144;
    ${shopInSqlite(size).join('\n')}`;
  const unfinished = `${file}.tmp`;
  rmSync(unfinished, { force: true });
  execFileSync('sqlite3', [unfinished, sql]);
  renameSync(unfinished, file);
  return file;
}

/** Returns the statements that create the same database in PostgreSQL. */
export function shopInPostgres({ agingInserts, customers, orders }: ShopSize): string[] {
  const hex = 'upper(md5(random()::text))';
  const insertOrders = (first: number, last: number): string =>
    `INSERT INTO orders (ref, customer, created, total, note)
      SELECT ${hex}, 1 + floor(random() * ${customers}), ${opened} + i, floor(random() * 100000), left(${hex} || ${hex}, 60)
      FROM generate_series(${first}, ${last}) i`;
  return [
    'CREATE TABLE customers (id bigserial PRIMARY KEY, name text, region int)',
    'CREATE TABLE orders (id bigserial PRIMARY KEY, ref text, customer bigint, created bigint, total int, note text)',
    `INSERT INTO customers (name, region) SELECT 'customer ' || i, i % 50 FROM generate_series(1, ${customers}) i`,
    insertOrders(1, orders),
    indexes,
    'VACUUM ANALYZE',
    // PostgreSQL logs a whole page when it first changes after a checkpoint. In this order, the
    // aging inserts bear that cost, and the measured ones do not.
    'CHECKPOINT',
    insertOrders(orders + 1, orders + agingInserts),
  ];
}
