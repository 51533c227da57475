import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Report } from '../../protocol/report.ts';
import type { Sender } from '../../raft/events.ts';
import { leaderKnownBy, membersKnownBy, reportOf } from '../../wire/queries/cluster.ts';
import { isListening } from '../../wire/queries/listening.ts';
import type { Dial } from '../../wire/socket.ts';

/**
 * Queries to the server at `address` about its cluster. Each rejects if the server does not
 * respond.
 */
export interface PeerQueries {
  /**
   * Returns the server's member list, which is empty while it is waiting to be added to a cluster.
   */
  members(address: string, signal: AbortSignal): Promise<readonly Sender[]>;
  /** Returns the leader known to the server. */
  leader(address: string, signal: AbortSignal): Promise<Sender | undefined>;
  /**
   * Returns the server's identity and cluster name. Rejects for a C dqlite server, which does not
   * support this request, and for a clone that stays out of the cluster.
   */
  identity(address: string, signal: AbortSignal): Promise<Report>;
  /**
   * Returns whether any process accepts connections at the address, even one that is too slow to
   * respond (see `isListening`).
   */
  listens(address: string, signal: AbortSignal): Promise<boolean>;
}

/**
 * Runs a query against another server. Resolves to undefined if it fails or takes longer than
 * `timeoutMs`.
 */
export async function queryWithTimeout<T>(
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

/** Implements the queries with client protocol requests, which C servers also understand. */
export function peerQueriesWith(dial: Dial): PeerQueries {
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
      if (report.isClone) throw new Error(`${address} is a clone`);
      return report;
    },
    listens: isListening,
  };
}
