// Plan: long

import t from 'tap';
import { Databases } from '../../../src/admin/databases.ts';
import { LeaderAccess } from '../../../src/admin/leader-access.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { suspend } from '../../support/suspend.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { violationsOf } from './check.ts';
import { Clients } from './clients.ts';
import { kinds } from './kinds.ts';
import { RuleClients } from './rule-clients.ts';
import { rules } from './rules.ts';

/** Each round injects each of the chosen faults once. */
const rounds = numberSetting('SERIALIZABILITY_ROUNDS', { short: 1, full: 1, nightly: 4 });
const clientCount = numberSetting('SERIALIZABILITY_CLIENTS', { short: 4, full: 4, nightly: 8 });
/** How many transactions commit before the first fault, and after each. */
const commitsPerFault = numberSetting('COMMITS_PER_FAULT', { short: 12, full: 12, nightly: 30 });
/** The seed fixes each client's choices, but not how the clients and the faults interleave. */
const seed = testSeed;

t.setTimeout((rounds + 1) * 200_000);

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** The faults to inject while the clients are running. */
const faults: readonly ((cluster: TestCluster, leader: Node) => Promise<void>)[] = [
  async (cluster, leader) => {
    await leader.process.kill();
    await pause(300);
    await cluster.start(leader);
  },
  async (cluster, leader) => {
    const next = cluster.nodes.find((node) => node !== leader) ?? leader;
    await cluster.members.transfer(BigInt(next.id)).catch(() => {});
  },
  async (cluster, leader) => {
    const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
    await follower.process.kill();
    await cluster.start(follower);
  },
  async (_, { process: { processId } }) => {
    suspend(processId);
    await pause(2500);
    process.kill(processId, 'SIGCONT');
  },
];

t.test('transactions of all kinds have an order, whatever happens to the servers', async (t) => {
  t.comment(`TEST_SEED=${seed}`);
  const cluster = await TestCluster.of(t, 3);
  const setUp = await SqlConnection.open((await cluster.leader()).process.port, 'app');
  await setUp.exec(
    'CREATE TABLE lists (id INTEGER PRIMARY KEY, items TEXT, filler BLOB); CREATE TABLE receipts (id INTEGER PRIMARY KEY, value)',
  );
  setUp.close();
  const rulesSetUp = await SqlConnection.open((await cluster.leader()).process.port, 'rules');
  await rulesSetUp.exec('PRAGMA user_version = 1');
  rulesSetUp.close();
  const databases = new Databases(new LeaderAccess(cluster.addresses, connectTo, undefined));
  for (const name of ['app', 'rules']) await databases.set(name, 'ids', 'reserved');
  const ports = () => cluster.nodes.map(({ process }) => process.port);
  const clients = new Clients(clientCount, ports, seed);
  const ruleClients = new RuleClients(ports);
  const untilProgress = () => {
    const { length } = clients.history;
    const committed = () =>
      clients.history.slice(length).filter(({ outcome }) => outcome === 'committed');
    return until(
      () => committed().length >= commitsPerFault,
      () => 'transactions commit',
      3,
    );
  };
  for (let round = 0; round < rounds; round++) {
    for (const fault of faults) {
      await untilProgress();
      await fault(cluster, await cluster.leader());
    }
  }
  await untilProgress();
  const allKinds = Object.keys(kinds).length + Object.keys(rules).length;
  await until(
    () => clients.succeeded.size + ruleClients.kept.size >= allKinds,
    () => 'every kind of transaction succeeds',
    3,
  );
  await Promise.all([clients.stop(), ruleClients.stop()]);
  const { errors, history, succeeded } = clients;
  t.comment(
    `${history.length} transactions`,
    Object.fromEntries(succeeded),
    Object.fromEntries(errors),
    ruleClients.outcomes,
  );
  t.strictSame(ruleClients.broken.slice(0, 3), [], 'concurrent transactions keep every rule');
  t.strictSame(clients.wrongReceipts.slice(0, 3), [], 'the id that a client saw is stored');
  const violations = violationsOf(history);
  t.strictSame(violations.slice(0, 3), [], `${violations.length} violations`);
});
