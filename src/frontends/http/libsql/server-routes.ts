import type { Exchange } from '../exchange.ts';
import { HttpError } from '../http-error.ts';
import type { Route } from '../route.ts';
import { belowDatabases } from './libsql-routes.ts';

const noReplicas =
  'dqlited keeps no replicas in files (syncUrl): connect to its URL, or run the embedded server of dqlited/server in your program';

/** gRPC's status for a call that the server does not have. */
const UNIMPLEMENTED = '12';

/** The routes on which libSQL's server describes itself to clients and probes. */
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
    // After an error here a replica would try gRPC, whose errors it does not show to its user.
    {
      method: 'GET',
      path: '/info',
      needs: 'nothing',
      handle: (exchange) => exchange.json({ current_generation: 1 }),
    },
    { method: 'GET', path: '/export/1', needs: 'nothing', handle: refuseSync },
    { method: 'GET', path: '/sync/:generation/:from/:to', needs: 'nothing', handle: refuseSync },
  ];
  return belowDatabases(rows.map((row) => ({ ...row, leavesName: true })));
}

/** A replica asks for the whole database, or for its newest changes. */
function refuseSync(): never {
  throw new HttpError(400, 'NO_REPLICAS', noReplicas);
}

/** Older replicas speak gRPC-Web, which has its errors in headers. */
function refuseReplica(exchange: Exchange): void {
  exchange.response.setHeader('grpc-status', UNIMPLEMENTED);
  exchange.response.setHeader('grpc-message', noReplicas);
  exchange.send('', 'application/grpc-web+proto');
}
