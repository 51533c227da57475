import type { Exchange } from '../exchange.ts';
import { HttpError } from '../http-error.ts';
import type { Route } from '../route.ts';
import { mountUnderDatabases } from './libsql-routes.ts';

const noReplicas =
  'dqlited does not support syncUrl: connect to its URL, and run `dqlited follow NAME FILE` for a local file to read from';

/** The gRPC status for a method that the server doesn't implement. */
const grpcUnimplemented = '12';

/**
 * Returns the routes through which a libSQL server describes itself to clients and health probes.
 */
export function serverRoutes(version: string): readonly Route[] {
  const text = 'text/plain; charset=utf-8';
  const rows: readonly Route[] = [
    {
      method: 'GET',
      path: '/health',
      needs: 'nothing',
      handle: (exchange) => exchange.send('', text),
    },
    {
      method: 'GET',
      path: '/version',
      needs: 'nothing',
      handle: (exchange) => exchange.send(`dqlited ${version}`, text),
    },
    {
      method: 'POST',
      path: '/wal_log.ReplicationLog/:call',
      needs: 'nothing',
      handle: refuseReplica,
    },
    // This route must succeed, even though libSQL's embedded replicas are not supported. If it
    // failed, such a client would fall back to gRPC and hide any further errors from the user,
    // including the one that explains the lack of support.
    {
      method: 'GET',
      path: '/info',
      needs: 'nothing',
      handle: (exchange) => exchange.json({ current_generation: 1 }),
    },
    { method: 'GET', path: '/export/1', needs: 'nothing', handle: refuseSync },
    { method: 'GET', path: '/sync/:generation/:from/:to', needs: 'nothing', handle: refuseSync },
  ];
  return mountUnderDatabases(rows.map((row) => ({ ...row, allowsDatabaseName: true })));
}

/**
 * Rejects a request from a libSQL embedded replica to download the database or its latest changes.
 */
function refuseSync(): never {
  throw new HttpError(400, 'NO_REPLICAS', noReplicas);
}

/** Rejects older libSQL embedded replicas. They use gRPC-Web, which reports errors in headers. */
function refuseReplica(exchange: Exchange): void {
  exchange.response.setHeader('grpc-status', grpcUnimplemented);
  exchange.response.setHeader('grpc-message', noReplicas);
  exchange.send('', 'application/grpc-web+proto');
}
