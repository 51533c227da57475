// Plan: long, downloads

import { type Generated, Kysely, sql } from 'kysely';
import { Migrator } from 'kysely/migration';
import t from 'tap';
import { DqliteDialect } from '../../../packages/kysely/src/index.ts';
import { connect } from '../../../src/client/index.ts';
import { daemonFor } from '../../support/daemon.ts';

interface Tables {
  notes: { id: Generated<number>; text: string };
}

const daemon = await daemonFor(t);

function openKysely(): Kysely<Tables> {
  const open = () => connect({ servers: [daemon.address], database: 'app' });
  return new Kysely<Tables>({ dialect: new DqliteDialect(open) });
}

t.test('Kysely works on a cluster', async (t) => {
  const kysely = openKysely();
  t.teardown(() => kysely.destroy());

  await t.test('applications that start together migrate once', async (t) => {
    let runs = 0;
    const createNotes = async (db: Kysely<unknown>) => {
      runs++;
      await db.schema
        .createTable('notes')
        .addColumn('id', 'integer', (column) => column.primaryKey())
        .addColumn('text', 'text', (column) => column.notNull())
        .execute();
    };
    const provider = { getMigrations: async () => ({ first: { up: createNotes } }) };
    const others = [kysely, openKysely(), openKysely()];
    const outcomes = await Promise.all(
      others.map((db) => new Migrator({ db, provider }).migrateToLatest()),
    );
    t.strictSame(
      outcomes.map(({ error }) => error),
      [undefined, undefined, undefined],
    );
    t.equal(runs, 1);
    await Promise.all(others.slice(1).map((db) => db.destroy()));
  });

  await t.test('a transaction takes effect as a whole', async (t) => {
    const insert = (db: Kysely<Tables>, text: string) =>
      db.insertInto('notes').values({ text }).executeTakeFirstOrThrow();
    const failing = kysely.transaction().execute(async (tx) => {
      await Promise.all([insert(tx, 'dropped'), insert(tx, 'dropped, too')]);
      throw new Error('mine');
    });
    await t.rejects(failing, { message: 'mine' });
    t.match(await kysely.transaction().execute((tx) => insert(tx, 'kept')), { insertId: 1n });
    t.strictSame(await kysely.selectFrom('notes').selectAll().execute(), [{ id: 1, text: 'kept' }]);
    const changed = await kysely.updateTable('notes').set({ text: 'new' }).executeTakeFirst();
    t.equal(changed.numUpdatedRows, 1n);
  });

  await t.test('queries that are queued behind a failure do not commit', async (t) => {
    for (const mode of ['ABORT', 'ROLLBACK']) {
      for (const hasSession of [false, true]) {
        const insert = "INSERT INTO notes (text) VALUES ('late')";
        const texts = [`INSERT OR ${mode} INTO notes VALUES (1, '')`, insert, insert, insert];
        await kysely.connection().execute(async (db) => {
          if (hasSession) await sql`PRAGMA recursive_triggers = ON`.execute(db);
          let queries = [];
          const failing = db.transaction().execute((tx) => {
            queries = texts.map((text) => sql.raw(text).execute(tx));
            return Promise.all(queries);
          });
          await t.rejects(failing, /UNIQUE/);
          await Promise.allSettled(queries);
        });
        const { numAffectedRows } = await sql`DELETE FROM notes WHERE text = 'late'`.execute(
          kysely,
        );
        t.equal(numAffectedRows, 0n, `${mode}, session: ${hasSession}`);
      }
    }
  });

  await t.test('a setting lasts as long as its connection', async (t) => {
    const on = await kysely.connection().execute(async (db) => {
      await sql`PRAGMA recursive_triggers = ON`.execute(db);
      return sql`PRAGMA recursive_triggers`.execute(db);
    });
    t.strictSame(on.rows, [{ recursive_triggers: 1 }]);
    const after = await sql`PRAGMA recursive_triggers`.execute(kysely);
    t.strictSame(after.rows, [{ recursive_triggers: 0 }]);
  });
});
