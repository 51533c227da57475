// Plan: long, downloads

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { connect, knexClient } from '../../../src/client/index.ts';
import { daemonFor } from '../../support/daemon.ts';
import { nodePackages } from './tools.ts';

// The first run installs the packages.
t.setTimeout(600_000);

const packages = nodePackages(join(import.meta.dirname, 'knex'));

t.test('Knex works on the client', { skip: packages.missing ?? false }, async (t) => {
  if (packages.missing !== undefined) return;
  const load = async (path: string) =>
    (await import(pathToFileURL(join(packages.command, 'node_modules/knex', path)).href)).default;
  const daemon = await daemonFor(t);
  const database = await connect({ servers: [daemon.address], database: 'app' });
  t.teardown(() => database.close());
  const client = knexClient(await load('lib/dialects/sqlite3/index.js'), database);
  const db = (await load('knex.js'))({ client, useNullAsDefault: true });
  t.teardown(() => db.destroy());
  await db.schema.createTable(
    'notes',
    (table: { increments(): void; text(name: string): void }) => {
      table.increments();
      table.text('text');
    },
  );

  t.strictSame(await db('notes').insert({ text: 'a' }), [1]);
  t.equal(await db('notes').update({ text: 'b' }), 1);
  t.strictSame(await db('notes').insert({ text: 'c' }).returning('id'), [{ id: 2 }]);
  await t.rejects(
    db.transaction(async (tx: typeof db) => {
      // Applications issue queries concurrently within a transaction.
      await Promise.all([tx('notes').delete(), tx('notes').insert({ text: 'dropped' })]);
      throw new Error('mine');
    }),
    { message: 'mine' },
  );
  for (const mode of ['ABORT', 'ROLLBACK']) {
    const texts = [`INSERT OR ${mode} INTO notes VALUES (1, '')`, 'DELETE FROM notes'];
    await t.rejects(
      db.transaction((tx) => Promise.all(texts.map((text) => tx.raw(text)))),
      /UNIQUE/,
    );
  }
  t.strictSame(await db('notes').pluck('text'), ['b', 'c']);

  await db.raw('CREATE TABLE tags (note REFERENCES notes DEFERRABLE INITIALLY DEFERRED)');
  await t.rejects(
    db.transaction((tx) => tx('tags').insert({ note: 9 })),
    /FOREIGN KEY/,
  );
  await db('tags').insert({ note: 1 });
  t.same(await database.query('SELECT note FROM tags'), [{ note: 1 }], 'a later write commits');

  // Knex runs all pending migrations in one transaction, and drops a column by rebuilding its table.
  const steps = {
    '1_drop_text': (k) => k.schema.alterTable('notes', (table) => table.dropColumn('text')),
    '2_add_tag': (k) => k('tags').insert({ note: 2 }),
  };
  const migrationSource = {
    getMigrations: async () => Object.keys(steps),
    getMigrationName: (name) => name,
    getMigration: async (name) => ({ up: steps[name], down: async () => {} }),
  };
  await db.migrate.latest({ migrationSource });
  t.strictSame(await db('tags').pluck('note'), [1, 2], 'a migration keeps the child rows');

  await db.raw('CREATE TABLE likes (note REFERENCES notes ON DELETE CASCADE, spare)');
  await db('tags').delete();
  await db('likes').insert({ note: 1 });
  await t.rejects(
    db.schema.alterTable('likes', (table) => table.dropColumn('spare')).dropTable('notes'),
    /rows of likes depend on notes/,
    'turning foreign keys on again after a rebuild confirms no drop',
  );
  await t.rejects(db('likes').insert({ note: 9 }), /FOREIGN KEY/);

  await db.raw('PRAGMA foreign_keys = OFF');
  await t.rejects(db.raw('SELECT ?', [{}]));
  t.same(await db.raw('PRAGMA foreign_keys'), [{ foreign_keys: 0 }], 'the session survives');
});
