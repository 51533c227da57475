/** The schema of ../parent-tables.test.ts, in the version that `SCHEMA_VERSION` names. */
import { sql } from 'drizzle-orm';
import { check, integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

// biome-ignore lint/style/noProcessEnv: drizzle-kit passes no arguments to a schema
const isFirst = process.env.SCHEMA_VERSION === '1';

export const users = sqliteTable(
  'users',
  { id: integer().primaryKey(), name: text(), note: text() },
  () => (isFirst ? [] : [check('named', sql`name <> ''`)]),
);

const child = (name, onDelete) =>
  sqliteTable(name, {
    id: integer().primaryKey(),
    user_id: integer().references(() => users.id, { onDelete }),
  });

export const orders = child('orders', 'cascade');
export const visits = child('visits', 'set null');
export const bills = child('bills', 'no action');
