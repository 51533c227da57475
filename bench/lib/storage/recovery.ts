import type { ArchivedCluster } from './cluster.ts';
import { type Figures, importShop, untilArchiveRests } from './cycles.ts';

/** The commits that a stopped follower misses. The leader's log still has them. */
const missedCommits = 5000;
/**
 * About this many inserts fill the default --max-log-size, which forces a checkpoint. The kills are
 * spread over that interval, because a restart takes longer the older the last checkpoint is.
 */
const restartCommits = 8192;

/** Times catch-up and restore, and returns each cluster's rounds. */
export async function measureRecovery(
  clusters: readonly ArchivedCluster[],
  rounds: number,
): Promise<Figures[][]> {
  for (const cluster of clusters) await importShop(cluster);
  return inRounds(clusters, rounds, async (cluster) => {
    const follower = await cluster.follower();
    await cluster.running.servers[follower]?.stop();
    await cluster.insertInTurn(missedCommits);
    const catchUpMs = await cluster.timeStart(follower);
    await untilArchiveRests(cluster);
    return {
      'catch-up, ms': Math.round(catchUpMs),
      'restore, ms': Math.round(await cluster.timeRestore()),
    };
  });
}

/** Times the restart of a killed follower, and returns each cluster's rounds. */
export async function measureRestart(
  clusters: readonly ArchivedCluster[],
  rounds: number,
): Promise<Figures[][]> {
  for (const cluster of clusters) await importShop(cluster);
  return inRounds(clusters, rounds, async (cluster) => {
    const follower = await cluster.follower();
    await cluster.insertInTurn(Math.ceil(restartCommits / rounds));
    await cluster.untilCurrent(follower);
    await cluster.running.servers[follower]?.kill();
    return { 'restart after kill -9, ms': Math.round(await cluster.timeStart(follower)) };
  });
}

async function inRounds(
  clusters: readonly ArchivedCluster[],
  rounds: number,
  timeRound: (cluster: ArchivedCluster) => Promise<Figures>,
): Promise<Figures[][]> {
  const samples = new Map(clusters.map((cluster) => [cluster, [] as Figures[]]));
  for (let round = 0; round < rounds; round++) {
    for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) {
      const figures = await timeRound(cluster);
      process.stderr.write(`${cluster.name}: ${JSON.stringify(figures)}\n`);
      samples.get(cluster)?.push(figures);
    }
  }
  return [...samples.values()];
}
