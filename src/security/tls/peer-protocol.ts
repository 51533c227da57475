/**
 * The protocol that servers name in the first message of TLS (ALPN) when they connect to each other. Such a connection can move
 * to the Raft thread before the handshake. C servers and go-dqlite applications name none.
 */
export const peerProtocol = 'dqlited-peer';

/** The protocol as it stands in a ClientHello: behind its length. */
const offer = Buffer.from(`${String.fromCharCode(peerProtocol.length)}${peerProtocol}`);

/**
 * Whether the first bytes of a TLS connection come from another server. False when the protocol has not arrived yet, which is
 * rare: then the main thread serves the connection.
 */
export function isFromServer(clientHello: Buffer): boolean {
  return clientHello.includes(offer);
}

/** `TlsClient.problem` of a client without a certificate. */
export const noCertificate = 'has no certificate';
