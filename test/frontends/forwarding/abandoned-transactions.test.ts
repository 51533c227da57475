// Plan: long

/**
 * A transaction that its client has given up must release the write lock at once. The servers have
 * no timeout that could release it instead, so a transaction that lingers makes the test fail.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { Application } from '../../run/application.ts';
import { program } from '../../support/daemon.ts';
import { execute, LibsqlStream, post, statement } from '../../support/libsql.ts';
import { outside } from '../../support/outside.ts';
import { sampleOf } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { HranaSocket } from '../../support/web-client.ts';

t.setTimeout(600_000);

const flags = ['--idle-transaction-timeout', '0', '--statement-timeout', '0'];
const cluster = await TestCluster.of(t, 3, flags);
const leader = await cluster.leader();
const [follower, third] = cluster.addresses.filter((address) => address !== leader.address);
const other = await connect(`dqlite://${leader.address}/app`);
t.teardown(() => other.close());
await other.exec('CREATE TABLE t (v)');

const insert = "INSERT INTO t VALUES ('abandoned')";
const counting = 'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n)';
const endless = `${counting} INSERT INTO t SELECT i FROM n WHERE i < 0`;
const never = new Promise(() => {});

/** Waits until the endless statement has run for too long to pass for a half-closed request. */
const untilRunning = () =>
  until(
    async () => {
      const sessions = await (await fetch(`http://${leader.address}/api/sessions`)).json();
      return sessions.some(({ sql, forMs }) => sql?.includes('RECURSIVE') && forMs > 50);
    },
    () => 'the statement runs',
  );

/** Checks that another client can write, and that the abandoned transaction has left nothing. */
async function isRolledBack(t, name: string): Promise<void> {
  t.equal((await other.exec('DELETE FROM t')).rowsAffected, 0, name);
}

/** Sends a request whose response nobody reads. */
function send(url: string, body: unknown) {
  const sent = httpRequest(url, { method: 'POST', headers: { connection: 'keep-alive' } });
  return sent.on('error', () => {}).end(typeof body === 'string' ? body : JSON.stringify(body));
}

const bodies = {
  'v2/pipeline': (baton, sql) => ({ baton, requests: [execute(sql)] }),
  'v3/pipeline': (baton, sql) => ({ baton, requests: [execute(sql)] }),
  'v3/cursor': (baton, sql) => ({ baton, batch: { steps: [{ stmt: statement(sql) }] } }),
};

const places = [
  ['on the leader', leader.address, leader.address],
  ['on a follower', follower, follower],
  ['behind a load balancer', follower, third],
];

for (const [at, [name, first, next]] of places.entries()) {
  t.test(`a libSQL client gives up over HTTP, ${name}`, async (t) => {
    const begin = async () => {
      const stream = new LibsqlStream(`http://${first}/app`);
      await stream.send(execute('BEGIN'), execute(insert));
      return stream.baton;
    };
    // Each place begins with a different route, so that a sample of one still has them all.
    const routes = Object.entries(bodies);
    routes.push(...routes.splice(0, at));
    for (const [route, bodyOf] of sampleOf('LIBSQL_ROUTES', routes, 1)) {
      const url = `http://${next}/app/${route}`;
      for (const last of [execute('ROLLBACK'), execute('COMMIT'), { type: 'close' }]) {
        const baton = await begin();
        await post(url, bodyOf(baton, insert));
        const response = await post(`http://${next}/app/v2/pipeline`, { baton, requests: [last] });
        t.match(response, { status: 400, body: /STREAM_EXPIRED/ });
        await isRolledBack(t, `${route}: it drops a response, and uses its old baton`);
      }

      const baton = await begin();
      const running = post(url, bodyOf(baton, endless));
      await untilRunning();
      await post(url, bodyOf(baton, 'ROLLBACK'));
      t.match(await running, { body: /OUTCOME_UNKNOWN/ });
      await isRolledBack(t, `${route}: a proxy keeps its request running`);

      const sent = send(url, bodyOf(await begin(), endless));
      await untilRunning();
      sent.destroy();
      await isRolledBack(t, `${route}: it disconnects during a statement`);
    }

    const large = 'SELECT zeroblob(8000000)';
    const sent = send(
      `http://${next}/app/v3/pipeline`,
      bodies['v3/pipeline'](await begin(), large),
    );
    await once(sent, 'response');
    sent.destroy();
    await isRolledBack(t, 'it disconnects during a response');
  });
}

