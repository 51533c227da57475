import t from 'tap';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

const ok = /^result/;
const abandoned = /^failure 12 the transaction was rolled back when its COMMIT or script failed/;
const unknown = /^failure 10 the statement may have been executed/;
const insert = 'INSERT INTO t VALUES (1)';
const count = 'SELECT count(*) FROM t';
const schema = `CREATE TABLE t (a); CREATE TABLE parent (id INTEGER PRIMARY KEY);
  CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED)`;

/** Opens the database in the way of each client that is not go-dqlite. */
const others: Record<string, (harness: Harness) => Promise<Client>> = {
  'our client': (harness) => harness.open('test.db', openFlag.plainValues),
  'a Python driver': async (harness) => {
    const client = harness.connect();
    client.send(request.client(7), request.open('test.db'));
    await client.expect('welcome');
    await client.expect('database');
    return client;
  },
};

/** Requests of which the last fails and, in SQLite, leaves a transaction open. */
const leftovers = [
  ['BEGIN', insert, 'INSERT INTO child VALUES (9)', 'COMMIT'],
  ['BEGIN CONCURRENT', insert, 'INSERT INTO child VALUES (9)', 'END'],
  ['SAVEPOINT s', insert, 'INSERT INTO child VALUES (9)', 'RELEASE s'],
  [`BEGIN; ${insert}; INSERT INTO child VALUES (9); COMMIT`],
  [`BEGIN; ${insert}; DELETE FROM misspelt; COMMIT`],
  [`BEGIN CONCURRENT; ${insert}; INSERT INTO parent VALUES ('text'); COMMIT`],
  [`SAVEPOINT s; ${insert}; DELETE FROM misspelt; RELEASE s`],
  ['BEGIN', `COMMIT; BEGIN; ${insert}; DELETE FROM misspelt`],
];

async function leave(client: Client, requests: readonly string[]): Promise<string> {
  let response = '';
  for (const sql of requests) response = await client.exec(sql);
  return response;
}

for (const moving of ['none', 'all'] as const) {
  t.test(
    `a transaction that a failure leaves takes no later write (moving: ${moving})`,
    async (t) => {
      const harness = new Harness({ moving, limits: { busyTimeoutMs: 0 } });
      const [go, other] = [await harness.open(), await harness.open()];
      await go.exec(schema);
      const { statement } = await go.prepare(insert);
      for (const requests of leftovers) {
        for (const end of ['ROLLBACK', 'BEGIN; COMMIT']) {
          // A BEGIN may also find the transaction that an earlier failure has left.
          for (let times = requests[0].startsWith('BEGIN') ? 2 : 1; times > 0; times--)
            t.match(await leave(go, requests), /^failure (787|1|20) /, requests.join(' | '));
          t.match(await other.exec('BEGIN EXCLUSIVE; COMMIT'), ok, 'the lock is free');
          t.match(await go.exec(insert), abandoned);
          t.match(await go.query(`${insert} RETURNING a`), abandoned);
          t.match(await go.query(count), abandoned);
          t.match(await go.ask(request.exec(statement)), abandoned);
          t.match(await go.exec(end), ok);
          t.equal(await go.query(count), '0');
        }
      }
    },
  );
}

t.test('a script that a limit aborts does not block its connection in the pool', async (t) => {
  const harness = new Harness();
  const go = await harness.open();
  await go.exec(schema);
  Object.assign(harness.store.limits, { transactionPages: 20 });
  const script = 'BEGIN; INSERT INTO t VALUES (?); COMMIT';
  t.match(await go.exec(script, 'x'.repeat(300_000)), /--max-transaction-pages/);
  t.match(await go.exec(insert), abandoned);
});

t.test('a script that fails inside a transaction leaves it open', async (t) => {
  const go = await new Harness().open();
  await go.exec(schema);
  await go.exec('BEGIN');
  t.match(await go.exec(`SAVEPOINT s; ${insert}; DELETE FROM misspelt`), /no such table/);
  t.match(await go.exec('COMMIT'), ok);
  t.equal(await go.query(count), '1');
});

for (const [name, open] of Object.entries(others)) {
  t.test(`${name} can repair a transaction after a failure`, async (t) => {
    const client = await open(new Harness());
    await client.exec(schema);
    for (const requests of leftovers) {
      t.match(await leave(client, requests), /^failure/);
      t.match(await client.exec('DELETE FROM child; COMMIT'), ok);
    }
    t.equal(await client.query(count), String(leftovers.length));
  });
}

/** Returns the response to the last message, which waits for a commit when leadership is lost. */
async function duringLoss(
  open: (harness: Harness) => Promise<Client>,
  messages: readonly Buffer[],
): Promise<string> {
  const harness = new Harness();
  const client = await open(harness);
  await client.exec(schema);
  harness.consensus.committing = false;
  client.send(...messages);
  await harness.settle();
  harness.consensus.loseLeadership();
  await harness.settle();
  client.messages.splice(0, messages.length - 1);
  return show(await client.next());
}

t.test('only go-dqlite gets another code for a write that it would send again', async (t) => {
  const { exec, execSql, prepare, query, querySql } = request;
  const returning = `${insert} RETURNING a`;
  const writes = [
    [execSql(insert)],
    [querySql(returning)],
    [prepare(insert), exec(0)],
    [prepare(returning), query(0)],
    [execSql(`BEGIN; ${insert}; COMMIT`)],
    [execSql('BEGIN'), execSql(`${insert}; COMMIT`)],
  ];
  const commits = [
    [execSql(`BEGIN; ${insert}`), execSql('COMMIT')],
    [execSql(`BEGIN CONCURRENT; ${insert}`), execSql('COMMIT')],
    [prepare('COMMIT'), execSql(`BEGIN; ${insert}`), exec(0)],
  ];
  const lost = 'failure 10506 leadership lost';
  const go = (harness: Harness) => harness.open();
  for (const messages of writes) t.match(await duringLoss(go, messages), unknown);
  for (const messages of commits) t.equal(await duringLoss(go, messages), lost);
  for (const [name, open] of Object.entries(others)) {
    for (const messages of [...writes, ...commits])
      t.equal(await duringLoss(open, messages), lost, name);
  }
});
