import { type WebSocket, WebSocketServer } from 'ws';
import type { Logger } from '../../../../base/logger.ts';
import { anybody } from '../../../../gateway/access/access.ts';
import { nameOfText } from '../../../../protocol/kinds.ts';
import { malformed } from '../../http-error.ts';
import { freshnessOf } from '../../sql/freshness.ts';
import type { Upgrade, Upgraded, UpgradeRoute } from '../../upgrade.ts';
import { type LibsqlDependencies, mountUnderDatabases } from '../libsql-routes.ts';
import { HranaConnection } from './hrana-connection.ts';
import { MessageSocket } from './message-socket.ts';

/**
 * The supported subprotocols, in order of preference. Each version is a superset of the ones after
 * it.
 */
const protocols = ['hrana3', 'hrana2', 'hrana1'];

/** Serves the libSQL protocol over WebSockets, with JSON encoding, at each database's URL. */
export function webSocketRoutes(deps: LibsqlDependencies, logger: Logger): readonly UpgradeRoute[] {
  const server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: deps.maxMessageBytes,
    handleProtocols: (offered) => protocols.find((one) => offered.has(one)) ?? false,
  });
  const accept = (upgrade: Upgrade): Upgraded | undefined => {
    const { head, logIn, request, socket } = upgrade;
    const offered = request.headers['sec-websocket-protocol']?.split(',');
    if (offered?.some((one) => protocols.includes(one.trim())) === false) {
      throw malformed(`this server speaks the protocols ${protocols.join(', ')}`);
    }
    const database = deps.databaseOf(upgrade);
    // The client takes its place when it logs in, which is too late for an HTTP status.
    const use = { identity: anybody, database: nameOfText(database ?? '') };
    deps.gateway.connections.release(deps.gateway.connections.take(use));
    const accepted = freshnessOf({
      request,
      query: new URLSearchParams(request.url?.split('?')[1]),
    });
    let messages: MessageSocket | undefined;
    // The library invokes the callback synchronously.
    server.handleUpgrade(request, socket, head, (webSocket: WebSocket) => {
      const memory = deps.gateway.shared.clientMemory;
      messages = new MessageSocket(
        { webSocket, socket, memory, spool: deps.spool, logger },
        (own) =>
          new HranaConnection(
            own,
            { database, accepted, logIn, protocol: webSocket.protocol },
            deps,
          ),
      );
    });
    return messages;
  };
  return mountUnderDatabases([{ method: 'GET', path: '/', accept }]);
}
