import { untilAborted } from '../../../packages/client/src/deadline.ts';
import type { Dial } from '../../../packages/client/src/socket.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import type { Config } from '../../operations/settings/config.ts';
import type { PlaceInCluster } from './place-in-cluster.ts';
import { handOverVote } from './role-handover.ts';

/** The part of --stop-timeout that the handover may take. */
const HANDOVER_SHARE = 0.5;

/** The dependencies of `handOver`. */
export interface HandoverDependencies {
  readonly config: Config;
  readonly self: ServerId;
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  readonly place: Pick<PlaceInCluster, 'until'>;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly logger: Logger;
}

/**
 * Before this server stops: gives its leadership and its vote to other servers. So the cluster does not have to notice the
 * loss of its leader first. Resolves to whether the cluster has other voters. Failures are only logged.
 */
export async function handOver(deps: HandoverDependencies): Promise<boolean> {
  const { config, consensus, dial, logger, self } = deps;
  const { configuration, state } = consensus.latest;
  const { servers } = configuration;
  if (!servers.some(({ id, role }) => id !== self && role === 'voter')) return false;
  const signal = AbortSignal.timeout(HANDOVER_SHARE * config.stopTimeout);
  if (state === 'leader') await handOverLeadership(deps, signal);
  if (config.roleManagement) {
    await handOverVote({ self, servers, dial, signal, logger });
  }
  return true;
}

/** Resolves when this server knows the new leader. */
async function handOverLeadership(
  { consensus, logger, place }: HandoverDependencies,
  signal: AbortSignal,
): Promise<void> {
  try {
    const transfer = () => untilAborted(consensus.transfer(undefined), signal);
    // The first choice may have hung a moment ago. By the retry its silence shows, and another voter is chosen.
    await transfer().catch((error: unknown) => {
      if (error instanceof DqliteError && error.code === 'transferFailed') return transfer();
      throw error;
    });
    await untilAborted(
      place.until(({ leader }) => leader !== undefined),
      signal,
    );
  } catch (error) {
    logger.warn({ err: error }, 'leadership could not be handed over');
  }
}
