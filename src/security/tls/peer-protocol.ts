/**
 * The ALPN protocol that servers offer when they connect to each other. It allows the connection to
 * be handed to the Raft thread before the handshake. C dqlite servers and go-dqlite applications
 * don't offer any protocol.
 */
export const peerProtocol = 'dqlited-peer';

/** The protocol name as encoded in a ClientHello, with its length prefix. */
const offer = Buffer.from(`${String.fromCharCode(peerProtocol.length)}${peerProtocol}`);

/**
 * Returns true if the first bytes of a TLS connection come from a peer. In the rare case that the
 * ALPN extension has not arrived yet, it returns false and the main thread serves the connection.
 */
export function isFromServer(clientHello: Buffer): boolean {
  return clientHello.includes(offer);
}

/** The value of `TlsClient.problem` for a client without a certificate. */
export const noCertificate = 'has no certificate';
