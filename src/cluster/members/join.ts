import { ClientError } from '../../../packages/client/src/errors.ts';
import type { Dial } from '../../../packages/client/src/socket.ts';
import { Cluster } from '../../admin/cluster.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { anySignal } from '../../base/signals.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import type { PlaceInCluster } from './place-in-cluster.ts';

const ATTEMPT_TIMEOUT_MS = 15_000;
/** The pause after a failed attempt. Attempts often fail because another server joins at the same time. */
const PAUSE_MS = 250;

/** The dependencies of `joinCluster`. */
export interface JoinDependencies {
  readonly identity: Identity;
  /** Other servers of the cluster. */
  readonly servers: readonly string[];
  /** Connects to them. */
  readonly dial: Dial;
  readonly consensus: Pick<Consensus, 'change'>;
  readonly place: Pick<PlaceInCluster, 'until'>;
  readonly logger: Logger;
  /** Called when the leader does not accept this server. */
  readonly refused: (because: string) => void;
}

/**
 * Adds this server to a cluster, or tells the cluster its new address. A new member is a spare, and the leader gives it another role
 * later. Tries again until the cluster knows this server or `signal` is aborted, because the other servers may start later.
 */
export async function joinCluster(deps: JoinDependencies, signal: AbortSignal): Promise<void> {
  const over = new AbortController();
  const ended = anySignal([signal, over.signal]);
  await Promise.race([askLeader(deps, ended), moveAsLeader(deps, ended)]);
  over.abort();
}

/** All members may have moved at once. The first one that leads then has nobody to tell, and changes its address itself. */
async function moveAsLeader(deps: JoinDependencies, signal: AbortSignal): Promise<void> {
  const { consensus, identity, logger, place } = deps;
  for (;;) {
    await place.until(({ ready }) => ready || signal.aborted);
    if (signal.aborted) return;
    try {
      await consensus.change({ kind: 'move', ...identity });
      logger.info({ ...identity }, 'the cluster knows the new address of this server');
      return;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

async function askLeader(
  { dial, identity: self, logger, refused, servers }: JoinDependencies,
  signal: AbortSignal,
): Promise<void> {
  const cluster = new Cluster(servers, dial);
  let lastWarning = '';
  while (!signal.aborted) {
    try {
      const attempt = anySignal([signal, AbortSignal.timeout(ATTEMPT_TIMEOUT_MS)]);
      const { members } = await cluster.members(attempt);
      if (members.some(({ id, address }) => id === self.id && address === self.address)) return;
      await cluster.join(self.id, self.address, attempt);
      logger.info({ servers }, 'joined the cluster');
      return;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code === 'refused') refused(error.message);
      if (!signal.aborted && error.message !== lastWarning) {
        logger.warn({ err: error, servers }, 'cannot join the cluster yet: trying again');
      }
      lastWarning = error.message;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}
