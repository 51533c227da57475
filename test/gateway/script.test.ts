import t from 'tap';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions } from './harness.ts';

async function open(options?: HarnessOptions): Promise<{ harness: Harness; client: Client }> {
  const harness = new Harness(options);
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a UNIQUE)');
  return { harness, client };
}

/**
 * Receives the response to the script `sql`. Returns the part of the script that the server
 * executed, the result code and the message.
 */
async function ran(client: Client, sql: string): Promise<readonly [string, number, string]> {
  const { code, message, taken } = await client.expect('scriptRan');
  return [Buffer.from(sql).toString('utf8', 0, taken), code, message];
}

const first = "INSERT INTO t VALUES ('ä; one');";

for (const moving of ['none', 'all'] as const) {
  t.test(`a script stops at the first error, with SQL threads for ${moving}`, async (t) => {
    const { client } = await open({ moving });
    const run = (sql: string) => {
      client.send(request.script(sql));
      return ran(client, sql);
    };
    const whole = `${first} INSERT INTO t VALUES (2) ; -- the end`;
    t.strictSame(await run(whole), [whole, 0, '']);
    const failing = "INSERT INTO t VALUES (3);INSERT INTO t VALUES ('ä; one');DELETE FROM t;";
    const unique = 'UNIQUE constraint failed: t.a';
    t.strictSame(await run(failing), ['INSERT INTO t VALUES (3);', 2067, unique]);
    t.equal(await client.query('SELECT count(*) FROM t'), '3', 'what ran before has an effect');

    await client.exec('BEGIN');
    const longer = `INSERT INTO t VALUES (4);INSERT INTO t VALUES (5);${first}DELETE FROM t;`;
    const before = 'INSERT INTO t VALUES (4);INSERT INTO t VALUES (5);';
    t.strictSame(await run(longer), [before, 2067, unique]);
    t.match(await run('nonsense; DELETE FROM t'), ['', 1, /syntax error/]);
    await client.exec('COMMIT');
    t.equal(await client.query('SELECT count(*) FROM t'), '5');
    t.match(await run('INSERT INTO t VALUES (6); SELECT 1;'), ['INSERT INTO t VALUES (6);', 1]);
    t.match(await run('INSERT INTO t VALUES (?); SELECT 1;'), ['', 25]);
  });
}

t.test(
  'another leader can continue with a script only when what ran before is committed',
  async (t) => {
    const sql = 'INSERT INTO t VALUES (1);INSERT INTO t VALUES (2);';
    const start = async () => {
      const { client, harness } = await open({ machineLimits: { maxSpeculativeTransactions: 1 } });
      harness.consensus.committing = false;
      client.send(request.script(sql));
      await harness.settle();
      t.equal(client.messages.length, 0, 'the second statement waits for the first one');
      return { client, consensus: harness.consensus };
    };
    const lost = await start();
    lost.consensus.loseLeadership();
    t.match(await ran(lost.client, sql), ['INSERT INTO t VALUES (1);', 10506, 'leadership lost']);

    const handedOver = await start();
    handedOver.consensus.become({ transferring: true });
    handedOver.consensus.commit();
    handedOver.consensus.loseLeadership();
    t.match(await ran(handedOver.client, sql), ['INSERT INTO t VALUES (1);', 10250, 'not leader']);
  },
);

t.test('a long script responds after a while, and the client sends the rest', async (t) => {
  const { client, harness } = await open({ machineLimits: { maxSpeculativeTransactions: 1 } });
  harness.consensus.committing = false;
  const sql = 'INSERT INTO t VALUES (1);INSERT INTO t VALUES (2);INSERT INTO t VALUES (3);';
  client.send(request.script(sql));
  await harness.advance(600);
  harness.consensus.committing = true;
  harness.consensus.commit();
  t.match(await ran(client, sql), ['INSERT INTO t VALUES (1);INSERT INTO t VALUES (2);', 0]);
});
