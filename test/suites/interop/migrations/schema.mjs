import { sql } from 'drizzle-orm';
import { check, index, integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

/** The CHECK constraint is new, and SQLite can add it only by rebuilding the table. */
export const posts = sqliteTable(
  'posts',
  { id: integer('id').primaryKey(), title: text('title') },
  () => [check('untitled', sql`title <> 'untitled'`)],
);

export const postsTags = sqliteTable(
  'posts_tags',
  {
    id: text('id').primaryKey(),
    order: integer('_order').notNull(),
    parent: integer('_parent_id')
      .notNull()
      .references(() => posts.id, { onDelete: 'cascade' }),
  },
  (table) => [index('by_parent').on(table.parent)],
);
