import { parseAddress } from '../../base/address.ts';
import { HttpServer } from './http-server.ts';
import { HttpLogin } from './login.ts';
import { routeTable, type ServerView } from './route-table.ts';

/** What the HTTP server is made of. */
export interface HttpOptions {
  readonly server: ServerView;
  /** The address of this server. */
  readonly address: string;
}

/** Makes the HTTP server of a daemon. */
export function createHttpServer({ server, address }: HttpOptions): HttpServer {
  const { config, logger } = server;
  const endpoint = parseAddress(address);
  return new HttpServer({
    routes: routeTable(server),
    maxBodyBytes: config.maxMessageSize,
    memory: server.gateway.shared.clientMemory,
    ownName: endpoint !== undefined && 'host' in endpoint ? endpoint.host : undefined,
    login: new HttpLogin(server.access),
    logger,
  });
}
