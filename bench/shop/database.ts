import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** The initial size of the shop database. */
export interface ShopSize {
  readonly orders: number;
  readonly customers: number;
}

/** The initial orders were created one second apart, starting after this time. See load/shop.go. */
const opened = 1_600_000_000;

const indexes = `CREATE UNIQUE INDEX by_ref ON orders (ref);
  CREATE INDEX by_customer ON orders (customer, created);
  CREATE INDEX by_time ON orders (created);`;

export function shopSize(orders: number): ShopSize {
  return { orders, customers: Math.ceil(orders / 20) };
}

/** Creates the shop database as an SQLite file, and returns its path. */
export function shopFile(directory: string, { customers, orders }: ShopSize): string {
  const file = join(directory, 'shop.db');
  const sql = `PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
    CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT, region INT);
    CREATE TABLE orders (id INTEGER PRIMARY KEY, ref TEXT, customer INT, created INT, total INT, note TEXT);
    INSERT INTO customers SELECT value, 'customer ' || value, value % 50 FROM generate_series(1, ${customers});
    INSERT INTO orders SELECT value, hex(randomblob(16)), 1 + abs(random() % ${customers}), ${opened} + value,
      abs(random() % 100000), hex(randomblob(30)) FROM generate_series(1, ${orders});
    ${indexes}`;
  execFileSync('sqlite3', [file, sql]);
  return file;
}

/** Returns the statements that create the same database in PostgreSQL. */
export function shopInPostgres({ customers, orders }: ShopSize): string[] {
  const hex = 'upper(md5(random()::text))';
  return [
    'CREATE TABLE customers (id bigint PRIMARY KEY, name text, region int)',
    'CREATE TABLE orders (id bigserial PRIMARY KEY, ref text, customer bigint, created bigint, total int, note text)',
    `INSERT INTO customers SELECT i, 'customer ' || i, i % 50 FROM generate_series(1, ${customers}) i`,
    `INSERT INTO orders (ref, customer, created, total, note)
      SELECT ${hex}, 1 + floor(random() * ${customers}), ${opened} + i, floor(random() * 100000), left(${hex} || ${hex}, 60)
      FROM generate_series(1, ${orders}) i`,
    indexes,
    'VACUUM ANALYZE',
    'CHECKPOINT',
  ];
}
