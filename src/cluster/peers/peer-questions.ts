import type { Dial } from '../../../packages/client/src/socket.ts';
import { leaderKnownBy, membersKnownBy, reportOf } from '../../admin/cluster.ts';
import { isListening } from '../../admin/listening.ts';
import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Sender } from '../../raft/events.ts';
import type { Introduction } from './introduction.ts';

/** Questions to the server at `address` about its cluster. They reject when the server does not answer. */
export interface PeerQuestions {
  /** The members that the server knows. Empty while the server waits to be added to a cluster. */
  members(address: string, signal: AbortSignal): Promise<readonly Sender[]>;
  /** The leader that the server knows. */
  leader(address: string, signal: AbortSignal): Promise<Sender | undefined>;
  /** Who the server is, and the name of its cluster. Rejects when it is a C server. */
  identity(address: string, signal: AbortSignal): Promise<Introduction>;
  /** See `isListening`. */
  listens(address: string, signal: AbortSignal): Promise<boolean>;
}

/** Asks another server. Resolves to undefined when it does not answer within `timeoutMs`. */
export async function inTime<T>(
  clock: Clock,
  timeoutMs: number,
  ask: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const timeout = new AbortController();
  const timer = clock.after(timeoutMs, () => timeout.abort());
  try {
    return await ask(timeout.signal);
  } catch {
    return undefined;
  } finally {
    timer.cancel();
  }
}

/** Asks with the requests of clients, which C servers answer too. */
export function questionsWith(dial: Dial): PeerQuestions {
  return {
    members: async (address, signal) =>
      (await membersKnownBy(address, signal, dial)).map(({ id, address }) => ({
        id: id as ServerId,
        address,
      })),
    leader: async (address, signal) => {
      const leader = await leaderKnownBy(address, signal, dial);
      return leader && { id: leader.id as ServerId, address: leader.address };
    },
    identity: async (address, signal) => {
      const report = await reportOf(address, undefined, signal, dial);
      return { id: report.id, address: report.address, cluster: report.cluster };
    },
    listens: isListening,
  };
}
