import t from 'tap';
import { DqliteError } from '../../../src/base/errors.ts';
import { nullLogger } from '../../../src/base/logger.ts';
import { handOver } from '../../../src/cluster/members/leading/handover.ts';

/**
 * Runs the leadership handover of a stopping leader. Its first transfer attempts fail with the
 * given errors, one error per attempt.
 */
async function stopWith(...failures) {
  const outcome = { transfers: 0, warnings: 0 };
  const servers = [1n, 2n, 3n].map((id) => ({ id, address: `s${id}:1`, role: 'voter' }));
  await handOver({
    config: { stopTimeout: 600_000, roleManagement: false },
    self: 1n,
    consensus: {
      latest: { state: 'leader', configuration: { servers } },
      async transfer() {
        const failure = failures[outcome.transfers++];
        if (failure !== undefined) throw DqliteError.of(failure);
      },
    },
    raftState: { until: async () => {} },
    logger: { ...nullLogger, warn: () => outcome.warnings++ },
  });
  return outcome;
}

t.test('a stopping leader retries once when its successor does not take over', async (t) => {
  t.same(await stopWith(), { transfers: 1, warnings: 0 });
  t.same(await stopWith('transferFailed'), { transfers: 2, warnings: 0 });
  t.same(await stopWith('transferFailed', 'transferFailed'), { transfers: 2, warnings: 1 });
});

t.test('a server that has lost its leadership meanwhile does not retry', async (t) => {
  t.same(await stopWith('notLeader'), { transfers: 1, warnings: 1 });
});
