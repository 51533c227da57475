/** What a client speaks on a connection. */
export type SpokenProtocol = 'dqlite' | 'tls' | 'http';

/** The first byte of a TLS connection: the type of a handshake record. */
const tlsHandshake = 0x16;

/**
 * Tells from the first bytes of a connection what the client speaks. HTTP begins with the name of a method, in capital
 * letters. Bytes that fit nothing count as dqlite's protocol, which refuses them.
 */
export function spokenProtocol(first: Buffer): SpokenProtocol {
  const [byte = 0] = first;
  if (byte === tlsHandshake) return 'tls';
  const isCapital = byte >= 0x41 && byte <= 0x5a;
  return isCapital ? 'http' : 'dqlite';
}
