import { parseAddress } from '../../base/address.ts';
import { HttpServer } from './http-server.ts';
import { HttpLogin } from './login.ts';
import { TrustedProxies } from './proxies.ts';
import { routeTable, type ServerView } from './route-table.ts';

export interface HttpOptions {
  readonly server: ServerView;
  /** The address of this server. */
  readonly address: string;
  /** Whether the server has a certificate and --tls is not `optional`. */
  readonly requiresTls: boolean;
}

/** Creates a daemon's HTTP server. */
export function createHttpServer({ server, address, requiresTls }: HttpOptions): HttpServer {
  const { config, logger } = server;
  const endpoint = parseAddress(address);
  const ownName = endpoint !== undefined && 'host' in endpoint ? [endpoint.host.toLowerCase()] : [];
  const names = [...ownName, ...(config.httpHost ?? [])];
  const hosts = config.databaseByHost ? names.flatMap((name) => [name, `*.${name}`]) : names;
  return new HttpServer({
    ...routeTable(server, address),
    maxBodyBytes: config.maxMessageSize,
    memory: server.gateway.shared.clientMemory,
    connections: server.gateway.connections,
    spool: server.spool,
    site: { hosts, origins: config.httpOrigin ?? [] },
    login: new HttpLogin(server.access, new TrustedProxies(config.trustedProxy), requiresTls),
    limits: server.gateway.shared.limits,
    logger,
  });
}
