import t from 'tap';
import { numberSetting, testSeed } from '../support/settings.ts';
import { World } from './random-world.ts';

const from = testSeed;
const to = from + numberSetting('RAFT_SEEDS', { short: 12, full: 12, nightly: 200 }) - 1;

t.test(
  `random clusters with seeds ${from} to ${to} never break a rule of Raft, and work again after all faults`,
  (t) => {
    const total = { committed: 0, leaders: 0, reads: 0, reread: 0 };
    for (let seed = from; seed <= to; seed++) {
      const world = new World(seed);
      try {
        world.run(2000);
      } catch (error) {
        t.comment(world.trace.slice(-200).join('\n'));
        throw new Error(`RAFT_SEEDS=${seed}-${seed}`, { cause: error });
      }
      total.committed += world.summary.committed;
      total.leaders += world.summary.leaders;
      total.reads += world.summary.reads;
      total.reread += world.summary.reread;
    }
    const seeds = to - from + 1;
    t.ok(total.committed > 100 * seeds, `${total.committed} entries committed`);
    t.ok(total.reads > 100 * seeds, `${total.reads} reads checked`);
    t.ok(total.leaders >= seeds, `${total.leaders} leaders elected`);
    t.ok(total.reread > 10 * seeds, `${total.reread} entries read from disks`);
    t.end();
  },
);
