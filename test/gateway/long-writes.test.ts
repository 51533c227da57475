import t, { type Test } from 'tap';
import { request } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

/**
 * An expression that evaluates to 0, but takes enough steps to move the statement to an SQL thread.
 */
const slowZero =
  '(WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000) SELECT min(i) - 1 FROM n)';

const values = 'SELECT (SELECT max(v) FROM total), (SELECT v FROM small)';

interface World {
  readonly harness: Harness;
  readonly long: Client;
  readonly short: Client;
}

async function open(threadDelayMs = 100): Promise<World> {
  const harness = new Harness({ moving: 'long', threadDelayMs });
  const long = await harness.open();
  await long.exec('CREATE TABLE total(v); INSERT INTO total VALUES (5); CREATE TABLE small(v)');
  return { harness, long, short: await harness.open() };
}

/**
 * Has the `short` client write while the `long` client's statement runs on an SQL thread. Returns
 * the two final values.
 */
async function runBeside(t: Test, world: World, sql: readonly [string, string]): Promise<string> {
  const { harness, long, short } = world;
  long.send(request.execSql(sql[0], []));
  // Stop at 250 ms, while the long statement is on the SQL thread: the thread is ready at 100 ms,
  // receives the statement at 200 ms, and its response arrives at 300 ms.
  await harness.advance(250);
  t.match(await short.exec(sql[1]), /^result/);
  t.equal(long.messages.length, 0, 'the long write has not ended');
  await harness.advance(900);
  t.match(show(await long.next()), /^result/);
  t.equal(await ask(world, 'PRAGMA integrity_check'), 'ok');
  return ask(world, values);
}

/** Runs a query and advances the clock, in case the query needs a thread. */
async function ask({ harness, short }: Pick<World, 'harness' | 'short'>, sql: string) {
  short.send(request.querySql(sql, []));
  await harness.advance(10_000);
  return short.rows();
}

t.test('others write while a long write runs on an SQL thread', async (t) => {
  const world = await open();
  const update = `UPDATE total SET v = v + 1 + ${slowZero}`;
  t.equal(await runBeside(t, world, [update, 'INSERT INTO small VALUES (1)']), '6|1');
});

t.test('a long write runs again when others have changed what it has read', async (t) => {
  const world = await open();
  const update = `UPDATE total SET v = (SELECT count(*) FROM small) + ${slowZero}`;
  const insert = 'INSERT INTO small SELECT v FROM total';
  // The result must match a serial order: `1|5` if the INSERT comes first, or `0|0` if the UPDATE
  // does. If neither write saw the other, it would be `0|5`.
  t.equal(await runBeside(t, world, [update, insert]), '1|5');
});

t.test('a long write runs again when others have made the database larger', async (t) => {
  const world = await open();
  const [a, b] = ['a'.repeat(9000), 'b'.repeat(9000)];
  const insert = `INSERT INTO total SELECT '${a}' || ${slowZero}`;
  t.equal(await runBeside(t, world, [insert, `INSERT INTO small VALUES ('${b}')`]), `${a}0|${b}`);
});

t.test('two long writes run one after the other', async (t) => {
  const { harness, long, short } = await open();
  for (const client of [long, short])
    client.send(request.execSql(`UPDATE total SET v = 2 * v + ${slowZero}`, []));
  await harness.advance(2000);
  for (const client of [long, short]) t.match(show(await client.next()), /^result/);
  t.equal(await ask({ harness, short }, 'SELECT v FROM total'), '20');
});

t.test('a write that takes long gets the lock, and others wait', async (t) => {
  const { harness, long, short } = await open(700);
  long.send(request.execSql(`UPDATE total SET v = v + 1 + ${slowZero}`, []));
  // Stop at 1.8 s, while the long statement is on the SQL thread: the thread is ready at 0.7 s,
  // receives the statement at 1.4 s, and its response arrives at 2.1 s.
  await harness.advance(1800);
  short.send(request.execSql('INSERT INTO small SELECT v FROM total', []));
  await harness.settle();
  t.same([long.messages.length, short.messages.length], [0, 0]);
  await harness.advance(400);
  for (const client of [long, short]) t.match(show(await client.next()), /^result/);
  t.equal(await ask({ harness, short }, values), '6|6');
});

t.test('a write that takes long runs again when the database has grown meanwhile', async (t) => {
  const { harness, long, short } = await open(700);
  long.send(request.execSql(`UPDATE total SET v = v + 1 + ${slowZero}`, []));
  await harness.advance(1000);
  t.match(await short.exec(`INSERT INTO small VALUES ('${'x'.repeat(9000)}')`), /^result/);
  await harness.advance(900);
  short.send(request.execSql('UPDATE small SET v = (SELECT v FROM total)', []));
  await harness.advance(10_000);
  for (const client of [long, short]) t.match(show(await client.next()), /^result/);
  t.equal(await ask({ harness, short }, values), '6|6');
});
