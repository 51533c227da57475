import t from 'tap';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness } from './harness.ts';

const sql = 'SELECT max(a) FROM t';

/** Creates a leader and a follower whose table contains the value 1. */
async function setUp() {
  const leader = new Harness({ moving: 'none' });
  const follower = new Harness({ moving: 'none', following: true });
  follower.consensus.loseLeadership();
  let questions = 0;
  let sent = 0;
  follower.askLeader = async () => {
    questions++;
    return leader.machine.newestEntry;
  };
  const writer = await leader.open();
  const write = (value: number) => writer.exec('INSERT INTO t VALUES (?)', value);
  /** Replicates the leader's new entries to the follower. */
  const replicate = () => {
    for (const command of leader.consensus.proposed.slice(sent)) {
      follower.consensus.commitForeign(command);
      sent++;
    }
  };
  await writer.exec('CREATE TABLE t (a)');
  await write(1);
  replicate();
  const reader = await follower.open('test.db', openFlag.readsAnywhere);
  return { follower, leader, reader, replicate, write, questions: () => questions };
}

async function accept(client: Client, maxStalenessMs: number, atLeast = 0): Promise<void> {
  client.send(request.accept(maxStalenessMs, atLeast));
  await client.expect('empty');
}

t.test('a follower responds when it has applied what the leader has acknowledged', async (t) => {
  const { reader, replicate, write } = await setUp();
  t.equal(await reader.query(sql), '1');
  await write(2);
  reader.send(request.querySql(sql));
  t.equal(await reader.next(), undefined, 'it waits');
  replicate();
  t.equal(await reader.rows(), '2');
});

t.test('a statement is compiled with the newest schema, too', async (t) => {
  const { leader, reader, replicate } = await setUp();
  await (await leader.open()).exec('CREATE TABLE later (a)');
  reader.send(request.prepare('SELECT * FROM later'), request.querySql('SELECT * FROM later'));
  t.equal(await reader.next(), undefined, 'it waits');
  replicate();
  await reader.expect('statement');
  t.equal(await reader.rows(), '');
});

t.test('reads that wait share one question', async (t) => {
  const { follower, questions } = await setUp();
  const readers = await Promise.all(
    Array.from({ length: 10 }, () => follower.open('test.db', openFlag.readsAnywhere)),
  );
  for (const reader of readers) reader.send(request.querySql(sql));
  for (const reader of readers) t.equal(await reader.rows(), '1');
  // Ten reads need only two requests to the leader. The first read sends one, and the other nine
  // share the second, because they arrived after the first was sent.
  t.equal(questions(), 2);
});

t.test('a follower shows nothing that the leader does not show yet', async (t) => {
  const { follower, leader, reader, replicate, write } = await setUp();
  const old = leader.machine.newestEntry;
  await write(2);
  replicate();
  const { askLeader } = follower;
  // Make the leader report an old entry as its latest, which makes the follower ask again. Delay
  // each response by 10 ms, or those retries would loop forever without the virtual clock
  // advancing.
  follower.askLeader = () =>
    new Promise((resolve) => void follower.clock.after(10, () => resolve(old)));
  reader.send(request.querySql(sql));
  await follower.advance(100);
  t.equal(await reader.next(), undefined, 'it waits');
  follower.askLeader = askLeader;
  await follower.advance(10);
  t.equal(await reader.rows(), '2');
});

t.test('a transaction reads what is the newest at its first read', async (t) => {
  const { reader, replicate, write } = await setUp();
  await reader.exec('BEGIN');
  await write(2);
  reader.send(request.querySql(sql));
  t.equal(await reader.next(), undefined, 'it waits');
  replicate();
  t.equal(await reader.rows(), '2');
  await write(3);
  replicate();
  t.equal(await reader.query(sql), '2');
  await reader.exec('COMMIT');
  t.equal(await reader.query(sql), '3');
});

t.test('old data is read without a question, until it is too old', async (t) => {
  const { follower, questions, reader, replicate, write } = await setUp();
  t.equal(await reader.query(sql), '1');
  await accept(reader, 500);
  await write(2);
  t.equal(await reader.query(sql), '1');
  t.equal(questions(), 1);
  await follower.advance(501);
  reader.send(request.querySql(sql));
  t.equal(await reader.next(), undefined, 'it waits');
  replicate();
  t.equal(await reader.rows(), '2');
});

t.test('a read waits for the entry that the client names', async (t) => {
  const { leader, reader, replicate, write } = await setUp();
  t.equal(await reader.query(sql), '1');
  await write(2);
  await accept(reader, 60_000, leader.machine.newestEntry.index);
  reader.send(request.querySql(sql));
  t.equal(await reader.next(), undefined, 'it waits');
  replicate();
  t.equal(await reader.rows(), '2');
});

t.test('a follower leaves everything else to the leader', async (t) => {
  const { follower, reader } = await setUp();
  follower.consensus.latest = { ...follower.consensus.latest, leader: undefined };
  for (const text of ['INSERT INTO t VALUES (2)', 'CREATE TABLE u (a)', 'BEGIN IMMEDIATE']) {
    t.match(await reader.exec(text), /^failure 10250/, text);
  }
  t.equal(await reader.query(sql), '1', 'the session goes on');
  for (const [name, flags] of [
    ['new', openFlag.readsAnywhere],
    ['test.db', 0n],
  ] as const) {
    const other = follower.connect();
    other.send(request.open(name, flags));
    t.match(await other.next(), { kind: 'failure', code: 10250 }, name);
  }
});

t.test('a read fails when the leader does not respond', async (t) => {
  const { follower, reader } = await setUp();
  follower.askLeader = () => new Promise(() => {});
  reader.send(request.querySql(sql));
  await follower.advance(999);
  t.equal(await reader.next(), undefined);
  await follower.advance(6000);
  t.match(await reader.next(), { kind: 'failure', code: 10250 });
});

t.test('a client opens its database again when the follower becomes the leader', async (t) => {
  const { follower, reader } = await setUp();
  t.equal(await reader.query(sql), '1');
  follower.consensus.lead();
  t.match(await reader.query(sql), /^failure 12 no database/);
  reader.send(request.open('test.db', openFlag.readsAnywhere));
  await reader.expect('database');
  t.match(await reader.exec('INSERT INTO t VALUES (2)'), /^result/);
});
