import { IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Identity } from '../../gateway/ports/access.ts';
import type { Names } from './exchange.ts';
import type { HttpError } from './http-error.ts';
import type { Place } from './route.ts';

/** A request for a WebSocket, from no foreign web page. The client has not logged in yet. */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  /** The bytes that have followed the request. */
  readonly head: Buffer;
  readonly names: Names;
  /** Without a credential, the request or its connection tell who the client is. @throws HttpError */
  readonly logIn: (credential: string | undefined) => Promise<Identity>;
}

/** A connection that has become a WebSocket. */
export interface Upgraded {
  /** The client has logged in. */
  readonly isAdmitted: boolean;
  /** Requests are under way. */
  readonly isBusy: boolean;
  /** Called every second. */
  tick(): void;
  /** The server stops: closes the connection as soon as no request is under way. */
  finish(): void;
}

/** A path that takes WebSockets. */
export interface UpgradeRoute extends Place {
  /** Undefined: the handshake has failed, and the client is told. @throws HttpError */
  readonly accept: (upgrade: Upgrade) => Upgraded | undefined;
}

const wantsUpgrade = Symbol('wantsUpgrade');

/**
 * Node takes a request away from the routes when its property `upgrade` is true. Java's client and `curl --http2` ask for an upgrade to
 * HTTP/2 with ordinary requests, and expect an ordinary answer. Node 20 has no option to choose.
 */
export class UpgradeOnlyToWebSocket extends IncomingMessage {
  declare [wantsUpgrade]: boolean;

  get upgrade(): boolean {
    return this[wantsUpgrade] && this.headers.upgrade?.toLowerCase() === 'websocket';
  }

  set upgrade(isWanted: boolean) {
    this[wantsUpgrade] = isWanted;
  }
}

/** Answers with an error, and closes the connection. */
export function refuseUpgrade(socket: Socket, { code, message, status }: HttpError): void {
  const body = `${JSON.stringify({ code, message })}\n`;
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'connection: close',
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(body)}`,
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
}
