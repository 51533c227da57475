import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../../src/client/index.ts';
import { type ServerProcess, startServer } from '../../../test/support/server-process.ts';
import { dqliteLoad } from '../traffic/load.ts';
import type { RunningCluster } from './contestant.ts';
import { untilWrite } from './first-write.ts';

/** Injects the fault, and resolves to the milliseconds until a write succeeds. */
export type Writer = (
  cluster: RunningCluster,
  leader: string,
  fault: () => void,
) => Promise<number>;

/**
 * The time allowed for a server to restart and catch up. A random delay is added to it, so that
 * each fault hits at a different point in the heartbeat interval.
 */
const settleMs = 2000;

const signals = { killed: 'SIGKILL', stopped: 'SIGSTOP' } as const;

/**
 * Kills or stops the leader, brings it back once a write has succeeded, and returns the milliseconds
 * that the write took.
 */
export async function timeFailover(
  cluster: RunningCluster,
  writer: Writer,
  fault: keyof typeof signals,
): Promise<number> {
  await pause(settleMs * (1 + Math.random() / 10));
  const leader = await cluster.leader();
  const at = cluster.addresses.indexOf(leader);
  const server = cluster.servers[at] as ServerProcess;
  const ms = await writer(cluster, leader, () => process.kill(server.processId, signals[fault]));
  const command = cluster.commands[at];
  if (fault === 'stopped') process.kill(server.processId, 'SIGCONT');
  else if (command !== undefined) cluster.servers[at] = await startServer(command);
  return ms;
}

/**
 * Returns a writer that runs the Go load generator at the path `load`. It is given only the
 * surviving servers' addresses, so it never waits for the failed leader.
 */
export function goClient(load = dqliteLoad): Writer {
  return ({ addresses }, leader, fault) => {
    const survivors = addresses.filter((address) => address !== leader);
    return untilWrite(load, { addresses: survivors }, async () => fault());
  };
}

const retryMs = 10;

/**
 * Writes once to warm up the connection, injects the fault, and retries a write until it succeeds.
 */
export async function timeWrites(
  write: () => Promise<unknown>,
  fault: () => void,
): Promise<number> {
  await write();
  const begin = performance.now();
  fault();
  for (;;) {
    try {
      await write();
      return performance.now() - begin;
    } catch {
      await pause(retryMs);
    }
  }
}

export const insert = 'CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES (1)';

/**
 * Writes with the TypeScript client. The client is connected to the leader when the fault occurs,
 * so it must detect the fault itself.
 */
export const ourClient: Writer = async ({ addresses }, _leader, fault) => {
  const database = await connect({ servers: [...addresses], database: 'app' });
  try {
    return await timeWrites(() => database.exec(insert), fault);
  } finally {
    await database.close();
  }
};
