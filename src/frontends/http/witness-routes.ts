import { setTimeout as pause } from 'node:timers/promises';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import type { Route } from './route.ts';
import type { UpgradeRoute } from './upgrade.ts';

export interface WitnessDependencies {
  readonly gateway: Gateway;
  /**
   * Whether a witness can redirect clients to the leader. That requires that the servers speak HTTP
   * on their cluster addresses, and that the database is not selected by the URL's host name, which
   * a redirect would change.
   */
  readonly mayRedirect: boolean;
  /** How long clients wait for a leader. */
  readonly waitMs: number;
}

/** The delay between attempts to find the leader. */
const pauseMs = 50;

const refusal = 'this server is a witness, and serves no clients';

/** Rejects WebSockets on a witness, because WebSocket clients don't follow redirects. */
export function refusedUpgrades(routes: readonly UpgradeRoute[]): UpgradeRoute[] {
  const accept = (): never => {
    throw new HttpError(421, 'WITNESS', refusal);
  };
  return routes.map((route) => ({ ...route, accept }));
}

/**
 * Replaces the SQL routes on a witness with redirects to the leader, so that requests and responses
 * don't pass through the witness's limited memory.
 */
export function redirectedRoutes(routes: readonly Route[], deps: WitnessDependencies): Route[] {
  const handle = (exchange: Exchange): Promise<void> => redirect(exchange, deps);
  return routes.map((route) => (route.needs === 'nothing' ? route : { ...route, handle }));
}

async function redirect({ request, response }: Exchange, deps: WitnessDependencies): Promise<void> {
  // Drain the body, because a client that cannot finish its request may never read the response.
  response.req.resume();
  const leader = await servingLeader(deps);
  if (leader === undefined)
    throw new HttpError(503, 'WITNESS', `${refusal}; no other server is the leader`);
  const message = `${refusal}; ${leader} leads`;
  if (!deps.mayRedirect || leader.startsWith('@')) {
    throw new HttpError(421, 'WITNESS', message, { leader });
  }
  const scheme = isEncrypted(request.socket) ? 'https' : 'http';
  response.setHeader('location', `${scheme}://${leader}${request.url}`);
  throw new HttpError(307, 'WITNESS', message, { leader });
}

/**
 * Waits for a leader that is not a witness, and returns its address. Returns undefined on timeout.
 */
async function servingLeader({
  gateway,
  waitMs,
}: WitnessDependencies): Promise<string | undefined> {
  const { cluster, consensus } = gateway.shared;
  const deadline = performance.now() + waitMs;
  while (performance.now() < deadline) {
    // If the leader is unknown, ask the other servers for it. That is the normal case for a spare,
    // to which the leader sends no messages.
    const leader = consensus.latest.leader ?? (await cluster.findLeader());
    if (leader !== undefined && !leader.isWitness) return leader.address;
    await pause(pauseMs);
  }
  return undefined;
}
