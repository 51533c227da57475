// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { databaseFor } from '../../support/database.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { MixedCluster } from './mixed-cluster.ts';

/**
 * The servers derive their timing from this network latency: a heartbeat interval of 150 ms (1.5
 * times the latency).
 */
const latencyMs = 100;
/**
 * How long each follower is down. It must be long enough that the leader cannot make up for all the
 * heartbeats lost meanwhile with a single burst of extra heartbeats.
 */
const awayMs = 5000;
const beyondLeaseMs = 600;

t.test(
  'a leader continues reading after each of its C followers was away',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22820, latencyMs });
    const leader = await cluster.add('dqlited');
    const followers = [await cluster.add('C'), await cluster.add('C')];
    await cluster.exec('app', 'CREATE TABLE IF NOT EXISTS t (n PRIMARY KEY)');
    for (const [n, follower] of followers.entries()) {
      await follower.process.kill();
      await pause(awayMs);
      await cluster.restart(follower);
      await cluster.exec('app', `REPLACE INTO t VALUES (${n})`);
    }

    const database = await databaseFor(t, [leader.address], 'app');
    for (let read = 0; read < 15; read++) {
      await pause(beyondLeaseMs);
      t.equal(await database.query('SELECT count(*) FROM t').value(), 2);
    }
  },
);
