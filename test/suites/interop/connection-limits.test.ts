// Plan: long, downloads

/**
 * Tests real drivers against a database's `max-connections`. Each runs in a program with two steps,
 * which exits with an error if anything fails but the start of a transaction above the limit.
 *
 * 1. As many workers as the limit each read, write and run a transaction, for some rounds.
 * 2. It opens that many transactions and tries one more, the `excess`. Then it commits them, while three
 *    times as many workers try further ones. It reports how many of those `late` ones were admitted, and
 *    the `refusals` of the others.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { connectCluster } from '../../../src/client/index.ts';
import { outside } from '../../support/outside.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { goProgram, nodePackages } from './tools.ts';

// The first run installs the drivers.
t.setTimeout(900_000);

const limit = 3;
const rounds = numberSetting('LIMIT_ROUNDS', { short: 2, full: 2, nightly: 100 });

const at = (path: string) => join(import.meta.dirname, path);
const go = goProgram(at('go/v3/limits'));
const packages = nodePackages(at('http'));
const node = [packages, process.execPath, at('http/limits.mjs'), packages.command];
const drivers = {
  '@libsql/client over HTTP': [...node, 'http'],
  '@libsql/client over a WebSocket': [...node, 'ws'],
  libsql: [...node, 'libsql'],
  '@tursodatabase/serverless': [...node, 'serverless'],
  'libsql for Go over HTTP': [go, go.command, 'http'],
  'libsql for Go over a WebSocket': [go, go.command, 'ws'],
  'go-dqlite': [go, go.command, 'dqlite'],
};

const servers = await TestCluster.of(t, 3);
const cluster = await connectCluster({ servers: servers.addresses });
t.teardown(() => cluster.close());
const leader = await servers.leader();
const follower = servers.nodes.find((one) => one !== leader);

let databases = 0;
const limited = sampleOf('LIMITED_DRIVERS', Object.entries(drivers), 2);
for (const [i, [name, [tool, command, ...args]]] of limited.entries()) {
  // The order varies, so that a sample includes both roles.
  const roles = Object.entries(i % 3 === 1 ? { leader, follower } : { follower, leader });
  for (const [role, { address }] of sampleOf('LIMIT_ROLES', roles, 1)) {
    const options = { skip: tool.missing ?? false };
    t.test(`${name} on the ${role} is refused only above the limit`, options, async (t) => {
      const database = `app${databases++}`;
      const session = await cluster.database(database).reserve();
      await session.exec('CREATE TABLE t (x)');
      session.release();
      await cluster.configure(database, { 'max-connections': limit });

      const all = [...args, address, database, String(limit), String(rounds)];
      const { stdout } = await promisify(execFile)(...outside(command, all));
      const { excess, late, refusals } = JSON.parse(stdout);
      t.equal(excess, 0, 'a transaction above the limit is refused');
      t.strictSame(
        refusals.filter((message) => !/max-connections|\b503\b/.test(message)),
        [],
      );

      await cluster.configure(database, { 'max-connections': 'unlimited' });
      const stored = await cluster.database(database).query('SELECT count(*) FROM t').value();
      t.equal(stored, 2 * limit * rounds + limit + late, 'every admitted write is stored once');
    });
  }
}
