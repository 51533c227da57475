import type { Socket } from 'node:net';
import type { TlsClient } from '../../security/tls/tls-acceptor.ts';

/** What the server knows of the program at the other end of a connection, before that program has said anything. */
export interface ClientOrigin {
  /** For messages: `10.0.0.7:43210`, `a unix socket` or `this process`. */
  readonly address: string;
  /** The program runs on this machine: it came through the loopback interface or a unix socket. */
  readonly isLocal: boolean;
  /** `thread`: the program has started this server on a thread of its own. */
  readonly transport: 'tcp' | 'unix' | 'thread';
  /** Undefined for a connection in plain text, and for one with the certificate of --http-tls-cert. */
  readonly tls: TlsClient | undefined;
}

/** The application that has started this server in itself. */
export const ownApplication: ClientOrigin = {
  address: 'this process',
  isLocal: true,
  transport: 'thread',
  tls: undefined,
};

/** What is known of the other end of a connection that was just accepted. */
export function originOf({ remoteAddress, remotePort }: Socket): ClientOrigin {
  if (remoteAddress === undefined) {
    return { address: 'a unix socket', isLocal: true, transport: 'unix', tls: undefined };
  }
  return {
    address: `${remoteAddress}:${remotePort}`,
    isLocal: /^(::ffff:)?127\.|^::1$/.test(remoteAddress),
    transport: 'tcp',
    tls: undefined,
  };
}
