import type { Duplex } from 'node:stream';
import { parseAddress } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import { peerAbilities, requests } from '../../protocol/requests.ts';
import { Writer } from '../../protocol/words.ts';
import type { Sender } from '../../raft/events.ts';
import type { Dial as ClientDial } from '../../wire/socket.ts';

/** The protocol version, which is sent as the first 8 bytes of every connection. */
const protocolVersion = 1n;

/**
 * The idle time after which the kernel sends a TCP keepalive probe every second. It closes the
 * connection after ten unanswered probes.
 */
const keepAliveAfterMs = 3000;

/** An attempt to connect, which has no stream until one of the peer's addresses has accepted. */
export interface Dialing {
  readonly connected: Promise<Duplex>;
  /** Makes `connected` reject with the step that the attempt had reached. */
  abandon(): void;
}

/**
 * Starts connecting to the server at `address`. A simulated network returns its stream at once,
 * which later emits `connect`. Throws if `address` is malformed.
 */
export type Dial = (address: string) => Dialing | Duplex;

/**
 * Dials over TCP (host name, IPv4 or IPv6) or to an abstract Unix socket (`@name`), using `connect`
 * to create the sockets.
 */
export function peerDial(connect: ClientDial): Dial {
  return (address) => {
    const endpoint = parseAddress(address);
    if (endpoint === undefined) throw new Error(`not an address: ${address}`);
    const attempt = new AbortController();
    const connected = connect(endpoint, {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveAfterMs,
      signal: attempt.signal,
    });
    return { connected, abandon: () => attempt.abort() };
  };
}

/**
 * Encodes the handshake for a peer connection: the protocol version, followed by a CONNECT with
 * this server's id and address.
 * @param to the server that is expected at the other end
 * @param cluster the name of the cluster, if it has one
 */
export function introduction(self: Sender, to: ServerId, cluster = '', memory?: string): Buffer {
  const writer = new Writer();
  const at = writer.take(8);
  writer.bytes.writeBigUInt64LE(protocolVersion, at);
  const abilities = peerAbilities.comparesPages | (self.isWitness ? peerAbilities.isWitness : 0n);
  const meant = { cluster, id: to, abilities, memory };
  requests.write(writer, { kind: 'connect', id: self.id, address: self.address, meant });
  return writer.takeBytes();
}
