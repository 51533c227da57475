import { setTimeout as pause } from 'node:timers/promises';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import type { Route } from './route.ts';
import type { UpgradeRoute } from './upgrade.ts';

/** The dependencies of `redirectedRoutes`. */
export interface WitnessDependencies {
  readonly gateway: Gateway;
  /** The servers speak HTTP on the addresses that the cluster knows, and the host of a URL does not name its database. */
  readonly mayRedirect: boolean;
  /** How long clients wait for a leader. */
  readonly waitMs: number;
}

/** The pause before the leader is looked for again. */
const PAUSE_MS = 50;

const refusal = 'this server is a witness, and serves no clients';

/** WebSockets on a witness: their clients follow no redirects. */
export function refusedUpgrades(routes: readonly UpgradeRoute[]): UpgradeRoute[] {
  const accept = (): never => {
    throw new HttpError(421, 'WITNESS', refusal);
  };
  return routes.map((route) => ({ ...route, accept }));
}

/** The routes for SQL on a witness: they send the client to the leader. Requests and answers do not pass the small memory of a witness. */
export function redirectedRoutes(routes: readonly Route[], deps: WitnessDependencies): Route[] {
  const handle = (exchange: Exchange): Promise<void> => redirect(exchange, deps);
  return routes.map((route) => (route.needs === 'nothing' ? route : { ...route, handle }));
}

async function redirect({ request, response }: Exchange, deps: WitnessDependencies): Promise<void> {
  // The client must be able to finish its request, or it may not read the answer.
  request.resume();
  const leader = await servingLeader(deps);
  if (leader === undefined)
    throw new HttpError(503, 'WITNESS', `${refusal}; no other server leads`);
  const message = `${refusal}; ${leader} leads`;
  if (!deps.mayRedirect || leader.startsWith('@')) {
    throw new HttpError(421, 'WITNESS', message, { leader });
  }
  const scheme = isEncrypted(request.socket) ? 'https' : 'http';
  response.setHeader('location', `${scheme}://${leader}${request.url}`);
  throw new HttpError(307, 'WITNESS', message, { leader });
}

/** The address of the leader, unless that is a witness. Undefined: there is none in time. */
async function servingLeader({
  gateway,
  waitMs,
}: WitnessDependencies): Promise<string | undefined> {
  const { cluster, consensus } = gateway.shared;
  const deadline = performance.now() + waitMs;
  while (performance.now() < deadline) {
    // Spares hear nothing from the leader, so they ask.
    const leader = consensus.latest.leader ?? (await cluster.findLeader());
    if (leader !== undefined && !leader.isWitness) return leader.address;
    await pause(PAUSE_MS);
  }
  return undefined;
}
