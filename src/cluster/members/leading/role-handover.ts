import type { ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { anySignal } from '../../../base/signals.ts';
import type { Server } from '../../../protocol/log.ts';
import { ClientError } from '../../../wire/client-error.ts';
import { Cluster, describeServer } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';

export interface RoleHandoverDependencies {
  readonly self: ServerId;
  readonly servers: readonly Server[];
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly signal: AbortSignal;
  readonly logger: Logger;
}

const describeTimeoutMs = 1000;

/**
 * Swaps roles with a standby before this voter shuts down. The standby already has the data and can
 * vote immediately, so the cluster's fault tolerance is unchanged. This server comes back as a
 * standby. If no standby responds, it keeps its role.
 *
 * Hand over leadership before calling this. Failures are only logged, since the leader will replace
 * the voter later anyway.
 */
export async function handOverVote(deps: RoleHandoverDependencies): Promise<void> {
  const { dial, logger, self, servers, signal } = deps;
  const own = servers.find(({ id }) => id === self);
  const standbys = servers.filter(({ role }) => role === 'standby');
  if (own?.role !== 'voter' || standbys.length === 0) return;
  const successor = await bestOf(standbys, deps);
  if (successor === undefined) return;
  const cluster = new Cluster(
    servers.filter(({ id }) => id !== self).map(({ address }) => address),
    dial,
  );
  try {
    await cluster.assign(successor.id, 'voter', signal);
    await cluster.assign(self, 'standby', signal);
    const fields = { successor: successor.id, address: successor.address };
    logger.info(fields, 'a standby has replaced this server as a voter');
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    // Not an error: the leader may have noticed the extra voter and already demoted this server.
    logger.info({ err: error }, 'this server did not hand over its vote');
  }
}

async function bestOf(
  standbys: readonly Server[],
  { dial, signal }: RoleHandoverDependencies,
): Promise<Server | undefined> {
  const attempt = anySignal([signal, AbortSignal.timeout(describeTimeoutMs)]);
  const responds = await Promise.all(
    standbys.map(async (server) => {
      const weight = await describeServer(server.address, attempt, dial).then(
        (description) => description.weight,
        () => undefined,
      );
      return weight === undefined ? [] : [{ server, weight }];
    }),
  );
  return responds.flat().sort((a, b) => (a.weight < b.weight ? -1 : 1))[0]?.server;
}
