import t from 'tap';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions, show } from './harness.ts';

const delayMs = 5;

/** Sets up one client that holds the write lock, and `waiting` others that are queued for it. */
async function queueOf(waiting: number, machineLimits: HarnessOptions['machineLimits'] = {}) {
  const harness = new Harness({
    machineLimits: { commitDelay: { ms: delayMs, writers: 2 }, ...machineLimits },
    moving: 'none',
  });
  const clients: Client[] = [];
  for (let count = 0; count <= waiting; count++) clients.push(await harness.open());
  await clients[0]?.exec('CREATE TABLE t (n)');
  for (const client of clients) client.send(request.execSql('BEGIN IMMEDIATE', []));
  let ended = 0;
  /** Returns the client that holds the lock, once it has received the response to its BEGIN. */
  const next = async (): Promise<Client> => {
    const client = clients[ended++];
    if (client === undefined) throw new Error('the queue has more clients');
    await client.expect('result');
    return client;
  };
  /** Has the lock holder insert a row and send COMMIT. */
  const commitNext = async (): Promise<Client> => {
    const client = await next();
    await client.exec('INSERT INTO t VALUES (1)');
    client.send(request.execSql('COMMIT', []));
    await harness.settle();
    return client;
  };
  return { harness, next, commitNext };
}

const hasResponse = ({ messages }: Client): boolean => messages.length > 0;

t.test('commits wait while the queue is long, and end together when it is short', async (t) => {
  const { commitNext, harness } = await queueOf(3);
  const early = [await commitNext(), await commitNext()];
  t.same(early.map(hasResponse), [false, false]);
  t.equal(harness.machine.committing, false, 'the server may stay awake for the next request');
  const third = await commitNext();
  t.same([...early, third].map(hasResponse), [true, true, true]);
});

t.test('no commit waits for longer than the delay', async (t) => {
  const { commitNext, harness } = await queueOf(5);
  const first = await commitNext();
  await harness.advance(delayMs - 1);
  const second = await commitNext();
  t.same([first, second].map(hasResponse), [false, false]);
  await harness.advance(1);
  t.same([first, second].map(hasResponse), [true, true]);
});

t.test('with a delay of 0 no commit waits', async (t) => {
  const { commitNext } = await queueOf(5, { commitDelay: { ms: 0, writers: 2 } });
  t.ok(hasResponse(await commitNext()));
});

t.test('a write to another database does not wait', async (t) => {
  const { commitNext, harness } = await queueOf(5);
  const first = await commitNext();
  const other = await harness.open('other.db');
  t.equal(await other.exec('CREATE TABLE t (n)'), 'result 0 0');
  t.ok(hasResponse(first), 'the log has the transactions in their order');
});

t.test('a transaction that reads ends the delay, and the next commits have none', async (t) => {
  const { commitNext, next } = await queueOf(6);
  const first = await commitNext();
  const reader = await next();
  t.equal(await reader.query('SELECT count(*) FROM t'), '1');
  t.ok(hasResponse(first));
  await reader.exec('ROLLBACK');
  t.ok(hasResponse(await commitNext()));
});

t.test('a commit does not wait when the next writer needs its room', async (t) => {
  const { commitNext } = await queueOf(5, { maxSpeculativeTransactions: 1 });
  t.ok(hasResponse(await commitNext()));
});

t.test('commits that wait are proposed before a handover', async (t) => {
  const { commitNext, harness } = await queueOf(5);
  const first = await commitNext();
  harness.consensus.become({ transferring: true });
  t.equal(show(await first.next()), 'result 1 1');
});

t.test('commits that wait fail with the leadership, and nothing is proposed later', async (t) => {
  const { commitNext, harness } = await queueOf(5);
  const first = await commitNext();
  const before = harness.consensus.proposed.length;
  harness.consensus.loseLeadership();
  t.match(show(await first.next()), /^failure 10506/);
  await harness.advance(2 * delayMs);
  t.equal(harness.consensus.proposed.length, before);
});
