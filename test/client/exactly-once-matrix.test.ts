// Plan: long

/** `exactlyOnce` changes the result of no call, whatever has happened to the database. */

import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect, connectCluster, type Database } from '../../src/client/index.ts';
import { Caller, ops, siteFlags, tokenFor } from '../security/tenant-site.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';
import { until } from '../support/until.ts';

const directory = await temporaryDirectory(t);
const [archive, file] = [join(directory, 'archive'), join(directory, 'template.db')];
const flags = [...(await siteFlags(t)), '--backup-to', archive, '--usage-interval', '1s'];
const { address } = await daemonFor(t, flags);
const servers = [address];
const admin = { user: 'ops', password: 'secret' };
const cluster = await connectCluster({ servers, ...admin });
t.teardown(() => cluster.close());

async function command(...args: string[]): Promise<void> {
  const output = await new Caller(address, ops).command(...args);
  if (!output.startsWith('0 ')) throw new Error(`dqlited ${args.join(' ')}: ${output}`);
}

// The trigger makes a DELETE grow the database, which a quota must allow.
await cluster.database('template').exec(`
  CREATE TABLE notes (id INTEGER PRIMARY KEY, text UNIQUE);
  CREATE TABLE trash (padding);
  CREATE TRIGGER deleted AFTER DELETE ON notes BEGIN INSERT INTO trash VALUES (zeroblob(9000)); END;
  INSERT INTO notes SELECT value, value FROM generate_series(1, 40)`);
await command('backup', 'snapshot');
await command('dump', 'template', file);

const insert = 'INSERT INTO notes (text) VALUES (zeroblob(9000) || (SELECT max(id) FROM notes))';
const update = 'UPDATE notes SET text = -text WHERE id BETWEEN 30 AND 32';
const remove = 'DELETE FROM notes WHERE id = (SELECT min(id) FROM notes)';
const conflict = 'INSERT INTO notes (id) VALUES (999), (40)';

type Call = (database: Database, sql: string) => Promise<unknown>;

const kinds: Record<string, Call> = {
  exec: (database, sql) => database.exec(sql),
  run: (database, sql) => database.run(`${sql} RETURNING id`),
  query: (database, sql) => database.query(`${sql} RETURNING id`).all(),
  prepared: (database, sql) => database.prepare(sql).exec(),
  batch: (database, sql) => database.batch([sql]),
  'batch with rows': (database, sql) => database.batch([sql, 'SELECT count(*) FROM notes']),
  transaction: (database, sql) => database.transaction((tx) => tx.exec(sql), { repeat: false }),
  concurrent: (database, sql) => database.transaction((tx) => tx.exec(sql), { mode: 'concurrent' }),
  session: (database, sql) => database.session((session) => session.exec(sql)),
  'changes()': async (database, sql) => {
    await database.exec(sql);
    return database.query('SELECT changes()').value();
  },
};

const events: Record<string, (name: string) => Promise<unknown>> = {
  restore: (name) =>
    command('restore', '--from', archive, '--database', 'template', '--as', name, '--yes'),
  'drop and sign-up': (name) => cluster.drop(name).then(() => cluster.copy('template', name)),
  quota: async (name) => cluster.configure(name, { 'max-size': (await listed(name)).usedBytes }),
  nothing: async () => {},
  import: (name) => command('import', name, file, '--yes'),
  drop: (name) => cluster.drop(name),
  rename: (name) => command('database', 'rename', name, `${name}-renamed`),
  'lowest quota': (name) => cluster.configure(name, { 'max-size': 8192 }),
  'read-only suspension': (name) => cluster.configure(name, { access: 'read-only' }),
  suspension: (name) => cluster.configure(name, { access: 'none' }),
};

async function listed(name: string) {
  return (await cluster.list({ name }).next()).value;
}

async function open(t: Test, database: string, exactlyOnce: boolean, authToken?: string) {
  const login = authToken === undefined ? admin : { authToken };
  const opened = await connect({ servers, database, exactlyOnce, ...login });
  t.teardown(() => opened.close());
  return opened;
}

