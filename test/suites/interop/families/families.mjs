// Creates parents with children from many clients at once, through Drizzle or Prisma. No client
// commits until all of them have written, which is possible only if none holds the write lock.
// Prints the ids that each client was given, as [[name, parent, child, child, child], …].
//
// Usage: `node families.mjs FOLDER ORM URL CLIENTS`, where FOLDER has the installed packages.
import { createRequire } from 'node:module';
import { join } from 'node:path';

const [, , directory, orm, url, count] = process.argv;
const load = createRequire(join(directory, 'package.json'));

/** Each function connects, and returns a function that creates one family. */
const orms = {
  async drizzle() {
    const { integer, sqliteTable, text } = load('drizzle-orm/sqlite-core');
    const database = load('drizzle-orm/libsql').drizzle({ connection: { url } });
    const id = () => integer().primaryKey({ autoIncrement: true });
    const parents = sqliteTable('parent', { id: id(), name: text() });
    const children = sqliteTable('child', { id: id(), name: text(), parent_id: integer() });
    return (name, beforeCommit) =>
      database.transaction(async (transaction) => {
        const [parent] = await transaction.insert(parents).values({ name }).returning();
        const rows = [1, 2, 3].map(() => ({ name, parent_id: parent.id }));
        const created = await transaction.insert(children).values(rows).returning();
        await beforeCommit();
        return [parent, ...created];
      });
  },

  async prisma() {
    const { PrismaLibSql } = load('@prisma/adapter-libsql');
    const { PrismaClient } = load('./generated');
    const database = new PrismaClient({ adapter: new PrismaLibSql({ url }) });
    await database.parent.count();
    const create = async (transaction, name, beforeCommit) => {
      const data = { name, children: { create: [{ name }, { name }, { name }] } };
      const parent = await transaction.parent.create({ data, include: { children: true } });
      await beforeCommit();
      return [parent, ...parent.children];
    };
    const patience = { maxWait: 60_000, timeout: 60_000 };
    return (name, beforeCommit) =>
      database.$transaction((transaction) => create(transaction, name, beforeCommit), patience);
  },
};

const clients = await Promise.all(Array.from({ length: Number(count) }, orms[orm]));
let waiting = 0;
let open;
const allHaveWritten = new Promise((resolve) => {
  open = resolve;
});
// The clients commit one at a time, last one first, so that none has to wait for the lock.
const beforeCommit = async (at) => {
  if (++waiting === clients.length) open();
  await allHaveWritten;
  await families[at + 1];
};
const families = clients.map(async (create, at) => {
  const name = `client ${at}`;
  return [name, ...(await create(name, () => beforeCommit(at))).map(({ id }) => id)];
});
process.stdout.write(JSON.stringify(await Promise.all(families)), () => process.exit());
