import { setTimeout as pause } from 'node:timers/promises';
import { DqliteError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { removalNotice } from '../../../base/removal-notice.ts';
import { anySignal } from '../../../base/signals.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import { ClientError } from '../../../wire/client-error.ts';
import { Cluster, membersKnownBy } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { RaftStateTracker } from '../view/raft-state-tracker.ts';
import type { AddressCorrectionDependencies } from './address-correction.ts';

const attemptTimeoutMs = 15_000;
/**
 * The delay before a retry. Attempts often fail because another server is joining at the same time.
 */
const pauseMs = 250;

export interface JoinDependencies {
  readonly identity: Identity;
  /** The addresses of other servers in the cluster, or none if this is its only member. */
  readonly servers: readonly string[];
  /** Whether this server has been a member, so that it may only announce its address. */
  readonly wasMember: boolean;
  /** Connects to those servers. */
  readonly dial: Dial;
  readonly consensus: Pick<Consensus, 'change'>;
  readonly raftState: Pick<RaftStateTracker, 'until'>;
  readonly logger: Logger;
  /** Called when the leader rejects this server. */
  readonly refused: (because: string) => void;
}

/**
 * Adds this server to a cluster, or announces its new address. A new member starts as a spare, and
 * the leader assigns it a role later. Retries until the cluster knows this server or `signal` is
 * aborted, since the other servers may not be up yet.
 */
export async function joinCluster(deps: JoinDependencies, signal: AbortSignal): Promise<void> {
  const over = new AbortController();
  const ended = anySignal([signal, over.signal]);
  const asking = deps.servers.length > 0 ? [askLeader(deps, ended)] : [];
  await Promise.race([...asking, moveAsLeader(deps, ended)]);
  over.abort();
}

/** Implements the requests with which a member corrects its address. Each makes one attempt. */
export function leaderRequests(
  { consensus, dial, identity }: Pick<JoinDependencies, 'consensus' | 'dial' | 'identity'>,
  signal: AbortSignal,
): Pick<AddressCorrectionDependencies, 'announce' | 'membersAt'> {
  const attempt = (): AbortSignal => anySignal([signal, AbortSignal.timeout(attemptTimeoutMs)]);
  return {
    membersAt: (address) => membersKnownBy(address, attempt(), dial).catch(() => undefined),
    async announce({ address, id }) {
      try {
        if (id === identity.id) await consensus.change({ kind: 'move', ...identity });
        else await new Cluster([address], dial).join(identity.id, identity.address, attempt());
        return undefined;
      } catch (error) {
        if (error instanceof ClientError || error instanceof DqliteError) return error.message;
        throw error;
      }
    },
  };
}

/**
 * Updates this server's address in the configuration if this server itself becomes the leader. This
 * is needed when all members change address at once, because the first one to be elected has no
 * other leader to notify.
 */
async function moveAsLeader(deps: JoinDependencies, signal: AbortSignal): Promise<void> {
  const { consensus, identity, logger, raftState } = deps;
  for (;;) {
    await raftState.until(({ ready }) => ready || signal.aborted);
    if (signal.aborted) return;
    try {
      await consensus.change({ kind: 'move', ...identity });
      logger.info({ ...identity }, 'updated the address of this server in the cluster');
      return;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
    }
    await pause(pauseMs);
  }
}

async function askLeader(
  { dial, identity: self, logger, refused, servers, wasMember }: JoinDependencies,
  signal: AbortSignal,
): Promise<void> {
  const cluster = new Cluster(servers, dial);
  let lastWarning = '';
  while (!signal.aborted) {
    try {
      const attempt = anySignal([signal, AbortSignal.timeout(attemptTimeoutMs)]);
      const { members } = await cluster.members(attempt);
      if (members.some(({ id, address }) => id === self.id && address === self.address)) return;
      if (wasMember && !members.some(({ id }) => id === self.id))
        throw new ClientError('refused', removalNotice);
      await cluster.join(self.id, self.address, attempt);
      logger.info({ servers }, 'joined the cluster');
      return;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code === 'refused') refused(error.message);
      if (!signal.aborted && error.message !== lastWarning) {
        logger.warn({ err: error, servers }, 'cannot join the cluster yet: retrying');
      }
      lastWarning = error.message;
    }
    await pause(pauseMs);
  }
}
