// Plan: long

import { readFileSync, truncateSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { TestAuthority } from '../support/certificates.ts';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/ports.ts';
import { startServer } from '../support/server-process.ts';
import { numberSetting } from '../support/settings.ts';

/*
 * Counts what three idle servers do in a minute of the test clock. A new poller that runs once a
 * second adds 180 to a count. Prefer an event to raising a budget.
 */
const budgets = {
  // A thread that waits for a CPU looks busy to its monitors. A poller this fast would add 3600.
  'main short timers': 2400,
  'raft short timers': 2400,
  'other short timers': 2400,
  'main timers': 560,
  'main checks': 1980,
  'main connections': 20,
  // The driver's one timer, for heartbeats and election timeouts. Its rate depends on the load.
  'raft deadlines': 1200,
  // Apart from that, a Raft thread wakes once a second for its checks, once a second for the expiry
  // of certificates, and every six seconds for each peer. The slack is less than one poller.
  'raft timers': 3 * (60 + 60 + 2 * 10) + 150,
  'raft checks': 350,
  'other timers': 450,
  'other checks': 550,
};
/** After the last write, the leader polls each member twice more. */
const settleMs = 25_000;

t.test('an idle cluster stays within its budget of timers', async (t) => {
  const directory = await temporaryDirectory(t);
  const log = join(directory, 'timers');
  const tls = await (await TestAuthority.create(directory)).issue('server', true);
  const ports = [await freePort(), await freePort(), await freePort()];
  const servers = ports.map((port) => `127.0.0.1:${port}`);
  const flags = [...tls.flags, '--cluster', servers.join(), '--memory-limit', '512MiB'];
  flags.push('--backup-to', join(directory, 'archive'));
  // The cluster is idle only once it has stored the usage of the last statements.
  flags.push('--usage-interval', '1s');
  const preload = join(import.meta.dirname, 'count-timers.cjs');
  const environment = { TIMER_LOG: log };
  await Promise.all(
    ports.map(async (port) => {
      const place = { id: 'generated', port, directory: join(directory, String(port)) };
      const usual = daemonCommand({ ...place, flags });
      const args = ['--require', preload, usual.command, ...usual.args];
      const server = await startServer({ ...usual, command: process.execPath, args, environment });
      t.teardown(() => server.kill());
    }),
  );
  const databases = numberSetting('IDLE_DATABASES', { short: 10, full: 10, nightly: 50 });
  for (let number = 0; number < databases; number++) {
    const database = await connect({ servers, database: `d${number}`, tls: tls.texts });
    await database.exec('CREATE TABLE t (a)');
    database.close();
  }
  for (const server of servers) {
    const options = { ...tls.texts, agent: false };
    const response = await new Promise((done) => get(`https://${server}/metrics`, options, done));
    t.equal(response.resume().statusCode, 200, 'a scrape starts the process metrics');
  }
  await pause(settleMs);
  truncateSync(log);
  await pause(60_000);
  const lines = readFileSync(log, 'utf8').split('\n');
  for (const what of ['main checks', 'raft deadlines', 'raft timers', 'other timers'])
    t.ok(lines.includes(what), `${what} are counted`);
  for (const [what, budget] of Object.entries(budgets)) {
    const count = lines.filter((line) => line === what).length;
    t.ok(count <= budget, `${what}: ${count} of ${budget}`);
  }
});
