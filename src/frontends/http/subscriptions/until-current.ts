import { setTimeout as sleep } from 'node:timers/promises';
import type { Shared } from '../../../gateway/sessions/shared.ts';
import { HttpError } from '../http-error.ts';

/**
 * How long to wait for a leader. This is longer than an election takes, so if there is still no
 * leader by then, the client is better off trying another server.
 */
const leaderWaitMs = 5000;
const retryMs = 50;
/**
 * How long a follower that knows its leader waits for confirmation that it is up to date. If none
 * arrives, either the leader is a C dqlite server or the follower is lagging far behind.
 */
const proofWaitMs = 500;

/**
 * Waits until this server has applied every acknowledged write, and resolves to true. If the leader
 * cannot confirm that the server is up to date, it waits only until the log has been applied up to
 * `index`, and resolves to false.
 * @throws HttpError
 */
export async function untilCurrent(
  shared: Shared,
  index: number,
  signal: AbortSignal,
): Promise<boolean> {
  const { clock, consensus, machine, server } = shared;
  const deadline = clock.now() + leaderWaitMs;
  let ledSince = clock.now();
  for (;;) {
    const own = consensus.latest.configuration.servers.find(({ id }) => id === server.id);
    if (own?.role === 'spare' && !hasLeader(shared)) {
      throw new HttpError(
        503,
        'NO_LEADER',
        'this server is a spare, and has no feed: use another one',
      );
    }
    if (await shared.provesCurrent()) return true;
    if (!hasLeader(shared) || !machine.follows) ledSince = clock.now();
    if (clock.now() - ledSince >= proofWaitMs && machine.appliedIndex >= index) return false;
    if (clock.now() > deadline) throw noLeader();
    await sleep(retryMs, undefined, { signal });
  }
}

/**
 * Returns a check to be called repeatedly. It throws once there has been no leader for several
 * seconds.
 */
export function leaderCheck(shared: Shared): () => void {
  let missingSince: number | undefined;
  return () => {
    const now = shared.clock.now();
    missingSince = hasLeader(shared) ? undefined : (missingSince ?? now);
    if (now - (missingSince ?? now) > leaderWaitMs) throw noLeader();
  };
}

function hasLeader({ consensus, machine }: Shared): boolean {
  return consensus.latest.leader !== undefined && machine.stopped === undefined;
}

function noLeader(): HttpError {
  const message = 'this server is not in sync with a leader: try another one, with the same cursor';
  return new HttpError(503, 'NO_LEADER', message);
}

/** The error for a request that needs `untilCurrent` to resolve to true. */
export function notCurrent(): HttpError {
  const message =
    'this server cannot confirm that it is current: it is catching up, or its leader runs C dqlite';
  return new HttpError(503, 'NO_LEADER', message);
}
