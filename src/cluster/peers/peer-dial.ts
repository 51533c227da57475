import type { Duplex } from 'node:stream';
import type { Dial as ClientDial } from '../../../packages/client/src/socket.ts';
import { parseAddress } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import { peerAbilities, requests } from '../../protocol/requests.ts';
import { Writer } from '../../protocol/words.ts';
import type { Sender } from '../../raft/events.ts';

/** The first word of every connection. */
const PROTOCOL_VERSION = 1n;

/**
 * After this time without traffic the kernel checks the connection once a second. It closes the connection after ten checks
 * without an answer.
 */
const KEEP_ALIVE_AFTER_MS = 3000;

/**
 * Starts to connect to the server at `address`. The stream emits `connect`, or `secureConnect` with TLS, and `close` at its end. Throws when `address` is
 * not an address, or when this host cannot connect to addresses of its kind.
 */
export type Dial = (address: string) => Duplex;

/** Dials over TCP (host name, IPv4, IPv6) or to an abstract unix socket (`@name`), with sockets that `connect` makes. */
export function peerDial(connect: ClientDial): Dial {
  return (address) => {
    const endpoint = parseAddress(address);
    if (endpoint === undefined) throw new Error(`not an address: ${address}`);
    return connect(endpoint, {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_AFTER_MS,
    });
  };
}

/**
 * The first bytes on a connection to another server: the version, and CONNECT with the id and address of this server.
 * @param to the server that should answer
 * @param cluster its name, if it has one
 */
export function introduction(self: Sender, to: ServerId, cluster = ''): Buffer {
  const writer = new Writer();
  const at = writer.take(8);
  writer.bytes.writeBigUInt64LE(PROTOCOL_VERSION, at);
  const abilities = peerAbilities.comparesPages | (self.isWitness ? peerAbilities.isWitness : 0n);
  const meant = { cluster, id: to, abilities };
  requests.write(writer, { kind: 'connect', id: self.id, address: self.address, meant });
  return writer.takeBytes();
}
