import { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Identity } from '../../gateway/access/access.ts';
import { closingResponse } from './closing-response.ts';
import type { Names } from './exchange.ts';
import type { HttpError } from './http-error.ts';
import type { RoutePattern } from './route.ts';

/**
 * A WebSocket upgrade request that has passed the origin check. The client has not logged in yet.
 */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  /** The bytes that arrived after the request. */
  readonly head: Buffer;
  readonly names: Names;
  /**
   * Authenticates the client. Without a credential, it falls back to the upgrade request or its
   * connection.
   * @throws HttpError
   */
  readonly logIn: (credential: string | undefined) => Promise<Identity>;
}

/** A connection that has been upgraded to a WebSocket. */
export interface Upgraded {
  /** Whether the client has logged in. */
  readonly isAdmitted: boolean;
  /** Whether destroying the socket could keep a response or the close frame from the client. */
  readonly isBusy: boolean;
  /** Called every second. */
  tick(): void;
  /**
   * Called repeatedly on shutdown. Closes the connection if the client is pausing, or else, if
   * `isOverdue`, after the requests that have begun.
   */
  finish(isOverdue: boolean): void;
}

/** A route that accepts WebSockets. */
export interface UpgradeRoute extends RoutePattern {
  /**
   * Returns undefined if the handshake failed and the client has been notified.
   * @throws HttpError
   */
  readonly accept: (upgrade: Upgrade) => Upgraded | undefined;
}

const wantsUpgrade = Symbol('wantsUpgrade');

/**
 * An `IncomingMessage` that reports an upgrade only for WebSockets. Node bypasses the request
 * handler whenever `upgrade` is true, but Java's HTTP client and `curl --http2` offer an HTTP/2
 * upgrade on ordinary requests and expect an ordinary response. Node 20 has no option for ignoring
 * such offers.
 */
export class UpgradeOnlyToWebSocket extends IncomingMessage {
  declare [wantsUpgrade]: boolean;

  get upgrade(): boolean {
    // RFC 9110 (section 7.8) has servers ignore an upgrade in HTTP/1.0. A complete handshake is
    // served anyway, because nginx forwards it with that version by default, and then tunnels it.
    const isOffered = this.httpVersion === '1.1' || this.headers['sec-websocket-key'] !== undefined;
    const isPossible = this.method === 'GET' && isOffered;
    return this[wantsUpgrade] && isPossible && this.headers.upgrade?.toLowerCase() === 'websocket';
  }

  set upgrade(isWanted: boolean) {
    this[wantsUpgrade] = isWanted;
  }
}

/** Returns true if the request offered an upgrade, but is served as an ordinary request. */
export function isDeclinedUpgrade(request: IncomingMessage): boolean {
  return request instanceof UpgradeOnlyToWebSocket && request[wantsUpgrade] && !request.upgrade;
}

/** Responds with an error and closes the connection. */
export function refuseUpgrade(socket: Socket, error: HttpError): void {
  socket.end(closingResponse(error), () => socket.destroy());
}
