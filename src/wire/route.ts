import { type Route, routeQuery } from '../protocol/relay.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import type { Connection } from './connection.ts';
import type { Limit } from './deadline.ts';

export type Members = ResponseOf<'servers'>['servers'];

export type RouteQuery = keyof typeof routeQuery;

export async function askRoute(
  connection: Connection,
  limit: Limit,
  query: RouteQuery = 'waiting',
): Promise<Route> {
  connection.send({ kind: 'leader', unused: routeQuery[query] });
  const response = await connection.receive(limit);
  if (response.kind === 'route') return response;
  return { ...connection.expect(response, 'server'), cluster: '' };
}

export async function askMembers(connection: Connection, limit: Limit): Promise<Members> {
  return (await connection.ask({ kind: 'cluster', format: 1n }, 'servers', limit)).servers;
}
