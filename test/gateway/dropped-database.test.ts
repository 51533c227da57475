import t from 'tap';
import { importScratchOf } from '../../src/protocol/internal-files.ts';
import { request } from '../support/wire.ts';
import { Harness, show } from './harness.ts';

const drop = 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT';
const users = 'CREATE TABLE users (id INTEGER PRIMARY KEY, name);';
const orders = 'CREATE TABLE orders (id INTEGER PRIMARY KEY, item);';
const locked = 'failure 517 database is locked';
const ok = /^result/;

async function start(moving: 'none' | 'long' | 'all') {
  const harness = new Harness({ moving, limits: { busyTimeoutMs: 0 } });
  const [old, other] = [await harness.open(), await harness.open()];
  await other.exec(`${users} ${orders}`);
  return { harness, old, other };
}

for (const moving of ['none', 'long', 'all'] as const) {
  for (const begin of ['BEGIN', 'BEGIN CONCURRENT']) {
    t.test(`${begin} leaves no dropped schema in its connection (moving: ${moving})`, async (t) => {
      const { old, other } = await start(moving);
      await other.exec("INSERT INTO users VALUES (1, 'ann')");
      await old.exec(begin);
      await old.query('SELECT * FROM users');
      await other.exec(drop);
      t.notMatch(await old.exec("INSERT INTO orders (item) VALUES ('pen')"), ok);
      await old.query('SELECT * FROM users');
      await old.exec('ROLLBACK');
      // The schema cookie is the same again, but the tables have exchanged their root pages.
      await other.exec(`${orders} ${users}`);
      t.match(await old.exec("INSERT INTO orders (item) VALUES ('tea')"), ok);
      t.equal(await other.query('SELECT item FROM orders'), 'tea');
      t.equal(await other.query('SELECT count(*) FROM users'), '0');
    });
  }

  t.test(`a transaction does not continue in the next database (moving: ${moving})`, async (t) => {
    const { old, other } = await start(moving);
    await old.exec('BEGIN');
    t.equal(await old.query('SELECT count(*) FROM users'), '0');
    await other.exec(`${drop}; ${users} ${orders}`);
    t.equal(await old.exec("INSERT INTO users VALUES (1, 'ann')"), locked);
    await old.exec('ROLLBACK');
    t.equal(await other.query('SELECT count(*) FROM users'), '0');
  });
}

t.test('a concurrent transaction does not commit into the next database', async (t) => {
  const { harness, old, other } = await start('none');
  await old.exec('BEGIN CONCURRENT');
  t.match(await old.exec("INSERT INTO users VALUES (1, 'ann')"), ok);
  await other.exec(`${drop}; ${users} ${orders}`);
  t.equal(await old.exec('COMMIT'), locked);
  t.equal(await other.query('SELECT count(*) FROM users'), '0');
  const replica = harness.machine.replicas.get('test.db');
  t.strictSame([...harness.gateway.shared.conflictsOf(replica)], [], 'nor counts against it');
});

t.test('a session is outdated until its first request to the next database', async (t) => {
  const { harness, old, other } = await start('none');
  const outdated = () => harness.gateway.sessions().map(({ isOutdated }) => isOutdated === true);
  t.strictSame(outdated(), [false, false]);
  await other.exec(drop);
  await other.exec(users);
  t.strictSame(outdated(), [true, false]);
  await old.query('SELECT * FROM users');
  t.strictSame(outdated(), [false, false]);
  const { reads, writes } = harness.gateway.shared.useOf(harness.machine.replicas.get('test.db'));
  t.strictSame({ reads, writes }, { reads: 1, writes: 1 });
});

const family = `${users} CREATE TABLE orders (user REFERENCES users ON DELETE CASCADE);
  INSERT INTO users VALUES (1, 'ann'); INSERT INTO orders VALUES (1)`;
const replace = "REPLACE INTO users VALUES (1, 'Ann')";

for (const begins of [false, true]) {
  for (const isCommitted of [true, false]) {
    const when = `${begins ? 'in a transaction' : 'alone'}, ${isCommitted ? 'after' : 'before'} the commit`;
    t.test(`a write uses the settings of a database that took a free name (${when})`, async (t) => {
      const { harness, old, other } = await start('none');
      await other.exec(drop);
      t.match(await old.exec(replace), /no such table/);
      await other.exec(`BEGIN IMMEDIATE; ${family}`);
      if (begins) old.send(request.execSql('BEGIN'));
      await harness.settle();
      harness.consensus.committing = false;
      other.send(request.execSql('COMMIT'));
      await harness.settle();
      harness.machine.settings.set('test.db', 'foreign-keys', 'off');
      if (isCommitted) harness.consensus.commit();
      await harness.settle();
      old.send(
        request.execSql(begins ? `${replace}; COMMIT` : `BEGIN IMMEDIATE; ${replace}; COMMIT`),
      );
      await harness.settle();
      harness.consensus.committing = true;
      harness.consensus.commit();
      await harness.settle();
      const reader = await harness.open();
      t.equal(await reader.query('SELECT name, count(*) FROM users, orders'), 'Ann|1');
    });
  }
}

t.test('the connection that creates a database keeps its foreign keys', async (t) => {
  const { harness, other } = await start('none');
  harness.machine.settings.set('test.db', 'foreign-keys', 'off');
  await harness.settle();
  t.equal(await other.query('PRAGMA foreign_keys'), '1');
});

const scratch = importScratchOf('test.db');

for (const moving of ['none', 'all'] as const) {
  t.test(`a drop removes the copy of an import, and stops it (moving: ${moving})`, async (t) => {
    const { harness, other } = await start(moving);
    const importer = await harness.open(scratch);
    await importer.exec(`${users} BEGIN; INSERT INTO users VALUES (1, 'ann')`);
    t.match(await other.exec(drop), ok);
    t.match(show(await importer.next()), /has been dropped meanwhile/);
    t.notOk(harness.machine.replicas.has(scratch));
  });
}

t.test('a new database does not inherit the copy of an import into a free name', async (t) => {
  const harness = new Harness();
  const importer = await harness.open(scratch);
  await importer.exec(users);
  importer.session.close();
  t.ok(harness.machine.replicas.has(scratch));
  t.match(await (await harness.open()).exec(orders), ok);
  t.notOk(harness.machine.replicas.has(scratch));
});

t.test('a drop closes the idle connections of its database, and no others', async (t) => {
  const { harness, old, other } = await start('none');
  await (await harness.open('neighbor')).exec(users);
  for (const name of ['test.db', 'neighbor']) (await harness.open(name)).session.close();
  old.session.session.park(false);
  const { connectionPool } = harness.gateway.shared;
  t.equal(connectionPool.size, 2);
  await other.exec(drop);
  await harness.settle();
  t.equal(connectionPool.size, 1);
  t.ok(old.session.session.ended, 'a session that waits for its next client ends too');
});

t.test('a database that is dropped while a reader pins it leaves with that reader', async (t) => {
  const { harness, old, other } = await start('none');
  const name = other.session.session.open.name;
  const image = harness.machine.replicas.get(name).database.pinCommitted();
  await other.exec(drop);
  for (const client of [old, other]) client.session.close();
  await harness.settle();
  t.ok(harness.machine.replicas.has(name));
  image.release();
  await harness.settle();
  t.notOk(harness.machine.replicas.has(name));
});
