import type { ArchivedCluster } from './cluster.ts';
import { type Figures, importShop, untilArchiveRests } from './cycles.ts';

/** The commits that a stopped follower misses. The leader's log still has them. */
const missedCommits = 5000;
/** The default of --snapshot-threshold. The rounds spread their kills over this interval. */
const checkpointCommits = 4096;

/** Times catch-up, restart and restore in alternating rounds, and returns each cluster's rounds. */
export async function measureRecovery(
  clusters: readonly ArchivedCluster[],
  rounds: number,
): Promise<Figures[][]> {
  for (const cluster of clusters) await importShop(cluster);
  const samples = new Map(clusters.map((cluster) => [cluster, [] as Figures[]]));
  for (let round = 0; round < rounds; round++) {
    for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) {
      const figures = await timeRound(cluster, (round + 0.5) / rounds);
      process.stderr.write(`${cluster.name}: ${JSON.stringify(figures)}\n`);
      samples.get(cluster)?.push(figures);
    }
  }
  return [...samples.values()];
}

/** @param phase how far into the interval between two checkpoints the follower is killed */
async function timeRound(cluster: ArchivedCluster, phase: number): Promise<Figures> {
  const { servers } = cluster.running;
  const follower = await cluster.follower();
  await servers[follower]?.stop();
  await cluster.insertInTurn(missedCommits);
  const catchUpMs = await cluster.timeStart(follower);

  await cluster.insertInTurn(Math.ceil(phase * checkpointCommits));
  await cluster.untilCurrent(follower);
  await untilArchiveRests(cluster);
  await servers[follower]?.kill();
  const restartMs = await cluster.timeStart(follower);
  await untilArchiveRests(cluster);
  return {
    'catch-up, ms': Math.round(catchUpMs),
    'restart after kill -9, ms': Math.round(restartMs),
    'restore, ms': Math.round(await cluster.timeRestore()),
  };
}
