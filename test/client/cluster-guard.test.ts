// Plan: long

import dns from 'node:dns';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { connect, type Database } from '../../src/client/index.ts';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { freshForMs, patienceMs } from '../../src/wire/dialing/resolver.ts';
import { lookupError } from '../../src/wire/dialing/system-lookup.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { freePort, lastingPort } from '../support/ports.ts';
import { Switchboard } from '../support/switchboard.ts';
import { until } from '../support/until.ts';
import { ScriptedServer } from './scripted-server.ts';

t.setTimeout(300_000);

const [ip1, ip2, ip3] = ['127.0.1.1', '127.0.1.2', '127.0.1.3'];
const port = await lastingPort();
const board = await Switchboard.open(t, [ip1, ip2, ip3], port);
const [ours, theirs] = await Promise.all([daemonFor(t), daemonFor(t)]);
for (const [name, { address }] of Object.entries({ ours, theirs }))
  await dqlited(['sql', '-s', address, 'app', `CREATE TABLE t AS SELECT '${name}' AS name`]);

/** The IP addresses of each name, or the code with which its lookup fails. */
const zone = new Map<string, readonly string[] | string>();
let delayMs = 0;
const { lookup } = dns;
t.capture(dns, 'lookup', async (host, options, done) => {
  if (!host.endsWith('.test')) return lookup(host, options, done);
  const found = zone.get(host) ?? 'ENOTFOUND';
  await pause(delayMs);
  if (typeof found === 'string') done(lookupError(host, found));
  else
    done(
      null,
      found.map((address) => ({ address })),
    );
});
t.capture(dns.promises.Resolver.prototype, 'resolve4', async () => []);

let namesMade = 0;
t.beforeEach(() => {
  delayMs = 0;
  for (const ip of [ip1, ip2]) board.assign(ip, ours.port);
  board.assign(ip3, theirs.port);
});

/** Returns a name that the process has not looked up before. */
function nameFor(...ips: string[]): string {
  const name = `db${namesMade++}.test`;
  zone.set(name, ips);
  return name;
}

async function open(t: Test, hosts: readonly string[], more = {}): Promise<Database> {
  const servers = hosts.map((host) => `${host}:${port}`);
  const database = await connect({ servers, database: 'app', ...more });
  t.teardown(() => database.close());
  return database;
}

/** Returns the cluster that a new connection reaches. */
function reached(database: Database, timeoutMs = 30_000): Promise<unknown> {
  return database.session((session) => session.query('SELECT name FROM t').value(), { timeoutMs });
}

/** Lasts through more than one review of the given addresses. */
const refusalMs = 1.5 * freshForMs;
const foreign = { code: 'noLeader' };

t.test('a new client waits for a slow lookup, and ignores the former address', async (t) => {
  const name = nameFor(ip1);
  (await open(t, [name])).close();
  zone.set(name, [ip3]);
  delayMs = 2 * patienceMs;
  await pause(freshForMs);
  t.equal(await reached(await open(t, [name])), 'theirs');
});

t.test("in an outage, a new client continues with an earlier client's cluster", async (t) => {
  const name = nameFor(ip1);
  (await open(t, [name])).close();
  zone.set(name, 'EAI_AGAIN');
  await pause(freshForMs);
  t.equal(await reached(await open(t, [name])), 'ours');
  board.assign(ip1, theirs.port);
  await t.rejects(open(t, [name], { timeoutMs: refusalMs }), foreign, 'and with no other');
});

t.test('an address that changes hands during its lookup does not define the cluster', async (t) => {
  const name = nameFor(ip1);
  delayMs = patienceMs;
  const opening = open(t, [name]);
  await pause(delayMs / 2);
  zone.set(name, [ip2]);
  board.assign(ip1, theirs.port);
  t.equal(await reached(await opening), 'ours');
});

for (const failure of ['ENOTFOUND', 'EAI_AGAIN']) {
  t.test(`after ${failure}, the last address serves until another cluster has it`, async (t) => {
    const name = nameFor(ip1);
    const database = await open(t, [name], { readFrom: 'all' });
    zone.set(name, failure);
    await pause(freshForMs);
    t.equal(await reached(database), 'ours');
    board.assign(ip1, theirs.port);
    board.received.clear();
    const query = 'SELECT name FROM t';
    await Promise.all([
      t.rejects(reached(database, refusalMs), foreign, 'a session'),
      t.rejects(database.query(query, [], { timeoutMs: refusalMs }).value(), foreign, 'a read'),
      t.rejects(database.live(query, [], { timeoutMs: refusalMs }).next(), foreign, 'a live query'),
    ]);
    t.notMatch(board.received.get(theirs.port).toString(), query);
  });
}

