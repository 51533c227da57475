// Plan: long

import t from 'tap';
import type { ServerId } from '../../src/base/ids.ts';
import { TokenIdentity } from '../../src/gateway/access/grant.ts';
import { requestTable } from '../../src/protocol/requests.ts';
import { isRefusal, type Role, type Row, readers, roles, rows } from '../support/access-table.ts';
import { GivenIdentity, type GivenRights, noRevocations } from '../support/identities.ts';
import { frame, request, text } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

const servers = [
  { id: 1n as ServerId, address: '127.0.0.1:9001', role: 'voter' },
  { id: 2n as ServerId, address: 'b:2', role: 'voter' },
] as const;

async function shop(): Promise<Harness> {
  const harness = new Harness({ configuration: { servers } });
  for (const name of ['shop', 'payroll']) {
    const owner = await harness.open(name);
    await owner.exec('CREATE TABLE t(x)');
    await owner.exec('INSERT INTO t VALUES (1)');
  }
  return harness;
}

/**
 * Sends the request of one table row as a client with this role, and returns the response. The
 * result is `nothing` if the request turned the connection into a peer (Raft) connection.
 */
async function responseTo(harness: Harness, role: Role, { send, first }: Row): Promise<string> {
  const client = harness.connect(new GivenIdentity(role, roles[role]));
  if (first !== true && readers.includes(role)) {
    client.send(request.open('shop'), request.prepare('SELECT * FROM t'));
    await client.expect('database');
    await client.expect('statement');
  }
  client.send(send);
  await harness.settle();
  const response = client.messages[0]?.[4] === 11 ? 'files' : show(await client.next());
  client.session.close();
  return response;
}

t.test('each kind of request is refused to those who may not send it', async (t) => {
  const missing = Object.keys(requestTable).filter(
    (kind) => !Object.keys(rows).some((name) => name.split(' ')[0] === kind),
  );
  t.strictSame(missing, []);
  let harness = await shop();
  for (const [name, row] of Object.entries(rows)) {
    for (const role of Object.keys(roles) as Role[]) {
      const { length } = harness.consensus.proposed;
      const response = await responseTo(harness, role, row);
      // Only a write or a lease can affect the response to a later request.
      const hasChanged = harness.consensus.proposed.length > length || name === 'claimLease';
      if (hasChanged && !isRefusal(response)) harness = await shop();
      t.equal(!isRefusal(response), row.allowed.includes(role), `${role}: ${name}: ${response}`);
    }
  }
});

t.test('a refusal says who may not do what, and has a code', async (t) => {
  const harness = await shop();
  const say = async (role: Role, ...messages: Buffer[]): Promise<string> => {
    const client = harness.connect(new GivenIdentity(role, roles[role]));
    for (const message of messages.slice(0, -1)) {
      client.send(message);
      await client.next();
    }
    client.send(...messages.slice(-1));
    return show(await client.next());
  };
  const insert = request.execSql('INSERT INTO t VALUES (2)');
  t.strictSame(
    [
      await say('grafana', request.open('payroll')),
      await say('grafana', request.open('shop'), insert),
      await say('grafana', request.open('new')),
      await say('shop', request.remove(2)),
      await say('admin', rows.connect?.send ?? Buffer.alloc(0)),
      await say('stranger', request.leader()),
    ],
    [
      'failure 23 grafana may not open "payroll"',
      'failure 8 grafana may only read "shop"',
      'failure 8 grafana may only read "new"',
      'failure 23 shop may not change the cluster',
      'failure 23 admin is not authorized to act as a server',
      'failure 23 stranger has no entry in the access file of this server',
    ],
  );
  t.notOk(harness.machine.replicas.has('new'));
});

t.test('a stranger is told why, and its connection closes', async (t) => {
  const harness = await shop();
  const client = harness.connect(new GivenIdentity('stranger', roles.stranger));
  t.match(await client.ask(request.leader()), /no entry/);
  t.ok(client.closed);
});

/**
 * Returns a client that has the database "shop" open, and the identity through which its
 * permissions can be changed.
 */
async function connected(harness: Harness, rights: GivenRights) {
  const identity = new GivenIdentity('shop', rights);
  const client: Client = harness.connect(identity);
  client.send(request.open('shop'));
  await client.expect('database');
  return { client, identity };
}

t.test('an open connection loses the right to write, and gets it back', async (t) => {
  const harness = await shop();
  const { client, identity } = await connected(harness, roles.shop);
  await client.prepare('INSERT INTO t VALUES (?)');
  t.equal(await client.exec('INSERT INTO t VALUES (2)'), 'result 2 1');

  identity.become(roles.grafana);
  const refusal = 'failure 8 shop may only read "shop"';
  // Reuse the same SQL, whose compiled statement the session has cached.
  t.equal(await client.exec('INSERT INTO t VALUES (2)'), refusal);
  t.equal(await client.ask(request.exec(0, [3])), refusal);
  t.equal(await client.query('SELECT count(*) FROM t'), '2');

  identity.become(roles.shop);
  t.equal(await client.ask(request.exec(0, [3])), 'result 3 1');
});

t.test('a transaction ends when the right to write is taken away', async (t) => {
  for (const moving of ['none', 'all'] as const) {
    const harness = new Harness({ moving });
    const owner = await harness.open('shop');
    await owner.exec('CREATE TABLE t(x)');
    const { client, identity } = await connected(harness, roles.shop);
    await client.exec('BEGIN IMMEDIATE');
    t.equal(await client.exec('INSERT INTO t VALUES (1)'), 'result 1 1');
    identity.become(roles.grafana);
    t.equal(await client.exec('COMMIT'), 'failure 8 shop may only read "shop"');
    t.match(await owner.exec('INSERT INTO t VALUES (2)'), /^result/, 'the write lock is free');
    t.equal(await client.query('SELECT group_concat(x) FROM t'), '2');
  }
});

t.test('an open database closes when the client may not open it any more', async (t) => {
  const harness = await shop();
  const { client, identity } = await connected(harness, roles.shop);
  await client.exec('BEGIN IMMEDIATE');
  identity.become({ databases: { payroll: 'write' } });
  t.equal(await client.query('SELECT * FROM t'), 'failure 23 shop may not open "shop"');
  t.equal(await client.query('SELECT * FROM t'), 'failure 12 no database opened');
  const other = await harness.open('shop');
  t.match(await other.exec('INSERT INTO t VALUES (2)'), /^result/);
  client.send(request.open('payroll'));
  await client.expect('database');
});

t.test('a server speaks for a user, with the rights of that user', async (t) => {
  const harness = new Harness({
    identifyGrant: (grant) => new TokenIdentity(grant, () => true, noRevocations),
    identify: (user) => new GivenIdentity(user, roles[user as Role] ?? roles.stranger),
  });
  await (await harness.open('shop')).exec('CREATE TABLE t(x)');
  const session = async (user: string) => {
    const client = harness.connect(new GivenIdentity('server', roles.server));
    client.send(frame(1, text(user), 128), request.open('shop'));
    await client.expect('empty');
    return client;
  };
  const grafana = await session('grafana');
  await grafana.expect('database');
  t.equal(await grafana.exec('DELETE FROM t'), 'failure 8 grafana may only read "shop"');
  grafana.send(frame(1, text('shop'), 128));
  t.equal(show(await grafana.next()), 'failure 23 grafana is not authorized to act as a server');
  t.match(show(await (await session('mallory')).next()), /^failure 23 mallory has no entry/);
});
