// Plan: long

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import {
  connect,
  connectCluster,
  type ReservedSession,
  type UsageTotals,
} from '../../src/client/index.ts';
import { askServer } from '../../src/wire/queries/cluster.ts';
import { dialWithNode } from '../../src/wire/socket.ts';
import { auditOf } from '../support/audit.ts';
import { dqlited } from '../support/command-line.ts';
import { LibsqlStream, statement } from '../support/libsql.ts';
import { suspend } from '../support/suspend.ts';
import { type Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ask, HranaSocket } from '../support/web-client.ts';

type Counts = Omit<UsageTotals, 'executionMs'>;

/** With this interval, counts reach the leader only when something else makes a member send them. */
const never = ['--usage-interval', '1h'];
const intervalMs = 200;
const often = ['--usage-interval', `${intervalMs}ms`];
const read = 'SELECT 1 FROM counters';
const write = 'UPDATE counters SET value = value + 1';
/** The rows of `counters`, which `read` returns and `write` changes. */
const rows = 3;
const schema = 'CREATE TABLE counters (value); INSERT INTO counters VALUES (0), (0), (0)';

const cluster = await TestCluster.empty(t);
for (let id = 1; id <= 3; id++) await cluster.add(id, never);
await cluster.untilRoles({ voter: 3 });
await cluster.untilApplied();
const servers = cluster.addresses;
const client = await connectCluster({ servers });
t.teardown(() => client.close());

const command = (...args: string[]) => dqlited(['database', ...args, '-s', servers.join()]);
const countsIn = ({ rowsChanged, rowsReturned, statements }: Counts): Counts => ({
  statements,
  rowsReturned,
  rowsChanged,
});
const metered = async (name: string): Promise<Counts> => countsIn(await client.usage(name));
const countsOf = (reads: number, writes: number, others = 0): Counts => ({
  statements: 2 + reads + writes + others,
  rowsReturned: rows * reads,
  rowsChanged: rows * (1 + writes),
});
const audited = (database: string) =>
  cluster.nodes
    .flatMap(({ process }) => auditOf(process.log(), 'database dropped') as (Counts & object)[])
    .filter((record) => 'database' in record && record.database === database);

/** Has a member send all the counts that it has queued. */
async function sendUsageOf(address: string): Promise<void> {
  const request = { kind: 'sendUsage', format: 0n, filename: '' } as const;
  await askServer(address, request, 'empty', AbortSignal.timeout(60_000), dialWithNode);
}

async function create(name: string): Promise<void> {
  await client.database(name).exec(schema);
}

async function post({ address }: Node, path: string, body: string): Promise<void> {
  const response = await ask(`http://${address}/${path}`, { body });
  if (response.status !== 200) throw new Error(response.body);
}

async function readEverywhere(name: string): Promise<void> {
  for (const node of cluster.running) await post(node, name, read);
}

async function follower(): Promise<Node> {
  const leader = await cluster.leader();
  return cluster.running.find((node) => node !== leader) as Node;
}

/** Waits until the meter shows `wanted`, and then returns what it shows. */
async function settled(name: string, wanted: Counts): Promise<Counts> {
  const isReached = async () => (await metered(name)).statements >= wanted.statements;
  await until(isReached, () => `${name} reaches ${JSON.stringify(wanted)}`, 0.2);
  await pause(2 * intervalMs);
  return metered(name);
}

t.test('a drop reports and audits what no member has sent yet', async (t) => {
  const drops: Record<string, (name: string) => Promise<Counts | undefined>> = {
    client: async (name) => countsIn((await client.drop(name)) as Counts),
    async http(name) {
      const url = `http://${(await follower()).address}/v1/namespaces/${name}`;
      return countsIn(JSON.parse((await ask(url, { method: 'DELETE' })).body).totals);
    },
    async command(name) {
      const { err } = await command('drop', name, '--yes');
      const [, ...found] = /(\d+) statements, (\d+) rows returned, (\d+) changed/.exec(err) ?? [];
      const [statements, rowsReturned, rowsChanged] = found.map(Number);
      return { statements, rowsReturned, rowsChanged };
    },
  };
  for (const [how, drop] of Object.entries(drops)) {
    await create('gone');
    await readEverywhere('gone');
    t.strictSame(await drop('gone'), countsOf(3, 0), how);
  }
  t.strictSame(audited('gone').map(countsIn), Array(3).fill(countsOf(3, 0)));

  await create('raw');
  await readEverywhere('raw');
  await client.database('raw').exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
  t.match(audited('raw'), [{ rowsReturned: 3 * rows }], 'a drop in SQL');
});

