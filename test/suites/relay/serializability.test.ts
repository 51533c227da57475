// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { lastingPort } from '../../support/server-process.ts';
import { numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { suspend } from '../../support/suspend.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { violationsOf } from '../serializability/check.ts';
import { Clients } from '../serializability/clients.ts';
import { kinds } from '../serializability/kinds.ts';
import { needsHaproxy, startBalancer } from './load-balancer.ts';

const rounds = numberSetting('RELAY_ROUNDS', { short: 1, full: 1, nightly: 4 });
const clientCount = numberSetting('RELAY_CLIENTS', { short: 6, full: 6, nightly: 16 });
/** The number of transactions that must succeed between two faults. */
const stride = numberSetting('RELAY_SUCCESSES', { short: 25, full: 25, nightly: 100 });
const seed = testSeed;

t.setTimeout((rounds + 1) * 300_000);

t.test(
  'relayed transactions have an order, whatever happens to the servers',
  needsHaproxy,
  async (t) => {
    const port = await lastingPort();
    const cluster = await TestCluster.of(t, 3, ['--client-address', `127.0.0.1:${port}`]);
    await startBalancer(t, { port, servers: cluster.addresses });
    const setUp = await SqlConnection.open(port, 'app');
    await setUp.exec(
      'CREATE TABLE lists (id INTEGER PRIMARY KEY, items TEXT, filler BLOB); CREATE TABLE receipts (id INTEGER PRIMARY KEY, value)',
    );
    setUp.close();
    const clients = new Clients(clientCount, () => [port], seed);
    const successes = () => [...clients.succeeded.values()].reduce((sum, count) => sum + count, 0);
    const untilProgress = () => {
      const wanted = successes() + stride;
      return until(
        () => successes() >= wanted,
        () => 'transactions succeed',
        3,
      );
    };
    const relayedBy = async ({ directory }: Node) =>
      (await askControl(directory, 'sessions', 20_000)).filter(({ doing }) => doing === 'relay')
        .length;
    const kill = async (node: Node) => {
      await node.process.kill();
      await cluster.start(node);
    };
    const freeze = async ({ process: { processId } }: Node, round: number) => {
      suspend(processId);
      // In the longer freeze, the leader has time to give up on a relay.
      await pause(round % 2 === 0 ? 2500 : 7000);
      process.kill(processId, 'SIGCONT');
    };

    const faults = sampleOf('RELAY_FAULTS', [kill, freeze], 1);
    let interrupted = 0;
    for (let round = 0; round < rounds; round++) {
      for (const fault of faults) {
        await untilProgress();
        const counts = await Promise.all(cluster.nodes.map(relayedBy));
        interrupted += Math.max(...counts);
        await fault(cluster.nodes[counts.indexOf(Math.max(...counts))] as Node, round);
        await untilProgress();
        await fault(await cluster.leader(), round);
      }
    }
    await untilProgress();
    await until(
      () => clients.succeeded.size === Object.keys(kinds).length,
      () => 'every kind succeeds',
    );
    await clients.stop();

    t.comment(`TEST_SEED=${seed}: ${successes()} successes`, Object.fromEntries(clients.errors));
    t.ok(interrupted > 0, `${interrupted} sessions lost their relay`);
    t.strictSame(clients.wrongReceipts.slice(0, 3), []);
    t.strictSame(violationsOf(clients.history).slice(0, 3), []);
  },
);
