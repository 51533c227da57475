import { suspend } from './suspend.ts';
import type { TestCluster } from './test-cluster.ts';
import { until } from './until.ts';

/**
 * Suspends the followers until the leader has stepped down. The writes in flight get an unknown
 * outcome, and usually commit afterwards.
 */
export async function loseMajority(cluster: TestCluster): Promise<void> {
  const leader = await cluster.leader();
  const followers = cluster.nodes
    .filter((node) => node !== leader)
    .map(({ process }) => process.processId);
  try {
    for (const follower of followers) suspend(follower);
    await until(
      async () => (await cluster.status(leader)).state !== 'leader',
      () => 'the leader has stepped down',
    );
  } finally {
    for (const follower of followers) process.kill(follower, 'SIGCONT');
  }
}
