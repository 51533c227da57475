/** The alert that a dqlited server sends if it has no certificate. */
const handshakeFailure = 'ALERT_HANDSHAKE_FAILURE';

/** Readable explanations of OpenSSL and Node.js error codes. */
const meanings: { readonly [code: string]: string } = {
  ALERT_CERTIFICATE_REQUIRED: 'the server requires a client certificate',
  ALERT_UNKNOWN_CA: 'the server does not trust the CA that signed the client certificate',
  ALERT_CERTIFICATE_EXPIRED: 'the client certificate has expired',
  CERT_HAS_EXPIRED: 'the server certificate has expired',
  INVALID_PURPOSE: 'the server presented a client certificate',
  CERT_NOT_YET_VALID: 'the server certificate is not valid yet: compare the clocks',
};

/** Returns true if the handshake failed because the server does not speak TLS. */
export function refusesTls(error: NodeJS.ErrnoException): boolean {
  const code = codeOf(error);
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === handshakeFailure) return true;
  // If the peer disconnects during the handshake, Node.js reports ECONNRESET with a message that
  // contains "before secure".
  return code === 'ECONNRESET' && /before secure/.test(error.message);
}

const foreignAuthority = [
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_SIGNATURE_FAILURE',
];

/** Describes a TLS failure. Returns undefined if the error is unrelated to TLS. */
export function tlsProblemOf(error: NodeJS.ErrnoException): string | undefined {
  const code = codeOf(error);
  if (refusesTls(error)) return 'the server does not speak TLS';
  if (foreignAuthority.includes(code)) {
    return 'the server certificate is signed by a CA that this client does not trust';
  }
  // `reason` is the short form of OpenSSL's error message.
  const { reason } = error as { reason?: string };
  return meanings[code] ?? reason ?? (code.startsWith('ERR_TLS') ? error.message : undefined);
}

/**
 * Returns an error's code. The code of an alert loses its prefix, which names a protocol version
 * and differs between releases of OpenSSL.
 */
function codeOf({ code }: NodeJS.ErrnoException): string {
  return String(code).replace(/^ERR_SSL_[^_]+_(?=ALERT_)/, '');
}
