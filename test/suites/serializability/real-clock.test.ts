// Plan: long, real-clock

/**
 * Runs three servers with nothing but default settings, in real time. The test clock would hide the
 * pauses that cause spurious elections, so this file asserts only what must hold despite them.
 */
import t from 'tap';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';
import { violationsOf } from './check.ts';
import { Clients, connectToLeader } from './clients.ts';
import { Counter } from './counter.ts';
import { Switchboard } from './switchboard.ts';

const rounds = numberSetting('REAL_CLOCK_ROUNDS', { short: 1, full: 1, nightly: 6 });
/** The clients that run transactions beside the counter. cluster.test.ts runs them on every commit. */
const clientCount = numberSetting('REAL_CLOCK_CLIENTS', { short: 0, full: 0, nightly: 3 });
const seed = testSeed;
t.setTimeout(rounds * 300_000);

const switchboard = new Switchboard();
t.teardown(() => switchboard.close());
const servers = [];
for (let i = 0; i < 3; i++) {
  const [advertised, port] = [await lastingPort(), await lastingPort()];
  await switchboard.add(advertised, port);
  servers.push({ advertised, port, directory: await temporaryDirectory(t) });
}
const ports = () => servers.map(({ port }) => port);
t.teardown(() => Promise.all(servers.map(({ daemon }) => daemon?.kill())));

async function start(server) {
  const { advertised, directory, port } = server;
  const cluster = servers.map((one) => `127.0.0.1:${one.advertised}`).join();
  const flags = ['--cluster', cluster, '--listen', `127.0.0.1:${port}`];
  server.daemon = await startDaemon({ id: 'generated', directory, port: advertised, flags });
}

/** Executes idempotent statements, retrying if the leader changes. */
function setUp(database, sql) {
  const attempt = async () => {
    const connection = await connectToLeader(ports, database);
    return connection
      .exec(sql)
      .then(Boolean, () => false)
      .finally(() => connection.close());
  };
  return until(attempt, () => sql);
}

/** Each fault takes the leader out, and returns a function that brings it back. */
const faults = {
  async killed(server) {
    await server.daemon.kill();
    return () => start(server);
  },
  frozen({ daemon }) {
    suspend(daemon.processId);
    return () => process.kill(daemon.processId, 'SIGCONT');
  },
  // The followers elect a successor as soon as their promises expire, so only the end of its lease
  // keeps the old leader from serving stale reads.
  isolated({ advertised }) {
    switchboard.isolate(advertised);
    return () => switchboard.heal();
  },
};
const chosenFaults = sampleOf('REAL_CLOCK_FAULTS', ['isolated', 'frozen', 'killed'], 2);

t.test(`the history is linearizable while leaders are ${chosenFaults.join(', ')}`, async (t) => {
  await Promise.all(servers.map(start));
  await setUp('counter', 'CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY)');
  await setUp(
    'app',
    `CREATE TABLE IF NOT EXISTS lists (id INTEGER PRIMARY KEY, items TEXT, filler BLOB);
     CREATE TABLE IF NOT EXISTS receipts (id INTEGER PRIMARY KEY, value)`,
  );
  const counter = new Counter(ports());
  t.teardown(() => counter.stop());
  const clients = new Clients(clientCount, ports, seed);
  const untilProgress = () => {
    const [highest, reads, length] = [counter.highest, counter.reads, clients.history.length];
    return until(
      () =>
        counter.highest > highest + 50 &&
        counter.reads > reads + 50 &&
        clients.history.slice(length).filter(({ outcome }) => outcome === 'committed').length >=
          2 * clientCount,
      () => 'all kinds of clients make progress',
    );
  };

  for (let round = 0; round < rounds; round++) {
    for (const name of chosenFaults) {
      await untilProgress();
      const leader = servers.find(({ port }) => port === counter.leaderPort);
      const startedAt = performance.now();
      const repair = await faults[name](leader);
      await until(
        () => counter.leaderPort !== leader.port,
        () => `another server acknowledges a write after the leader was ${name}`,
      );
      t.comment(`${name}: ${Math.round(performance.now() - startedAt)} ms without writes`);
      const { highest } = counter;
      await until(
        () => counter.highest > highest + 10,
        () => 'the new leader goes ahead of the old one',
      );
      await repair();
    }
  }
  await untilProgress();
  await Promise.all([counter.stop(), clients.stop()]);

  t.comment(`${clients.history.length} transactions, ${counter.reads} reads of the counter`);
  t.strictSame(counter.violations.slice(0, 3), [], 'no read is stale, and no increment is lost');
  t.strictSame(clients.wrongReceipts.slice(0, 3), [], 'the id that a client saw is stored');
  t.strictSame(violationsOf(clients.history).slice(0, 3), [], 'the transactions have an order');
});
