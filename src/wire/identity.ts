// Finds out which cluster a server belongs to. `ClusterGuard` decides what follows from that.

import { errorTable } from '../base/error-table.ts';
import type { Route } from '../protocol/relay.ts';
import type { Connection } from './connection.ts';
import { askMembers, askRoute, type RouteQuery } from './route.ts';
import type { Login } from './socket.ts';

/** The facts by which a cluster is recognized. */
export interface ClusterIdentity {
  /** Empty for C servers and for clusters that C servers founded. */
  readonly name: string;
  readonly members: readonly { readonly id: bigint; readonly address: string }[];
  /** A name that survives `dqlited recover`. */
  readonly lineage?: string | undefined;
  /**
   * Whether the client reaches the leader through a tunnel or a relay. A recovered copy of the cluster
   * may then run at a member's address, on the client's side.
   */
  readonly isIndirect?: boolean;
}

/** The cluster that the server at `dialed` has described. */
export interface Sighting extends ClusterIdentity {
  readonly dialed: string;
  readonly route: Route;
}

/**
 * Logs in on a new connection, and asks for the server's cluster. If the server names another cluster
 * than `expected` beforehand, it gets no credentials, and the connection is closed, as after an error.
 */
export async function identify(
  connection: Connection,
  login: Login | undefined,
  expected: ClusterIdentity | undefined,
  signal: AbortSignal | undefined,
  query: RouteQuery = 'immediate',
): Promise<Sighting> {
  const { dialed } = connection;
  try {
    const early = login && expected?.name ? await askName(connection, signal) : undefined;
    const mayBeRecovered = !expected?.isIndirect && early?.lineage === expected?.lineage;
    if (early?.cluster && early.cluster !== expected?.name && !mayBeRecovered) {
      connection.close();
      return { name: early.cluster, members: [], dialed, route: early };
    }
    await connection.logIn(login, signal);
    const route = await askRoute(connection, signal, query);
    const isProven = route.cluster !== '' && route.cluster === expected?.name;
    const listed = isProven ? [] : await askMembers(connection, signal);
    // A spare may know the leader, but no list of members.
    const members = listed.length === 0 && route.address !== '' ? [route] : listed;
    return { name: route.cluster, members, dialed, route };
  } catch (error) {
    connection.close();
    throw error;
  }
}

/**
 * Without two names to compare, the clusters must have a member in common. The server that was dialed
 * counts only if it is the sole member, because unrelated clusters often reuse its id and address.
 */
export function isSameCluster({ members, name }: ClusterIdentity, seen: Sighting): boolean {
  if (name !== '' && seen.name !== '') return name === seen.name;
  const others = members.filter(({ address }) => address !== seen.dialed);
  return members.length === 0 || (others.length > 0 ? others : members).some(isListedBy(seen));
}

/** Returns true if `dqlited recover` has renamed the cluster, and left the responding member in place. */
export function isRecoveryOf({ lineage, members }: ClusterIdentity, seen: Sighting): boolean {
  const responding = members.filter(({ id }) => id === seen.route.self);
  return seen.name !== '' && lineage === seen.route.lineage && responding.some(isListedBy(seen));
}

function isListedBy({ members }: Sighting): (member: Sighting['members'][number]) => boolean {
  return (one) => members.some(({ address, id }) => id === one.id && address === one.address);
}

/** Returns undefined for C servers, which tell a stranger nothing. */
async function askName(
  connection: Connection,
  signal: AbortSignal | undefined,
): Promise<Route | undefined> {
  connection.send({ kind: 'clusterName', format: 0n });
  const response = await connection.receive(signal);
  const isUnknown =
    response.kind === 'failure' && response.code === errorTable.unrecognizedSchema.wire;
  return isUnknown || response.kind === 'metadata'
    ? undefined
    : connection.expect(response, 'route');
}
