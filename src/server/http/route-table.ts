import type { Dial } from '../../../packages/client/src/socket.ts';
import type { Logger } from '../../base/logger.ts';
import type { Invitations } from '../../certificates/invitations.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { ClientAccess } from '../access/client-access.ts';
import type { Operations } from '../observe/operations.ts';
import { seldom } from '../observe/warnings.ts';
import type { Config } from '../settings/config.ts';
import { admissionRoute } from './admission-route.ts';
import { consoleRoutes } from './console-routes.ts';
import { defaultDatabase, libsqlRoutes } from './libsql/libsql-routes.ts';
import { memberRoutes } from './member-routes.ts';
import { operationsRoutes } from './operations-routes.ts';
import { plainRoutes } from './plain/plain-routes.ts';
import type { Route } from './route.ts';
import type { Sessions } from './sessions/client-session.ts';
import { findLeader } from './sessions/find-leader.ts';
import { FollowerSessions } from './sessions/follower-sessions.ts';
import { LeaderSessions } from './sessions/leader-sessions.ts';
import { redirectedRoutes } from './witness-routes.ts';

/** The parts of the server that handlers of routes work with. */
export interface ServerView {
  readonly access: ClientAccess;
  readonly config: Config;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly gateway: Gateway;
  readonly logger: Logger;
  readonly operations: Operations;
  readonly invitations: Invitations;
}

/** How long HTTP clients wait for a leader. */
const LEADER_WAIT_MS = 15_000;

/**
 * Everything that the server answers over HTTP. `Route` says what a row means, and how to add one. This module is loaded with
 * the first HTTP connection.
 */
export function routeTable(server: ServerView): readonly Route[] {
  const { config, gateway } = server;
  const sessions: Sessions = {
    leader: new LeaderSessions({
      findLeader: (identity) => findLeader(gateway, identity, server.dial),
      waitMs: LEADER_WAIT_MS,
    }),
    follower: new FollowerSessions(gateway),
    maxStatementBytes: config.maxStatementSize,
  };
  const forSql = [
    ...plainRoutes({ sessions, maxAnswerBytes: config.maxMessageSize }),
    ...libsqlRoutes({
      gateway,
      dial: server.dial,
      sessions,
      onNameless: seldom(() =>
        server.logger.warn(
          { database: defaultDatabase },
          'a client of libSQL names no database: its URL must end with a slash, like http://HOST:PORT/NAME/',
        ),
      ),
      extendedCodes: config.extendedErrorCodes,
      maxAnswerBytes: config.maxMessageSize,
    }),
  ];
  const witness = { gateway, httpOnMainPort: config.httpOnMainPort, waitMs: LEADER_WAIT_MS };
  return [
    ...operationsRoutes(server.operations),
    admissionRoute(server.invitations, server.access.audit),
    ...consoleRoutes(),
    ...memberRoutes((identity) => findLeader(gateway, identity, server.dial)),
    ...(config.witness ? redirectedRoutes(forSql, witness) : forSql),
  ];
}
