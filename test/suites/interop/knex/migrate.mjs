/**
 * Runs Knex's `migrate.latest()` with the migrations of a version of the schema.
 *
 * Usage: `migrate.mjs VERSION FILE`, or `migrate.mjs VERSION URL CLIENT`
 */
import knex from 'knex';
import BetterSqlite from 'knex/lib/dialects/better-sqlite3/index.js';
import Sqlite from 'knex/lib/dialects/sqlite3/index.js';

const [version, target, clientPath] = process.argv.slice(2);

async function create(db) {
  await db.schema.createTable('users', (table) => {
    table.increments();
    table.text('name');
    table.text('note');
  });
  for (const [name, action] of [
    ['orders', 'CASCADE'],
    ['visits', 'SET NULL'],
    ['bills', 'NO ACTION'],
  ]) {
    await db.schema.createTable(name, (table) => {
      table.increments();
      table.integer('user_id').references('users.id').onDelete(action);
    });
  }
}

/** Knex runs all pending migrations in one transaction. */
const changes = [
  (db) => db('orders').insert({ user_id: 1 }),
  (db) => db.schema.alterTable('users', (table) => table.dropColumn('note')),
  (db) => db('orders').insert({ user_id: 2 }),
  (db) => db.schema.alterTable('users', (table) => table.text('name').notNullable().alter()),
];
const steps = version === '1' ? [create] : [create, ...changes];
const migrationSource = {
  getMigrations: async () => [...steps.keys()],
  getMigrationName: String,
  getMigration: async (i) => ({ up: steps[i], down: async () => {} }),
};

/** Runs Knex on Node's own SQLite, since the usual drivers would have to be compiled. */
class FileClient extends BetterSqlite {
  _driver() {}

  async acquireRawConnection() {
    const { DatabaseSync } = await import('node:sqlite');
    const file = new DatabaseSync(target, { enableForeignKeyConstraints: false });
    const prepare = (sql) => {
      const statement = file.prepare(sql);
      return {
        reader: statement.columns().length > 0,
        all: (values) => statement.all(...values),
        run: (values) => statement.run(...values),
      };
    };
    return { prepare, close: () => file.close() };
  }
}

const dqlited = clientPath && (await import(clientPath));
const database = await dqlited?.connect(target);
const client = database ? dqlited.knexClient(Sqlite, database) : FileClient;
const db = knex({ client, connection: { filename: target }, useNullAsDefault: true });
await db.migrate.latest({ migrationSource });
await db.destroy();
database?.close();
