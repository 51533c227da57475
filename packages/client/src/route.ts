import { type Route, routeQuery } from '../../../src/protocol/relay.ts';
import type { ResponseOf } from '../../../src/protocol/responses.ts';
import type { Connection } from './connection.ts';
import type { Limit } from './deadline.ts';

export type Members = ResponseOf<'servers'>['servers'];

/** A client's knowledge of the cluster that it means to reach. */
export interface KnownCluster {
  readonly name: string;
  /** Set if the client reaches the members directly, so that it may follow a recovery. */
  readonly lineage?: string | undefined;
  /** Set only if the client came in by another address than a member's own, as through a tunnel. */
  readonly hiddenMembers?: Members | undefined;
}

export async function askRoute(
  connection: Connection,
  limit: Limit,
  query: keyof typeof routeQuery = 'waiting',
): Promise<Route> {
  connection.send({ kind: 'leader', unused: routeQuery[query] });
  const response = await connection.receive(limit);
  if (response.kind === 'route') return response;
  return { ...connection.expect(response, 'server'), cluster: '' };
}

export async function askMembers(connection: Connection, limit: Limit): Promise<Members> {
  return (await connection.ask({ kind: 'cluster', format: 1n }, 'servers', limit)).servers;
}

/**
 * Checks the server at an address that the cluster has reported. On the client's side of a tunnel,
 * an unrelated server may have that address. Without names to compare, the two clusters must have
 * another member in common.
 */
export async function belongsTo(
  { hiddenMembers, lineage, name }: KnownCluster,
  connection: Connection,
  route: Route,
  limit: Limit,
): Promise<boolean> {
  if (lineage !== undefined && lineage === route.lineage) return true;
  if (name !== '' && route.cluster !== '') return name === route.cluster;
  const others = hiddenMembers?.filter(({ address }) => address !== connection.dialed) ?? [];
  if (others.length === 0) return true;
  const members = await askMembers(connection, limit);
  return others.some((one) =>
    members.some(({ address, id }) => id === one.id && address === one.address),
  );
}