t.test('a read that makes a follower catch up counts for the database that it reads', async (t) => {
  const node = await follower();
  await create('reused');
  await post(node, 'reused', read);
  const stream = await HranaSocket.withStream(`ws://${node.address}/reused`);
  await stream.value(read);
  suspend(node.process.processId);
  const answer = stream.value(read);
  await client.drop('reused');
  await create('reused');
  process.kill(node.process.processId, 'SIGCONT');
  t.equal(await answer, '1');
  stream.socket.close();
  t.match(await client.drop('reused'), countsOf(1, 0));
});

t.test('a copy and a new name start at zero, and an import changes nothing', async (t) => {
  const file = join(cluster.base, 'copy.db');
  await create('first');
  await readEverywhere('first');
  await client.copy('first', 'copy');
  await dqlited(['dump', 'copy', file, '-s', servers.join()]);
  const load = ['import', 'first', file, '--yes', '-s', servers.join()];
  t.match(await dqlited(load), { code: 0 });
  t.match(await command('rename', 'first', 'second'), { err: 'first: 5 statements, 9 rows' });
  for (const name of ['copy', 'second']) t.match(await client.drop(name), { statements: 0 }, name);
});

t.test(
  'the script that creates a database is counted, also under a name that was used',
  async (t) => {
    const { address } = await cluster.leader();
    // This session keeps the name open across the drop.
    const holder = await connect({ servers: [address], database: 'scripted' });
    t.teardown(() => holder.close());
    await holder.query('SELECT 1');
    for (const _ of ['new name', 'used name']) {
      t.equal((await ask(`http://${address}/scripted`, { body: schema })).status, 200);
      await sendUsageOf(address);
      t.match(await metered('scripted'), { rowsChanged: rows });
      await client.drop('scripted');
    }
  },
);

t.test('execution time leaves out the wait for the lock', async (t) => {
  const heldMs = 1000;
  await create('waits');
  const database = client.database('waits');
  const holder = await database.reserve();
  await holder.exec('BEGIN IMMEDIATE');
  const waiting = post(await follower(), 'waits', write);
  await pause(heldMs);
  await holder.exec('COMMIT');
  holder.release();
  await waiting;
  const totals = (await client.drop('waits')) as UsageTotals;
  t.ok(totals.executionMs > 0 && totals.executionMs < heldMs / 2, `${totals.executionMs} ms`);
});

t.test('nothing is lost when all servers stop at once', async (t) => {
  await create('app');
  await readEverywhere('app');
  t.strictSame(await client.usage('app'), {
    statements: 0,
    rowsReturned: 0,
    rowsChanged: 0,
    executionMs: 0,
  });
  await cluster.stop();
  await Promise.all(cluster.nodes.map((node) => cluster.start(node, never)));
  t.strictSame(await metered('app'), countsOf(3, 0));
  await cluster.untilApplied();
});

t.test('the meter equals the counts of the clients through transfers and restarts', async (t) => {
  await client.configure('app', { transactions: 'concurrent' });
  const done = { reads: 3, writes: 0, others: 0 };
  const direct = await connect({ servers, database: 'app' });
  const spread = await connect({ servers, database: 'app', readFrom: 'all' });
  t.teardown(() => [direct, spread].map((database) => database.close()));
  const expectOk = (outcome: unknown): void => {
    if (/"code"|"closed"/.test(JSON.stringify(outcome))) throw new Error(JSON.stringify(outcome));
  };
  const steps = ['BEGIN', read, write, 'COMMIT'].map((sql) => ({ stmt: statement(sql) }));
  // With a signal, a read is not pipelined. The client repeats a pipelined read if it is slow.
  const alone = { signal: new AbortController().signal };
  /** Each of these reads once and writes once, and returns the number of its other statements. */
  const visits: ((node: Node) => Promise<number | undefined>)[] = [
    async () => void (await Promise.all([direct.query(read, [], alone), direct.exec(write)])),
    async () => void (await Promise.all([spread.query(read, [], alone), spread.exec(write)])),
    async (node) => void (await Promise.all([read, write].map((sql) => post(node, 'app', sql)))),
    async (node) => void (await post(node, 'app', `${read}; ${write}`)),
    async ({ address }) => {
      const stream = new LibsqlStream(`http://${address}/app`);
      expectOk(await stream.send({ type: 'batch', batch: { steps } }, { type: 'close' }));
      return 2;
    },
    async ({ address }) => {
      const socket = await HranaSocket.withStream(`ws://${address}/app`);
      for (const sql of [read, write]) expectOk(await socket.value(sql));
      socket.socket.close();
    },
  ];
  const visitAll = () =>
    Promise.all(
      cluster.running.flatMap((node) =>
        visits.map(async (visit) => {
          const others = await visit(node);
          done.others += others ?? 0;
          done.reads++;
          done.writes++;
        }),
      ),
    );
  let last = await metered('app');
  const checkRises = async (when: string): Promise<void> => {
    const now = await metered('app');
    t.ok(now.statements >= last.statements, `${when}: ${last.statements}, ${now.statements}`);
    last = now;
  };
  const transfer = async (): Promise<void> => {
    let isOver = false;
    const load = async (): Promise<void> => {
      do await visitAll();
      while (!isOver);
    };
    const to = BigInt((await follower()).id);
    const moved = pause(30).then(() => cluster.members.transfer(to));
    await Promise.all([load(), moved.finally(() => (isOver = true))]);
  };
  for (const node of cluster.nodes) {
    await transfer();
    await checkRises('a transfer');
    await node.process.stop();
    await visitAll();
    await cluster.start(node, often);
    await cluster.untilApplied();
    await visitAll();
    await checkRises('a restart');
  }
  const wanted = countsOf(done.reads, done.writes, done.others);
  t.strictSame(await settled('app', wanted), wanted);
  t.match(await direct.query('SELECT value FROM counters'), [{ value: done.writes }]);
});

