// Plan: long, downloads

import t, { type Test } from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import { daemonCommand, daemonFor } from '../../support/daemon.ts';
import { GoLoad, goLoadMissing } from '../../support/go-load.ts';
import { loseMajority } from '../../support/lose-majority.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

const rounds = numberSetting('GO_FAULTS', { short: 1, full: 1, nightly: 50 });
const clients = numberSetting('GO_CLIENTS', { short: 2, full: 2, nightly: 8 });
/** Enough writes that the clients use each way to write after a fault. */
const writes = 16;
const options = { skip: goLoadMissing ?? false, timeout: 300_000 + rounds * 60_000 };
t.setTimeout(2 * options.timeout);

const inDoubt = /may have been executed/;

interface Fault {
  /** A write that each driver starts first. */
  readonly write?: string;
  readonly disturb?: (cluster: TestCluster) => Promise<void>;
  /** An error that shows that the fault has hit a write. */
  readonly error: RegExp;
}

const faults: Record<string, Fault> = {
  transfer: {
    write: 'long script',
    async disturb(cluster) {
      const leader = await cluster.leader();
      const next = cluster.nodes[(cluster.nodes.indexOf(leader) + 1) % 3];
      await cluster.members.transfer(BigInt(next.id));
    },
    error: inDoubt,
  },
  'failed COMMIT': { write: 'failed COMMIT', error: /FOREIGN KEY/ },
  'lost majority': { write: 'long script', disturb: loseMajority, error: inDoubt },
  'failed script': { write: 'failed script', error: /UNIQUE/ },
  'graceful stop': {
    write: 'long script',
    async disturb(cluster) {
      const leader = await cluster.leader();
      await leader.process.stop();
      await cluster.start(leader);
      await cluster.untilRoles({ voter: 3 });
    },
    error: inDoubt,
  },
};

async function startLoad(t: Test, servers: readonly string[], version: number, table: string) {
  const load = await GoLoad.start(servers, {
    clients,
    database: `go${version}`,
    pauseMs: 100,
    style: 'mixed',
    table,
    version,
  });
  t.teardown(() => load.close());
  return load;
}

async function checkFault(t: Test, cluster: TestCluster, name: string): Promise<void> {
  const { disturb, error, write } = faults[name];
  const versions = [1, 3];
  const loads = await Promise.all(
    versions.map((version) => startLoad(t, cluster.addresses, version, name.replace(' ', '_'))),
  );
  const hits = ({ failed }: GoLoad) => failed.filter((one) => error.test(one.error.message)).length;
  const more = (count: number) => Promise.all(loads.map((load) => load.more(count)));
  let round = 0;
  // A fault can miss every write, so add a few rounds until one has hit each driver.
  for (; round < rounds + (loads.every(hits) ? 0 : 5); round++) {
    const writing = write === undefined ? [] : loads.map((load) => load.write(write));
    await more(2);
    await disturb?.(cluster);
    await Promise.all(writing);
    await more(writes);
  }
  await Promise.all(loads.map((load) => load.stop()));
  for (const [at, load] of loads.entries()) {
    const found = await load.check();
    const counts = `${round} faults, ${load.acknowledged.length} acknowledged, ${load.failed.length} failed, ${found.lost.length} lost, ${found.doubled.length} doubled`;
    t.strictSame(found, allWell, `go-dqlite ${versions[at]}: ${counts}`);
    t.ok(hits(load) > 0, `${hits(load)} writes failed with ${error}`);
  }
}

// The routes take the faults in opposite orders, so that a fault has different predecessors.
const routes = {
  'to the leader': Object.keys(faults),
  'through relays': Object.keys(faults).reverse(),
};

for (const [route, names] of Object.entries(routes)) {
  t.test(`go-dqlite neither loses nor repeats a write ${route}`, options, async (t) => {
    const cluster = await TestCluster.empty(t);
    if (route === 'through relays') {
      // Each server names itself as the leader.
      cluster.commandLine = (server) =>
        daemonCommand({
          ...server,
          flags: [...server.flags, '--client-address', `127.0.0.1:${server.port}`],
        });
    }
    await cluster.populate(3);
    for (const name of sampleOf('GO_FAULT_KINDS', names, 3))
      await t.test(name, options, (t) => checkFault(t, cluster, name));
  });
}

t.test('ROLLBACK on a sql.Conn succeeds after a failed COMMIT', options, async (t) => {
  const { address } = await daemonFor(t);
  for (const version of [1, 3]) {
    const settings = { clients: 0, style: 'mixed', table: `go${version}`, version };
    const load = await GoLoad.start([address], settings);
    t.teardown(() => load.close());
    await load.write('failed COMMIT on a Conn');
    t.strictSame(load.failed, []);
    t.equal(load.acknowledged.length, 1);
    t.strictSame(await load.check(), allWell);
  }
});

t.test(
  'a script that outlasts --stop-timeout gets an error before its connection closes',
  async (t) => {
    const daemon = await daemonFor(t, ['--stop-timeout', '100']);
    const [writer, reader] = await Promise.all(
      [0, 1].map(() => SqlConnection.open(daemon.port, 'app')),
    );
    t.teardown(() => [writer, reader].map((connection) => connection.close()));
    const endless =
      'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i FROM n) SELECT i FROM n WHERE i < 0';
    const failing = t.rejects(writer.exec(`CREATE TABLE t (a); ${endless}`), {
      code: 10,
      message: inDoubt,
    });
    await until(
      async () => (await reader.query('SELECT 1 FROM sqlite_schema')).length > 0,
      () => 'the first statement has committed',
    );
    t.equal(await daemon.stop(), 0);
    await failing;
  },
);
