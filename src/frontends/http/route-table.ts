import type { Logger } from '../../base/logger.ts';
import type { Feeds } from '../../changes/feed/feeds.ts';
import { LiveQueries } from '../../changes/live/live-queries.ts';
import { maxResultBytes } from '../../changes/live/live-query.ts';
import type { Subscriptions } from '../../changes/live/subscriptions.ts';
import type { Revisions } from '../../changes/pages/revisions.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Operations } from '../../observe/operations.ts';
import type { ClientAccess } from '../../security/access/client-access.ts';
import type { Invitations } from '../../security/certificates/invitations.ts';
import { type Config, maxResponseBytes } from '../../settings/config.ts';
import type { Dial } from '../../wire/socket.ts';
import { leaderWaitMs } from '../forwarding/leader-sessions.ts';
import { Links } from '../forwarding/links.ts';
import { createSessions } from '../forwarding/sessions.ts';
import { consoleRoutes } from './console-routes.ts';
import { databaseRoutes } from './database-routes.ts';
import { type DefaultOpening, openingOfDefault } from './default-database.ts';
import { dumpRoutes } from './dump-routes.ts';
import { enrollmentRoute } from './enrollment-route.ts';
import { explainRoute } from './explain-route.ts';
import { fileRoutes } from './file-routes.ts';
import { HttpError } from './http-error.ts';
import type { HttpServerDependencies } from './http-server.ts';
import { type LibsqlDependencies, libsqlRoutes } from './libsql/libsql-routes.ts';
import { serverRoutes } from './libsql/server-routes.ts';
import { webSocketRoutes } from './libsql/websocket/websocket-routes.ts';
import { memberRoutes } from './member-routes.ts';
import { namedDatabase } from './named-database.ts';
import { operationsRoutes } from './operations-routes.ts';
import { peerRoutes } from './peer-routes.ts';
import { plainRoutes } from './plain/plain-routes.ts';
import { refusingRepeats } from './repeated-requests.ts';
import type { Route } from './route.ts';
import type { Spool } from './spool.ts';
import { responseTooLarge } from './sql/response-size.ts';
import { changesRoutes } from './subscriptions/changes-routes.ts';
import { withRetryableErrorsAsEvents } from './subscriptions/event-source.ts';
import { liveRoutes } from './subscriptions/live-routes.ts';
import { pagesRoute } from './subscriptions/pages-route.ts';
import { redirectedRoutes, refusedUpgrades } from './witness-routes.ts';

/** The server modules available to route handlers. */
export interface ServerView {
  readonly access: ClientAccess;
  readonly config: Config;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Returns the certificates that `dial` presents. */
  readonly credentials: () => object | undefined;
  readonly feeds: Feeds;
  readonly revisions: Revisions;
  readonly gateway: Gateway;
  readonly logger: Logger;
  readonly operations: Operations;
  readonly invitations: Invitations;
  readonly spool: Spool;
  readonly subscriptions: Subscriptions;
  readonly version: string;
}

/**
 * Builds the table of all HTTP routes. See `Route` for what a row means and how to add one. This
 * module is loaded with the first HTTP connection.
 * @param address the address of this server
 */
export function routeTable(
  server: ServerView,
  address: string,
): Pick<HttpServerDependencies, 'routes' | 'upgrades'> {
  const { config, credentials, dial, gateway, subscriptions } = server;
  const links = new Links({ gateway, dial, credentials, frontEnd: 'HTTP' });
  const sessions = createSessions(links, config.maxStatementSize);
  const forDatabases = { address, audit: server.access.audit, dial: server.dial, gateway, links };
  const defaultOpening: DefaultOpening = (identity) => openingOfDefault(identity, forDatabases);
  const libsql: LibsqlDependencies = {
    gateway,
    dial,
    sessions,
    databaseOf: ({ names, request }) => namedDatabase(request, names, config.databaseByHost),
    defaultOpening,
    extendedCodes: config.extendedErrorCodes,
    maxResponseBytes: maxResponseBytes(config),
    maxMessageBytes: config.maxMessageSize,
    spool: server.spool,
  };
  const queries = new LiveQueries({
    checkSize: (bytes) => checkLiveResultSize(bytes, config),
    counts: subscriptions.counts.live,
    intervalMs: config.liveInterval,
    links,
    maxMemoryBytes: config.maxLiveMemory,
    maxRuns: config.maxLiveRuns,
    sessions,
    shared: gateway.shared,
  });
  const forSql = [
    ...plainRoutes({
      sessions,
      defaultOpening,
      byHost: config.databaseByHost,
      maxResponseBytes: maxResponseBytes(config),
    }),
    ...libsqlRoutes(libsql),
    ...dumpRoutes({ ...libsql, ...forDatabases }),
    explainRoute({ ...forDatabases, config, sessions }),
    ...databaseRoutes(forDatabases),
    ...fileRoutes({ ...forDatabases, maxFileBytes: config.maxTemporarySize }),
  ];
  const forSubscriptions = [
    ...liveRoutes({ queries, sessions, subscriptions }),
    ...changesRoutes({ feeds: server.feeds, shared: gateway.shared, subscriptions }),
    pagesRoute({ ...server, shared: gateway.shared }),
  ];
  const mayRedirect = config.httpOnMainPort && !config.databaseByHost;
  const witness = { gateway, mayRedirect, waitMs: leaderWaitMs };
  const unlessWitness = (routes: Route[]): Route[] =>
    config.witness ? redirectedRoutes(routes, witness) : routes;
  const routes = refusingRepeats([
    ...operationsRoutes(server.operations, gateway.shared, address),
    enrollmentRoute(server.invitations, server.access.audit),
    ...consoleRoutes(),
    ...memberRoutes(links),
    ...peerRoutes(gateway, dial),
    ...serverRoutes(server.version),
    ...unlessWitness(forSql),
    ...unlessWitness(forSubscriptions).map(withRetryableErrorsAsEvents),
  ]);
  const upgrades = webSocketRoutes(libsql, server.logger);
  return { routes, upgrades: config.witness ? refusedUpgrades(upgrades) : upgrades };
}

/** @throws HttpError if the result can never fit, so that retrying is pointless */
function checkLiveResultSize(bytes: number, { maxLiveMemory, maxMessageSize }: Config): void {
  if (bytes > maxMessageSize) throw responseTooLarge(maxMessageSize);
  const limitBytes = maxResultBytes(maxLiveMemory);
  if (bytes <= limitBytes) return;
  const message = `the result is too large: --max-live-memory has room for results of ${limitBytes} bytes; ask for fewer rows`;
  throw new HttpError(400, 'RESPONSE_TOO_LARGE', message);
}
