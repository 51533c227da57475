/** The protocol that a client uses on a connection. */
export type ClientProtocol = 'dqlite' | 'tls' | 'http';

/** The content type of a TLS handshake record, which is the first byte of every TLS connection. */
const tlsHandshake = 0x16;

/**
 * Detects the protocol from the first bytes of a connection. HTTP starts with an uppercase method
 * name, or with an empty line (RFC 9112, section 2.2). A request with a lowercase method gets an
 * HTTP error. Anything unrecognized is passed to the dqlite protocol handler, which rejects it.
 */
export function detectProtocol(first: Buffer): ClientProtocol {
  const [byte = 0] = first;
  if (byte === tlsHandshake) return 'tls';
  const isCapital = byte >= 0x41 && byte <= 0x5a;
  return isCapital || /^(\r$|\r?\n|[a-z]+ \/)/.test(first.toString('latin1', 0, 16))
    ? 'http'
    : 'dqlite';
}
