import { ClientError } from '../../../packages/client/src/errors.ts';
import type { Dial } from '../../../packages/client/src/socket.ts';
import { Cluster, describeServer } from '../../admin/cluster.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { anySignal } from '../../base/signals.ts';
import type { Server } from '../../protocol/log.ts';

/** The dependencies of `handOverVote`. */
export interface RoleHandoverDependencies {
  readonly self: ServerId;
  readonly servers: readonly Server[];
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly signal: AbortSignal;
  readonly logger: Logger;
}

const DESCRIBE_TIMEOUT_MS = 1000;

/**
 * Before this server stops: exchanges its role of a voter with a standby. The standby has the data and votes at once, so the
 * cluster survives as many failures as before. This server is a standby when it starts again. Without a standby that
 * answers, this server keeps its role.
 *
 * Hand over leadership first. Failures are only logged: then the leader replaces the voter later.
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
    logger.info(fields, 'a standby votes in place of this server');
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    // Not an error: the leader may have noticed that there is one voter too many, and may have demoted this server already.
    logger.info({ err: error }, 'this server did not hand over its vote');
  }
}

async function bestOf(
  standbys: readonly Server[],
  { dial, signal }: RoleHandoverDependencies,
): Promise<Server | undefined> {
  const attempt = anySignal([signal, AbortSignal.timeout(DESCRIBE_TIMEOUT_MS)]);
  const answers = await Promise.all(
    standbys.map(async (server) => {
      const weight = await describeServer(server.address, attempt, dial).then(
        (description) => description.weight,
        () => undefined,
      );
      return weight === undefined ? [] : [{ server, weight }];
    }),
  );
  return answers.flat().sort((a, b) => (a.weight < b.weight ? -1 : 1))[0]?.server;
}
