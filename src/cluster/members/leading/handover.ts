import { DqliteError } from '../../../base/errors.ts';
import type { ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { Config } from '../../../settings/config.ts';
import { untilAborted } from '../../../wire/deadline.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { RaftStateTracker } from '../view/raft-state-tracker.ts';
import { handOverVote } from './role-handover.ts';

/**
 * The fraction of --stop-timeout that a stopping server may spend handing its leadership and voter
 * role to other servers.
 */
const handoverShare = 0.5;

export interface HandoverDependencies {
  readonly config: Config;
  readonly self: ServerId;
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  readonly raftState: Pick<RaftStateTracker, 'until'>;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly logger: Logger;
}

/**
 * Hands this server's leadership and voter role to other servers before it shuts down, so that the
 * cluster does not have to detect the loss of its leader. Resolves to whether the cluster has other
 * voters. Failures are only logged.
 */
export async function handOver(deps: HandoverDependencies): Promise<boolean> {
  const { config, consensus, dial, logger, self } = deps;
  const { configuration, state } = consensus.latest;
  const { servers } = configuration;
  if (!servers.some(({ id, role }) => id !== self && role === 'voter')) return false;
  const signal = AbortSignal.timeout(handoverShare * config.stopTimeout);
  if (state === 'leader') await handOverLeadership(deps, signal);
  if (config.roleManagement) {
    await handOverVote({ self, servers, dial, signal, logger });
  }
  return true;
}

/** Transfers leadership, and resolves once this server knows the new leader. */
async function handOverLeadership(
  { consensus, logger, raftState }: HandoverDependencies,
  signal: AbortSignal,
): Promise<void> {
  try {
    const transfer = () => untilAborted(consensus.transfer(undefined), signal);
    // The voter that was chosen first may have just become unresponsive. Retry once: by then the
    // leader has noticed, and chooses another voter.
    await transfer().catch((error: unknown) => {
      if (error instanceof DqliteError && error.code === 'transferFailed') return transfer();
      throw error;
    });
    await untilAborted(
      raftState.until(({ leader }) => leader !== undefined),
      signal,
    );
  } catch (error) {
    logger.warn({ err: error }, 'leadership could not be handed over');
  }
}
