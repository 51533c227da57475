// Exercises a database through Prisma or one of the clients in package.json, following that
// client's documentation. The script first prints the results of its feature checks. From the first
// input until stdin closes, it inserts numbered rows, printing each outcome as {"value":7} or
// {"value":7,"error":"…"}.
//
// Usage: `node workload.mjs FOLDER CLIENT URL`, where FOLDER is the directory with the installed
// packages.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';

const [, , directory, name, url] = process.argv;
const load = createRequire(join(directory, 'package.json'));

/**
 * Each client's workload: `setUp` exercises its features, and `insert` writes one row to the table
 * `load_NAME`.
 */
const clients = {
  async client() {
    const database = load('@libsql/client').createClient({ url });
    return {
      async setUp() {
        await database.executeMultiple(
          'CREATE TABLE client (id INTEGER PRIMARY KEY, text TEXT UNIQUE); CREATE TABLE load_client (value)',
        );
        await database.batch(
          [{ sql: 'INSERT INTO client (text) VALUES (:text)', args: { text: 'one' } }],
          'write',
        );
        const transaction = await database.transaction('write');
        const args = ['two'];
        await transaction.execute({ sql: 'INSERT INTO client (text) VALUES (?)', args });
        await transaction.commit();
        const again = database.execute("INSERT INTO client (text) VALUES ('two')");
        const code = await again.catch((error) => error.code);
        return { code, rows: (await database.execute('SELECT * FROM client')).rows };
      },
      insert: (value) =>
        database.execute({ sql: 'INSERT INTO load_client VALUES (?)', args: [value] }),
    };
  },

  async drizzle() {
    const { integer, sqliteTable, text } = load('drizzle-orm/sqlite-core');
    const { sql } = load('drizzle-orm');
    const database = load('drizzle-orm/libsql').drizzle({ connection: { url } });
    const notes = sqliteTable('drizzle', {
      id: integer().primaryKey(),
      text: text().notNull(),
      done: integer({ mode: 'boolean' }),
      at: integer({ mode: 'timestamp_ms' }),
    });
    const numbers = sqliteTable('load_drizzle', { value: integer() });
    return {
      async setUp() {
        await database.run(sql`CREATE TABLE drizzle (id INTEGER PRIMARY KEY, text TEXT, done, at)`);
        await database.run(sql`CREATE TABLE load_drizzle (value)`);
        const values = { text: 'one', done: true, at: new Date(1_700_000_000_123) };
        const returned = await database.insert(notes).values(values).returning();
        await database.transaction(async (transaction) => {
          await transaction.update(notes).set({ text: 'two', done: null });
        });
        return { returned, rows: await database.select().from(notes) };
      },
      insert: (value) => database.insert(numbers).values({ value }),
    };
  },

  async kysely() {
    const { Kysely } = load('kysely');
    const { LibsqlDialect } = load('@libsql/kysely-libsql');
    const database = new Kysely({ dialect: new LibsqlDialect({ url }) });
    return {
      async setUp() {
        const table = database.schema.createTable('kysely').addColumn('id', 'integer');
        await table.addColumn('text', 'text').execute();
        await database.schema.createTable('load_kysely').addColumn('value', 'integer').execute();
        await database.transaction().execute(async (transaction) => {
          await transaction.insertInto('kysely').values({ id: 1, text: 'one' }).execute();
        });
        const { tables } = await database.introspection.getTables().then((all) => ({
          tables: all.filter(({ name: of }) => of === 'kysely').length,
        }));
        return { tables, rows: await database.selectFrom('kysely').selectAll().execute() };
      },
      insert: (value) => database.insertInto('load_kysely').values({ value }).execute(),
    };
  },

  /** A client that blocks on each response, like better-sqlite3. */
  async synchronous() {
    const Database = load('libsql');
    const database = new Database(url);
    return {
      async setUp() {
        database.exec('CREATE TABLE synchronous (id INTEGER PRIMARY KEY, text)');
        database.exec('CREATE TABLE load_synchronous (value)');
        // Prepare the statement inside the transaction. With this client, running one that was
        // prepared earlier would end the transaction.
        database.transaction((texts) => {
          const insert = database.prepare('INSERT INTO synchronous (text) VALUES (?)');
          for (const text of texts) insert.run(text);
        })(['one', 'two']);
        const row = database.prepare('SELECT text FROM synchronous WHERE id = ?').get(2);
        return { text: row.text };
      },
      insert: async (value) =>
        database.prepare('INSERT INTO load_synchronous VALUES (?)').run(value),
    };
  },

  async knex() {
    // Knex supports better-sqlite3, and `libsql` has the same interface.
    const Dialect = load('knex/lib/dialects/better-sqlite3');
    class LibsqlDialect extends Dialect {
      _driver() {
        return load('libsql');
      }
    }
    const connection = { filename: url };
    const database = load('knex')({ client: LibsqlDialect, connection, useNullAsDefault: true });
    return {
      async setUp() {
        await database.schema.createTable('knex', (table) => {
          table.increments('id');
          table.datetime('at');
        });
        await database.schema.createTable('load_knex', (table) => table.integer('value'));
        await database.transaction((transaction) =>
          transaction('knex').insert({ at: new Date(1_700_000_000_123) }),
        );
        return { rows: await database('knex').select('id', 'at') };
      },
      insert: (value) => database('load_knex').insert({ value }),
    };
  },

  async prisma() {
    const { PrismaLibSql } = load('@prisma/adapter-libsql');
    const { PrismaClient } = load('./generated');
    // Take the adapter from the manual, exactly as users would copy it.
    const manual = readFileSync(
      new URL('../../../../docs/guides/prisma.md', import.meta.url),
      'utf8',
    );
    const [source] = /^const rawCodes[^`]*/m.exec(manual);
    const Adapter = new Function('PrismaLibSql', `${source}; return RemoteAdapter`)(PrismaLibSql);
    const database = new PrismaClient({ adapter: new Adapter({ url }) });
    const unchanged = new PrismaClient({ adapter: new PrismaLibSql({ url }) });
    return {
      async setUp() {
        await database.$executeRaw`
          CREATE TABLE prisma (id INTEGER PRIMARY KEY, text TEXT NOT NULL, done BOOLEAN, at DATETIME)`;
        await database.$executeRaw`CREATE TABLE load_prisma (id INTEGER PRIMARY KEY, value INTEGER)`;
        const data = { text: 'one', done: true, at: new Date(1_700_000_000_123) };
        const created = await database.prisma.create({ data });
        await database.$transaction(async (transaction) => {
          await transaction.prisma.update({ where: { id: 1 }, data: { text: 'two', done: null } });
        });
        const duplicate = ({ prisma }) => prisma.create({ data: { id: 1, text: 'again' } });
        const codeOf = (attempt) => attempt.catch(({ code }) => code);
        const duplicates = {
          alone: await codeOf(duplicate(database)),
          inTransaction: await codeOf(database.$transaction(duplicate)),
          unchanged: await codeOf(duplicate(unchanged)),
        };
        return { created, duplicates, rows: await database.prisma.findMany() };
      },
      insert: (value) => database.load_prisma.create({ data: { value } }),
    };
  },
};

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
let goesOn = true;
process.stdin.on('end', () => {
  goesOn = false;
});
const { insert, setUp } = await clients[name]();
print(await setUp());
await once(process.stdin, 'data');
for (let value = 0; goesOn; value++) {
  try {
    await insert(value);
    print({ value });
  } catch (error) {
    print({ value, error: String(error) });
  }
  // Yield, or a synchronous client would never see the end of the input.
  await setImmediate();
}
process.exit();