t.test('a transaction that is replayed after a conflict or a transfer counts once', async (t) => {
  await create('replayed');
  const steps = ['BEGIN CONCURRENT', read, write, 'COMMIT'].map((sql) => ({
    stmt: statement(sql),
  }));
  /** Calls `disturb` while the batch has run all but its COMMIT, which waits for `holder`. */
  const replay = async (disturb: (holder: ReservedSession, node: Node) => Promise<unknown>) => {
    const [leader, node] = [await cluster.leader(), await follower()];
    const holder = await client.database('replayed').reserve();
    await holder.exec('BEGIN IMMEDIATE');
    const stream = new LibsqlStream(`http://${node.address}/replayed`);
    const sent = stream.send({ type: 'batch', batch: { steps } }, { type: 'close' });
    let sessions = '';
    const isWaiting = async (): Promise<boolean> => {
      sessions = (await dqlited(['sessions', '--json', '--data-dir', leader.directory])).out;
      return /"waitsFor": ?"the write lock/.test(sessions);
    };
    await until(isWaiting, () => `the batch waits for the lock: ${sessions}`, 0.1);
    await disturb(holder, node);
    t.notMatch(JSON.stringify(await sent), '"code"');
    holder.release();
  };
  await replay((holder) => holder.exec(`${write}; COMMIT`));
  t.strictSame(await settled('replayed', countsOf(1, 2, 4)), countsOf(1, 2, 4), 'a conflict');
  await replay((_, node) => cluster.members.transfer(BigInt(node.id)));
  t.strictSame(await settled('replayed', countsOf(2, 3, 7)), countsOf(2, 3, 7), 'a transfer');
});

t.test(
  'the command, the route and the list agree, and an idle cluster writes nothing',
  async (t) => {
    const totals = await client.usage('replayed');
    const { address } = await follower();
    const route = (name: string) => ask(`http://${address}/v1/namespaces/${name}/usage`);
    t.strictSame(JSON.parse((await route('replayed')).body), totals);
    t.equal((await route('absent')).status, 404);
    const { out } = await command('usage', 'r*ed', '--json');
    t.strictSame(JSON.parse(out), [{ name: 'replayed', ...totals }]);
    t.match(await command('usage'), {
      out: /^NAME +STATEMENTS.*\napp .*\nreplayed +14 +6 +12 .*\n$/,
    });
    t.match(await command('usage', 'absent*'), { code: 1, err: 'no database matches' });
    await t.rejects(client.usage('absent'), /there is no database/);
    const lastIndex = async () => (await cluster.status(await cluster.leader())).lastIndex;
    const before = await lastIndex();
    await pause(5 * intervalMs);
    t.equal(await lastIndex(), before);
  },
);

t.test('a kill loses only the last interval of that member, and a removal nothing', async (t) => {
  await create('kept');
  await readEverywhere('kept');
  await settled('kept', countsOf(3, 0));
  const killed = await cluster.leader();
  await readEverywhere('kept');
  await cluster.kill([killed]);
  const after = await settled('kept', countsOf(5, 0));
  const possible = [countsOf(5, 0), countsOf(6, 0)];
  t.ok(
    possible.some((counts) => isDeepStrictEqual(counts, after)),
    JSON.stringify(after),
  );

  await cluster.start(killed, never);
  await cluster.untilApplied();
  await post(killed, 'kept', read);
  await cluster.members.remove(BigInt(killed.id));
  await cluster.kill([killed]);
  t.equal((await metered('kept')).statements, after.statements + 1);
});