/** Makes a call with each statement, and returns the results and errors. */
async function outcomesOf(call: Call, database: Database, name: string): Promise<unknown[]> {
  const outcomes: unknown[] = [];
  for (const sql of [remove, update, insert, conflict]) {
    const describe = ({ code, message }) =>
      `${code} ${message.replaceAll(name, 'NAME').replace(/\d+ kB/g, 'SIZE')}`;
    outcomes.push(await call(database, sql).catch(describe));
  }
  return outcomes;
}

/** Each kind of call has a client of its own, so that each is the first to meet the event. */
async function live(t: Test, event: string, isWarm: boolean, exactlyOnce: boolean) {
  const name = [event.replaceAll(' ', '-'), isWarm, exactlyOnce].join('-');
  await cluster.copy('template', name);
  const token = tokenFor([], { p: undefined });
  const clients = await Promise.all(
    Object.keys(kinds).map(() => open(t, name, exactlyOnce, token)),
  );
  if (isWarm) for (const client of clients) await client.exec(update);
  await events[event](name);
  const seen: Record<string, unknown> = {};
  for (const [at, [kind, call]] of Object.entries(kinds).entries())
    seen[kind] = await outcomesOf(call, clients[at], name);
  seen.exists = (await listed(name)) !== undefined;
  if (seen.exists) await cluster.configure(name, { access: 'read-write', 'max-size': 'default' });
  seen.create = await clients[0].exec('CREATE TABLE IF NOT EXISTS notes (id, text)');
  seen.rows = await clients[0].query('SELECT id, length(text) FROM notes').all();
  for (const client of clients) client.close();
  return seen;
}

for (const event of sampleOf('DATABASE_EVENTS', Object.keys(events), 1)) {
  t.test(`after ${event}, every call gives the same result with and without`, async (t) => {
    // A new client cannot tell what a command has done to the database, and commands are slow.
    for (const isWarm of ['restore', 'import', 'rename'].includes(event) ? [true] : [true, false]) {
      const [plain, once] = await Promise.all(
        [false, true].map((on) => live(t, event, isWarm, on)),
      );
      t.strictSame(once, plain, isWarm ? 'clients that have written' : 'new clients');
      const deletes = !['drop', 'rename'].includes(event) && !event.endsWith('suspension');
      t.match(once.exec[0], deletes ? { rowsAffected: 1 } : /no such table|may only|suspended/);
      if (event.endsWith('quota')) t.match(once.exec[2], 'the database is full');
      if (event === 'drop' || event === 'rename') t.equal(once.exists, false);
    }
  });
}

t.test("the bill is the same, except with a tenant's own token", async (t) => {
  const bill = async (name: string, exactlyOnce: boolean, token?: string) => {
    await cluster.copy('template', name);
    const database = await open(t, name, exactlyOnce, token);
    for (const call of Object.values(kinds)) await outcomesOf(call, database, name);
    await database.query('SELECT * FROM generate_series(1, 1000)').all();
    await until(async () => (await cluster.usage(name)).rowsReturned >= 1000);
    const { executionMs: _, ...counts } = await cluster.usage(name);
    return counts;
  };
  const [plain, once, tenant] = await Promise.all([
    bill('plain', false),
    bill('once', true),
    bill('tenant', true, tokenFor([], { p: undefined })),
  ]);
  t.strictSame(once, plain);
  t.ok(tenant.rowsChanged > plain.rowsChanged);
});

t.test('a write with OR FAIL keeps its earlier rows only without the option', async (t) => {
  for (const exactlyOnce of [false, true]) {
    await cluster.copy('template', `fail-${exactlyOnce}`);
    const database = await open(t, `fail-${exactlyOnce}`, exactlyOnce);
    await t.rejects(database.exec(conflict.replace('INSERT', 'INSERT OR FAIL')), /UNIQUE/);
    t.equal(await database.query('SELECT max(id) FROM notes').value(), exactlyOnce ? 40 : 999);
  }
});
