/**
 * A wall clock for tests in which it must agree with the monotonic clock. The archive, for example,
 * would mistake a stall, during which the test clock stops, for a clock jump. Importing this module
 * makes `Date.now` advance in step with the monotonic clock, both in the test and in the servers
 * that it starts through this module.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Test } from 'tap';
import { startDaemon, temporaryDirectory } from './daemon.ts';
import type { ServerProcess } from './server-process.ts';
import { TestCluster } from './test-cluster.ts';

/** Any Node.js process that the test starts shares its wall clock if it preloads this module. */
export const steadyPreload = join(import.meta.dirname, 'steady-clock/preload.cjs');
createRequire(import.meta.url)(steadyPreload);

/** A `dqlited` executable that shares the test's wall clock. */
export const steadyProgram = join(import.meta.dirname, 'steady-clock/dqlited.sh');

/** Like `daemonFor`, but the daemon shares the test's wall clock. */
export async function steadyDaemon(t: Test, flags: readonly string[]): Promise<ServerProcess> {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ command: steadyProgram, directory, flags });
  t.teardown(() => daemon.kill());
  return daemon;
}

/** Like `TestCluster.of`, but the servers share the test's wall clock. */
export async function steadyCluster(t: Test, count: number, flags: readonly string[]) {
  const cluster = await TestCluster.empty(t, flags);
  cluster.command = steadyProgram;
  await cluster.populate(count);
  return cluster;
}
