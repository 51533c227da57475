import t from 'tap';
import { Harness } from './harness.ts';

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
