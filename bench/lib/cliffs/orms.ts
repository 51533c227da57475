/** The benchmark's tables, and the SQL that Drizzle, Kysely and Knex generate for them. */
import type { Statement } from './links.ts';
import { load } from './packages.ts';

const { eq, inArray, relations } = load('drizzle-orm');
const { integer, sqliteTable, text } = load('drizzle-orm/sqlite-core');
const kysely = load('kysely');

/** Returns `make(0)` to `make(count - 1)`. */
export function times<Item>(count: number, make: (index: number) => Item): Item[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

const names = ['customers', 'orders', 'shipments'];
const textColumns = [
  ...['external_reference', 'display_name', 'billing_address', 'shipping_address', 'currency_code'],
  ...['payment_status', 'internal_comment', 'created_timestamp', 'updated_timestamp', 'updated_by'],
];
const [customers, orders, shipments] = names.map((name) =>
  sqliteTable(name, {
    id: integer('id').primaryKey(),
    parent: integer('parent_id'),
    ...Object.fromEntries(textColumns.map((column) => [column, text(column)])),
  }),
);
export const items = sqliteTable('items', {
  id: integer('id').primaryKey(),
  amount: integer('amount'),
  note: text('note'),
});

/** Selects the numbers 1 to `count` as `x`, in SQLite and PostgreSQL. */
export const counting = (count: number): string =>
  `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ${count})`;

/** Creates three tables of 12 columns and 1000 rows. */
export const shopTables: Statement[] = names.flatMap((name) => [
  {
    sql: `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, parent_id INTEGER, ${textColumns.map((column) => `${column} TEXT`)})`,
  },
  { sql: `CREATE INDEX ${name}_parent ON ${name} (parent_id)` },
  {
    sql: `${counting(1000)} INSERT INTO ${name} SELECT x, x, ${textColumns.map(() => "'value ' || x")} FROM c`,
  },
]);

/** Creates the table `items`. */
export function itemsTable(rows: number): Statement[] {
  return [
    { sql: 'CREATE TABLE items (id INTEGER PRIMARY KEY, amount INTEGER, note TEXT)' },
    { sql: `${counting(rows)} INSERT INTO items SELECT x, x % 1000, 'note ' || x FROM c` },
  ];
}

const drizzleWith = (schema?: object) =>
  load('drizzle-orm/sqlite-proxy').drizzle(() => {}, { schema });
const drizzle = drizzleWith();
const knex = load('knex')({ client: 'sqlite3', useNullAsDefault: true });
const builder = new kysely.Kysely({
  dialect: {
    createAdapter: () => new kysely.SqliteAdapter(),
    createDriver: () => new kysely.DummyDriver(),
    createQueryCompiler: () => new kysely.SqliteQueryCompiler(),
  },
});

function fromDrizzle(query: { toSQL(): { sql: string; params: number[] } }): Statement {
  const { sql, params } = query.toSQL();
  return { sql, args: params };
}

const newItems = (count: number) => times(count, (i) => ({ amount: i, note: `note ${i}` }));

/** Drizzle's join of the three tables, with all their columns or only their ids. */
export function join(columns: 'all' | 'ids'): Statement {
  const ids = { customer: customers.id, order: orders.id, shipment: shipments.id };
  return fromDrizzle(
    drizzle
      .select(columns === 'all' ? undefined : ids)
      .from(customers)
      .innerJoin(orders, eq(orders.parent, customers.id))
      .innerJoin(shipments, eq(shipments.parent, orders.id))
      .where(eq(customers.id, 500)),
  );
}

/** Drizzle's relational query, which nests each of `count` relations as JSON. */
export function withRelations(count: number): Statement {
  const related = times(count, (i) => `order${i}`);
  const byName = (value: (name: string) => unknown) =>
    Object.fromEntries(related.map((name) => [name, value(name)]));
  const keys = { fields: [customers.parent], references: [orders.id] };
  const links = relations(customers, ({ one }: { one: (...args: unknown[]) => unknown }) =>
    byName((relationName) => one(orders, { ...keys, relationName })),
  );
  const { query } = drizzleWith({ customers, orders, links });
  return fromDrizzle(
    query.customers.findFirst({ where: eq(customers.id, 500), with: byName(() => true) }),
  );
}

/** Drizzle's `inArray` with `count` ids. */
export function idList(count: number): Statement {
  const ids = times(count, (i) => i + 1);
  return fromDrizzle(drizzle.select({ id: items.id }).from(items).where(inArray(items.id, ids)));
}

/** Drizzle's INSERT of several rows. */
export function drizzleInsert(rows: number): Statement {
  return fromDrizzle(drizzle.insert(items).values(newItems(rows)));
}

/** Knex's INSERT of several rows, which is a compound SELECT. */
export function knexInsert(rows: number): Statement {
  const { sql, bindings } = knex('items').insert(newItems(rows)).toSQL();
  return { sql, args: bindings };
}

/** Kysely's SELECT with `count` alternative conditions. */
export function alternatives(count: number): Statement {
  const conditions = times(count, (i) => kysely.expressionBuilder()('id', '=', i + 1));
  const where = kysely.expressionBuilder().or(conditions);
  const { sql, parameters } = builder.selectFrom('items').selectAll().where(where).compile();
  return { sql, args: parameters };
}
