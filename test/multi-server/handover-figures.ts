/**
 * Measures how long writes pause when the leadership is transferred, in a cluster of three servers. The load comes from the
 * client of this project, then from go-dqlite. Run it by hand, on an idle machine. These are the default settings:
 *
 *   ROUNDS=20 LATENCY_MS=200 CLIENTS=4 npx tsx test/multi-server/handover-figures.ts
 *
 * Each figure is the longest time without an acknowledgement around one transfer. No write may fail.
 */
import t from 'tap';
import { numberSetting } from '../support/settings.ts';
import { LATENCY_MS, TestCluster } from '../support/test-cluster.ts';
import { allWell } from './acknowledgements.ts';
import { GoLoad, goLoadMissing } from './go-load.ts';
import { Load } from './load.ts';
import { line, spread } from './print-figures.ts';

const rounds = numberSetting('ROUNDS', 20);
const clients = numberSetting('CLIENTS', 4);

t.setTimeout(0);
t.test('transfers', { timeout: 600_000 }, async (t) => {
  const cluster = await TestCluster.of(t, 3);
  line('network latency', `${LATENCY_MS} ms; ${rounds} transfers each, ${clients} writers`);
  for (const kind of ['own client', 'go-dqlite'] as const) {
    if (kind === 'go-dqlite' && goLoadMissing !== undefined) {
      line(kind, goLoadMissing);
      continue;
    }
    const load =
      kind === 'own client'
        ? await Load.start(cluster.addresses, clients, 'own')
        : await GoLoad.start(cluster.addresses, { clients, table: 'go' });
    const pauses: number[] = [];
    for (let round = 0; round < rounds; round++) {
      await load.more(50);
      const from = performance.now();
      await cluster.members.transfer(0n);
      await load.more(50);
      pauses.push(load.longestPauseMs(from));
    }
    await load.stop();
    t.strictSame(load.failed, []);
    t.strictSame(await load.check(), allWell);
    load.close();
    line(kind, spread(pauses));
  }
});