t.test('a client follows all its names to another cluster, and leaves the former', async (t) => {
  const [moved, deleted] = [nameFor(ip1), nameFor(ip2)];
  const database = await open(t, [moved, deleted]);
  const live = database.live('SELECT name FROM t');
  t.same((await live.next()).value, [{ name: 'ours' }]);
  zone.set(moved, [ip3]).delete(deleted);
  await until(
    async () => (await reached(database).catch(() => {})) === 'theirs',
    () => 'the client has moved',
  );
  t.equal(await database.query('SELECT name FROM t').value(), 'theirs', 'so has its pool');
  t.same((await live.next()).value, [{ name: 'theirs' }], 'and its live query');
});

t.test('while the given addresses disagree, a client keeps its cluster', async (t) => {
  const shared = nameFor(ip1, ip2);
  const clients = [await open(t, [ip1, ip2]), await open(t, [shared])];
  board.assign(ip1, theirs.port);
  const seen = new Set();
  for (const endAt = performance.now() + refusalMs; performance.now() < endAt; await pause(50))
    for (const database of clients) seen.add(await reached(database));
  t.strictSame([...seen], ['ours']);

  // The server still runs at its own address, which the clients have learned.
  board.assign(ip2, undefined);
  await Promise.all(clients.map((database) => t.rejects(reached(database, refusalMs), foreign)));
});

t.test('another cluster at a remembered address sees no password', async (t) => {
  const access = join(await temporaryDirectory(t), 'access.yaml');
  const password = 'for our cluster only';
  writeFileSync(access, `shop: { app: write, password: "${hashPassword(password)}" }\n`);
  const guarded = await daemonFor(t, ['--access', access]);
  const stranger = await daemonFor(t, ['--access', access]);
  board.assign(ip1, guarded.port);
  const name = nameFor(ip1);
  const database = await open(t, [name], { user: 'shop', password });
  t.match(board.received.get(guarded.port), password);
  zone.delete(name);
  board.assign(ip1, stranger.port);
  await Promise.all([
    t.rejects(reached(database, refusalMs), foreign),
    t.rejects(database.live('SELECT 1', [], { timeoutMs: refusalMs }).next(), foreign),
  ]);
  t.notMatch(board.received.get(stranger.port).toString(), /our cluster|authorization/);
});

t.test('a cluster without a name is recognized by its members', async (t) => {
  const [own, other] = [await ScriptedServer.for(t), await ScriptedServer.for(t)];
  const name = nameFor(ip1);
  board.assign(ip1, own.port);
  // Both have a server with this id and address. Only the second members differ.
  for (const server of [own, other]) {
    server.address = `${name}:${port}`;
    server.others = [{ id: 2n, address: `127.0.0.1:${await freePort()}`, role: 'voter' }];
  }
  const database = await open(t, [name]);
  const write = (timeoutMs = 30_000) => database.session((one) => one.exec('WRITE'), { timeoutMs });
  zone.delete(name);
  await write();
  board.assign(ip1, other.port);
  await t.rejects(write(refusalMs), foreign);
  t.strictSame(other.asked, []);
  zone.set(name, [ip1]);
  await write();
  t.ok(other.asked.includes('WRITE'), 'a given name leads to the other cluster');
});

t.test('a leader without a name is recognized after the other members have moved', async (t) => {
  const [named, nameless] = [await ScriptedServer.for(t), await ScriptedServer.for(t)];
  const route = { kind: 'route', cluster: 'a-name', lineage: 'a-name', self: 1n } as const;
  named.route = { ...route, id: 1n, address: named.address };
  named.others = [{ id: 2n, address: nameless.address, role: 'voter' }];
  const database = await connect({ servers: [named.address], database: 'app' });
  t.teardown(() => database.close());
  named.address = `127.0.0.1:${await freePort()}`;
  named.route = { ...route, id: 2n, address: nameless.address };
  nameless.others = [{ id: 1n, address: named.address, role: 'voter' }];
  await database.session((one) => one.exec('WRITE'), { timeoutMs: 30_000 });
  t.ok(nameless.asked.includes('WRITE'));
});
