// Plan: long

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { allIsWell } from '../../src/cli/output/cluster-text.ts';
import { connect } from '../../src/client/index.ts';
import { browserProgram } from '../suites/interop/tools.ts';
import { browserFor } from '../support/browser.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { InjectedDaemon, noStrace } from '../support/injected-daemon.ts';
import { repeatStatements } from '../support/repeat-statements.ts';
import { lastingPort } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { TokenSigner } from '../support/tokens.ts';
import { until } from '../support/until.ts';
import { ask } from '../support/web-client.ts';

t.setTimeout(600_000);

const cluster = await TestCluster.of(t, 3, ['--busy-timeout', '60s']);
const leader = await cluster.leader();
const follower = cluster.nodes.find((node) => node !== leader);
const local = ['--data-dir', follower.directory];
const remote = ['--servers', follower.address];
const status = async (where = local) =>
  JSON.parse((await dqlited(['status', '--json', ...where])).out);
const adviceOn = async (name) =>
  (await status()).cluster.bottlenecks?.find(({ database }) => database === name);
const commandsIn = (text: string) => text.match(/(?<=^ +)dqlited .*/gm) ?? [];

/** Creates a database, and has 16 clients repeat the statements. */
async function drive(t, name: string, statementsOf, options = {}) {
  const schema = `CREATE TABLE orders (id INTEGER PRIMARY KEY, n);
    CREATE TABLE stock (id INTEGER PRIMARY KEY, n); INSERT INTO stock SELECT value, 0 FROM generate_series(0, 15)`;
  t.match(await dqlited(['sql', ...remote, '--', name, schema]), { code: 0 });
  const load = repeatStatements(leader.process.port, name, statementsOf, options);
  t.teardown(load.stop);
  return load;
}

const untilAdvised = (name: string) =>
  until(
    async () => (await adviceOn(name)) !== undefined,
    () => `there is advice on ${name}`,
  );
const update = (client: number) => `UPDATE stock SET n = n + 1 WHERE id = ${client}`;
const insert = 'INSERT INTO orders (n) VALUES (1)';
const inBrowser = { skip: browserProgram().missing ?? false };
const withStrace = { skip: noStrace };

t.test('the advice about the write lock ends when its commands have been run', async (t) => {
  const name = "-bob's shop";
  const load = await drive(t, name, (client) => ['BEGIN', insert, update(client), 'COMMIT']);
  await untilAdvised(name);
  const { out } = await dqlited(['status', ...local]);
  const [first, second] = commandsIn(out);
  t.match(commandsIn(out), [/ transactions concurrent$/, / ids reserved$/]);
  t.match(out, /cost: .*must retry.+cost: ids may have gaps/s);
  t.notMatch(out, allIsWell);
  t.same(commandsIn((await dqlited(['statements', ...remote])).out), [first, second]);
  t.same((await status()).conditions, [], 'no server is unhealthy');
  t.equal((await ask(`http://${leader.address}/readyz`)).status, 200);

  await t.test('the console shows it', inBrowser, async (t) => {
    const browser = await browserFor(t);
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    for (const path of ['activity', '']) {
      await page.goto(`http://${follower.address}/#/${path}`);
      await page.getByRole('heading', { name: path === '' ? 'Healthy' : 'Statements' }).waitFor();
      const commands = page.getByRole('list', { name: 'Advice' }).locator('code');
      const expected = second.replace(follower.address, leader.address);
      t.equal(await commands.last().innerText(), expected);
    }
  });

  const run = (line: string) => promisify(execFile)('sh', ['-c', line.replace('dqlited', program)]);
  await run(first);
  t.same(commandsIn((await dqlited(['status', ...local])).out), [second]);
  await run(second);
  const rounds = load.rounds();
  await until(
    () => load.rounds() > rounds + 300,
    () => 'the load continues',
  );
  t.equal(await adviceOn(name), undefined);
  t.same(commandsIn((await dqlited(['statements', ...remote])).out), []);
});

t.test('only the settings that would help are suggested', async (t) => {
  const workloads = {
    updates: [(client) => ['BEGIN IMMEDIATE', update(client), 'COMMIT'], ['transactions']],
    ownIds: [
      (client) => ['BEGIN', `REPLACE INTO orders VALUES (${client}, 1)`, 'COMMIT'],
      ['transactions'],
    ],
    concurrent: [() => ['BEGIN CONCURRENT', insert, 'COMMIT'], ['ids']],
    exclusive: [() => ['BEGIN EXCLUSIVE', insert, 'COMMIT'], []],
  };
  for (const [name, [statementsOf]] of Object.entries(workloads))
    await drive(t, name, statementsOf);
  for (const [name, [, settings]] of Object.entries(workloads)) {
    await untilAdvised(name);
    t.same(
      (await adviceOn(name)).remedies.map(({ command }) => command.split(' ')[4]),
      settings,
      name,
    );
  }
  t.match(
    (await dqlited(['statements', 'updates', ...remote])).out
      .match(/^ADVICE write_lock in \w+/gm)
      .join(),
    /^[^,]+ updates$/,
  );
});

