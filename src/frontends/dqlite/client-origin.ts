import type { Socket } from 'node:net';
import { unmapped } from '../../base/address.ts';
import type { ClientRefusal } from '../../gateway/ports/output.ts';
import type { TlsClient } from '../../security/tls/tls-acceptor.ts';

/** What the server knows about the remote end of a connection before receiving any request. */
export interface ClientOrigin {
  /**
   * The client's address as shown in messages: `10.0.0.7:43210`, `a unix socket` or `this process`.
   */
  readonly address: string;
  /**
   * The IP address of a TCP client. Prefer it to the socket's `remoteAddress`, which may be
   * undefined after a reset, even though a request can still be read.
   */
  readonly ip?: string;
  /** Whether the client connected over loopback or a unix socket. */
  readonly isLocal: boolean;
  /** `thread` means that the client is the application in which this server is embedded. */
  readonly transport: 'tcp' | 'unix' | 'thread';
  /**
   * The client's TLS details. Undefined for a plaintext connection, and for an HTTPS connection
   * that is served with the --http-tls-cert certificate, since that handshake doesn't identify the
   * client.
   */
  readonly tls: TlsClient | undefined;
  /**
   * Set if the server was full, and accepted this surplus connection only because it may be from a
   * peer, a probe or an operator. The connection cannot use databases.
   */
  readonly refusal?: ClientRefusal;
}

/** The origin of the application in which this server is embedded. */
export const ownApplication: ClientOrigin = {
  address: 'this process',
  isLocal: true,
  transport: 'thread',
  tls: undefined,
};

/** Returns the origin of a newly accepted connection. */
export function originOf({ remoteAddress, remotePort }: Socket): ClientOrigin {
  if (remoteAddress === undefined) {
    return { address: 'a unix socket', isLocal: true, transport: 'unix', tls: undefined };
  }
  const ip = unmapped(remoteAddress);
  return {
    address: `${ip}:${remotePort}`,
    ip,
    isLocal: /^127\.|^::1$/.test(ip),
    transport: 'tcp',
    tls: undefined,
  };
}
