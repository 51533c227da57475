import type { Duplex } from 'node:stream';
import type { Dial as ClientDial } from '../../../packages/client/src/internal.ts';
import { parseAddress } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import { peerAbilities, requests } from '../../protocol/requests.ts';
import { Writer } from '../../protocol/words.ts';
import type { Sender } from '../../raft/events.ts';

/** The protocol version, which is sent as the first 8 bytes of every connection. */
const protocolVersion = 1n;

/**
 * The idle time after which the kernel sends a TCP keepalive probe every second. It closes the
 * connection after ten unanswered probes.
 */
const keepAliveAfterMs = 3000;

/**
 * Starts connecting to the server at `address`. The stream emits `connect` (or `secureConnect` with
 * TLS), and eventually `close`. Throws if `address` is malformed, or of a kind that this host
 * cannot connect to.
 */
export type Dial = (address: string) => Duplex;

/**
 * Dials over TCP (host name, IPv4 or IPv6) or to an abstract Unix socket (`@name`), using `connect`
 * to create the sockets.
 */
export function peerDial(connect: ClientDial): Dial {
  return (address) => {
    const endpoint = parseAddress(address);
    if (endpoint === undefined) throw new Error(`not an address: ${address}`);
    return connect(endpoint, {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveAfterMs,
    });
  };
}

/**
 * Encodes the handshake for a peer connection: the protocol version, followed by a CONNECT with
 * this server's id and address.
 * @param to the server that is expected at the other end
 * @param cluster the name of the cluster, if it has one
 */
export function introduction(self: Sender, to: ServerId, cluster = ''): Buffer {
  const writer = new Writer();
  const at = writer.take(8);
  writer.bytes.writeBigUInt64LE(protocolVersion, at);
  const abilities = peerAbilities.comparesPages | (self.isWitness ? peerAbilities.isWitness : 0n);
  const meant = { cluster, id: to, abilities };
  requests.write(writer, { kind: 'connect', id: self.id, address: self.address, meant });
  return writer.takeBytes();
}