t.test('only the previous baton of its own client ends a transaction', async (t) => {
  const stream = new LibsqlStream(`http://${follower}/app`);
  const replay = (baton, url = stream.url) => post(`${url}/v3/pipeline`, { baton, requests: [] });
  await stream.execute('SELECT 1');
  const portable = stream.baton;
  await stream.execute('BEGIN IMMEDIATE');
  await replay(portable);
  await isRolledBack(t, 'the response to BEGIN was dropped');
  for (const sql of [insert, 'COMMIT'])
    t.match(await stream.execute(sql), { code: 'TRANSACTION_LOST' }, 'the latest baton says so');

  await stream.execute('BEGIN');
  const oldest = stream.baton;
  await stream.execute(insert);
  const previous = stream.baton;
  await stream.execute(insert);
  await replay(oldest);
  await replay(previous, `${stream.url}2`);
  await stream.execute('COMMIT');
  t.equal((await other.exec('DELETE FROM t')).rowsAffected, 2);
});

/** Each client begins a transaction, and returns how to send a statement and how to give up. */
const clients = {
  async 'the dqlite protocol'() {
    const connection = await SqlConnection.open(leader.process.port, 'app');
    await connection.exec(`BEGIN; ${insert}`);
    return [(sql) => connection.exec(sql).catch(() => {}), () => connection.close()];
  },
  async 'a WebSocket'() {
    const client = await HranaSocket.withStream(`ws://${follower}/app`);
    for (const sql of ['BEGIN', insert]) await client.value(sql);
    return [(sql) => client.value(sql), () => client.socket.terminate()];
  },
  async 'dqlited sql'() {
    const shell = spawn(...outside(program, ['sql', '--servers', follower, 'app']));
    shell.stdin.write(`BEGIN; ${insert}; SELECT 1;\n`);
    await once(shell.stdout, 'data');
    return [(sql) => shell.stdin.write(`${sql};\n`), () => shell.kill('SIGINT')];
  },
  async 'transaction() of the client'() {
    const controller = new AbortController();
    const tx = await new Promise((begun) => {
      const run = (tx) => tx.exec(insert).then(() => begun(tx) ?? never);
      void other.transaction(run, { signal: controller.signal });
    });
    return [(sql) => tx.exec(sql).catch(() => {}), () => controller.abort()];
  },
  async 'a session of the client'() {
    const controller = new AbortController();
    const database = await connect(`dqlite://${follower}/app`);
    t.teardown(() => database.close());
    const session = await database.reserve({ signal: controller.signal });
    await session.exec(`BEGIN; ${insert}`);
    return [(sql) => session.exec(sql).catch(() => {}), () => controller.abort()];
  },
};

for (const [name, begin] of Object.entries(clients)) {
  t.test(`${name} gives up`, async (t) => {
    for (const isRunning of [false, true]) {
      const [run, giveUp] = await begin();
      if (isRunning) {
        run(endless);
        await untilRunning();
      }
      giveUp();
      await isRolledBack(t, isRunning ? 'during a statement' : 'between statements');
    }
  });
}

t.test('a script over HTTP is canceled', async (t) => {
  for (const address of [leader.address, follower]) {
    const sent = send(`http://${address}/app`, `${insert}; ${endless}`);
    await untilRunning();
    sent.destroy();
    await isRolledBack(t, address);
  }
});

t.test('a program under dqlited run is killed', async (t) => {
  const application = await Application.start(t, [follower]);
  await application.run('BEGIN IMMEDIATE', insert);
  process.kill(application.processId, 'SIGKILL');
  await isRolledBack(t, 'its transaction has ended');
});

t.test("the client's callback cannot continue after its transaction was given up", async (t) => {
  const database = await connect(`dqlite://${follower}/app`, { connections: 1 });
  t.teardown(() => database.close());
  await database.exec('CREATE TEMP TABLE mine (v)');
  const late = async (tx) => {
    await tx.exec(insert);
    await isRolledBack(t, 'the timeout releases the lock');
    await t.rejects(tx.exec(insert), { code: 'timeout' });
  };
  await t.rejects(database.transaction(late, { timeoutMs: 1000 }), { code: 'timeout' });
  t.strictSame(await database.query('SELECT * FROM mine'), [], 'the session survives');

  const controller = new AbortController();
  const reading = async (tx) => {
    await tx.exec(insert);
    for await (const _ of tx.query(`${counting} SELECT i FROM n`)) {
      if (controller.signal.aborted) continue;
      controller.abort();
      await isRolledBack(t, 'unread rows do not delay the rollback');
    }
  };
  const { signal } = controller;
  await t.rejects(database.transaction(reading, { signal }), { code: 'aborted' });
  await isRolledBack(t, 'nothing was written afterwards');
});
