/**
 * Runs Drizzle's `migrate()` on the database at the given URL, with a migration like those that
 * drizzle-kit generates.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { createClient } from '@libsql/client';
import { drizzle } from 'drizzle-orm/libsql';
import { migrate } from 'drizzle-orm/libsql/migrator';

const statements = [
  'PRAGMA foreign_keys=OFF;',
  "CREATE TABLE `__new_posts` (`id` integer PRIMARY KEY NOT NULL, `title` text, CONSTRAINT untitled CHECK(title <> 'untitled'));",
  'INSERT INTO `__new_posts`("id", "title") SELECT "id", "title" FROM `posts`;',
  'DROP TABLE `posts`;',
  'ALTER TABLE `__new_posts` RENAME TO `posts`;',
  'PRAGMA foreign_keys=ON;',
];
const entries = [{ idx: 0, version: '6', when: 1, tag: 'rebuild', breakpoints: true }];

mkdirSync('drizzle/meta', { recursive: true });
writeFileSync('drizzle/meta/_journal.json', JSON.stringify({ dialect: 'sqlite', entries }));
writeFileSync('drizzle/rebuild.sql', statements.join('--> statement-breakpoint\n'));
await migrate(drizzle(createClient({ url: process.argv[2] })), { migrationsFolder: 'drizzle' });