t.test('a workload that the lock does not limit gets no advice', async (t) => {
  const long = `${insert.replace('VALUES (1)', 'SELECT sum(value) FROM generate_series(1, 20000)')}`;
  const loads = {
    autocommit: await drive(t, 'autocommit', () => [insert]),
    alone: await drive(t, 'alone', () => ['BEGIN', insert, 'COMMIT'], { clients: 1 }),
    reading: await drive(t, 'reading', () => ['BEGIN', 'COMMIT']),
    // These writers do queue for the lock, but its holder is working.
    working: await drive(t, 'working', () => [`BEGIN IMMEDIATE; ${long}; COMMIT`]),
    control: await drive(t, 'control', () => ['BEGIN', insert, 'COMMIT'], { clients: 6 }),
  };
  await untilAdvised('control');
  for (const [name, load] of Object.entries(loads).slice(0, -1)) {
    t.ok(load.rounds() > 0);
    t.equal(await adviceOn(name), undefined, name);
  }
});

t.test('a forgotten transaction is reported, but not to another tenant', async (t) => {
  const signer = new TokenSigner();
  const keyFlags = signer.flagsWith(join(await temporaryDirectory(t), 'keys.pub'));
  const { address } = await daemonFor(t, [...keyFlags, '--busy-timeout', '5m']);
  const [owner, tenant] = [signer.token(), signer.token({ p: { rw: { ns: ['other'] } } })];
  const write = (body: string) => ask(`http://${address}/app`, { token: owner, body });
  const overview = async (token: string) =>
    (await ask(`http://${address}/api/overview`, { token })).body;
  await write('CREATE TABLE t (a)');
  const database = await connect({ servers: [address], database: 'app', authToken: owner });
  t.teardown(() => database.close());
  let waiting = [];
  await database.transaction(async (transaction) => {
    await transaction.exec('CREATE TABLE u (a)');
    waiting = Array.from({ length: 16 }, () => write('INSERT INTO t VALUES (1)'));
    await until(
      async () => (await overview(owner)).includes('write_lock'),
      () => 'there is advice',
    );
    t.same(JSON.parse(await overview(tenant)).bottlenecks, []);
  });
  await Promise.all(waiting);
});

t.test('a slow disk is named, and the server stays healthy', withStrace, async (t) => {
  const [directory, port] = [await temporaryDirectory(t), await lastingPort()];
  const daemon = new InjectedDaemon(
    { directory, port, flags: ['--disk-backend', 'thread'] },
    'pwritev2:delay_enter=2000000',
  );
  t.teardown(() => daemon.kill());
  await daemon.ready;
  const where = ['--servers', `127.0.0.1:${port}`];
  await until(
    async () => {
      await dqlited([
        'sql',
        'app',
        'CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)',
        ...where,
      ]);
      return (await status(where)).cluster.bottlenecks !== undefined;
    },
    () => 'the disk is found slow',
    3,
  );
  for (const command of ['status', 'statements'])
    t.match((await dqlited([command, ...where])).out, `ADVICE slow_disk on 127.0.0.1:${port}`);
  t.hasStrict(await status(where), { ready: true });
});

t.test('status lists only the first of many databases', async (t) => {
  for (let i = 0; i < 30; i++)
    await ask(`http://${leader.address}/tenant${i}`, { body: 'CREATE TABLE t (a)' });
  const { databases } = await cluster.status(leader);
  const [line] = (await dqlited(['status', '--data-dir', leader.directory])).out.match(
    /^databases .*/m,
  );
  t.match(line, `${databases.length} (`);
  t.notMatch(line, 'tenant29');
});

t.test('a healthy follower is ready', async (t) => {
  t.hasStrict(await status(), { state: 'follower', ready: true });
});

t.test('the lag of a dead leader is unknown', async (t) => {
  await cluster.untilApplied();
  await leader.process.kill();
  t.match(await dqlited(['sql', 'tenant0', 'INSERT INTO t VALUES (1)', ...remote]), { code: 0 });
  const successor = await cluster.leader();
  const dead = (members) => members.find(({ address }) => address === leader.address);
  t.match((await dqlited(['status', ...local])).out, /NO ANSWER +- /);
  const { servers } = await cluster.status(successor);
  t.ok(servers.some(({ matchIndex }) => matchIndex > 0));
  t.equal(dead(servers).matchIndex, undefined);
  const listed = JSON.parse((await dqlited(['cluster', 'list', '--json', ...remote])).out);
  t.same([dead(listed).lag ?? null, dead(listed).lastIndex ?? null], [null, null]);
});

t.test('`cluster add` succeeds although the leader promotes the server itself', async (t) => {
  const small = await TestCluster.of(t, 1);
  const servers = ['--servers', small.addresses.join()];
  for (const [id, role] of [
    [2, 'standby'],
    [3, 'voter'],
  ]) {
    const server = await startDaemon({
      directory: await temporaryDirectory(t),
      id,
      flags: ['--no-bootstrap'],
    });
    t.teardown(() => server.kill());
    t.match(await dqlited(['cluster', 'add', String(id), server.address, role, ...servers]), {
      code: 0,
      err: `is now a ${role}`,
    });
  }
  await small.untilRoles({ voter: 3 });
});
