// Plan: long, downloads

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { connect, libsqlClient } from '../../../src/client/index.ts';
import { daemonFor } from '../../support/daemon.ts';
import { nodePackages } from './tools.ts';

// The first run installs the packages.
t.setTimeout(600_000);

const packages = nodePackages(join(import.meta.dirname, 'http'));

t.test('Drizzle works on the client', { skip: packages.missing ?? false }, async (t) => {
  if (packages.missing !== undefined) return;
  const load = (path: string) =>
    import(pathToFileURL(join(packages.command, 'node_modules/drizzle-orm', path)).href);
  const { eq } = await load('index.js');
  const { blob, integer, sqliteTable, text } = await load('sqlite-core/index.js');
  const { drizzle } = await load('libsql/index.js');
  const authors = sqliteTable('authors', { id: integer().primaryKey(), name: text().notNull() });
  const notes = sqliteTable('notes', {
    id: integer().primaryKey(),
    author: integer(),
    at: integer({ mode: 'timestamp_ms' }).notNull(),
    data: blob({ mode: 'buffer' }),
  });
  const daemon = await daemonFor(t);
  const database = await connect({ servers: [daemon.address], database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE authors (id INTEGER PRIMARY KEY, name TEXT NOT NULL)');
  await database.exec('CREATE TABLE notes (id INTEGER PRIMARY KEY, author, at NOT NULL, data)');
  const db = drizzle({ client: libsqlClient(database) });
  const at = new Date('2026-01-02T03:04:05.678Z');

  await t.test('columns of the same name stay apart in a join', async (t) => {
    const ada = { id: 7, name: 'Ada' };
    const note = { id: 1, author: 7, at, data: Buffer.from([1, 2]) };
    await db.insert(authors).values(ada);
    t.strictSame(await db.insert(notes).values(note).returning(), [note]);
    const joined = db.select().from(notes).innerJoin(authors, eq(notes.author, authors.id));
    t.strictSame(await joined, [{ notes: note, authors: ada }]);
  });

  await t.test('a transaction and a batch take effect as a whole', async (t) => {
    const failing = db.transaction(async (tx: typeof db) => {
      await tx.insert(notes).values({ at });
      await tx.transaction((nested: typeof db) => nested.delete(authors));
      tx.rollback();
    });
    await t.rejects(failing, { message: /Rollback/ });
    await t.rejects(db.batch([db.delete(notes), db.insert(authors).values({ id: 7, name: 'B' })]));
    t.strictSame([await db.$count(notes), await db.$count(authors)], [1, 1]);
    const [, all] = await db.batch([db.insert(notes).values({ at }), db.select().from(notes)]);
    t.equal(all.length, 2);
  });
});
