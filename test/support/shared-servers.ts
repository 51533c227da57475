/**
 * Servers with the default settings, which the first call starts and which last as long as the
 * process. The files of a directory that are tagged `shared-servers` run in one process, and so pay
 * for one start. Every call drops all databases, so it ends the use of the previous call's result.
 *
 * A test that configures a server, or reads its log or its totals, needs one of its own.
 */
import { t as root } from 'tap';
import { Databases } from '../../src/admin/databases.ts';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import type { ServerProcess } from './server-process.ts';
import { TestCluster } from './test-cluster.ts';

const clusters = new Map<number, TestCluster>();

/** Returns a single server without databases. */
export async function sharedDaemon(): Promise<ServerProcess> {
  return (await sharedCluster(1)).nodes[0].process;
}

/** Returns a cluster of voters without databases. Any that a test has killed are running again. */
export async function sharedCluster(size = 3): Promise<TestCluster> {
  const used = clusters.get(size);
  if (used === undefined) {
    const cluster = await TestCluster.of(root, size);
    clusters.set(size, cluster);
    return cluster;
  }
  const ended = used.nodes.filter(({ process }) => !process.running);
  await Promise.all(ended.map((node) => used.start(node)));
  const leader = new LeaderAccess(used.addresses, connectTo, AbortSignal.timeout(60_000));
  const databases = new Databases(leader);
  for (const { name } of await databases.list()) await databases.drop(name);
  await used.untilApplied();
  return used;
}
