/** A server of dqlited without a certificate answers with this alert. */
const HANDSHAKE_FAILURE = 'ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE';

/** The meaning of errors of OpenSSL and Node.js. */
const meanings: { readonly [code: string]: string } = {
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'the server needs a certificate of the client',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA:
    'the server does not trust the CA that has signed the certificate of the client',
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'the certificate of the client has expired',
  CERT_HAS_EXPIRED: 'the certificate of the server has expired',
  INVALID_PURPOSE: 'the certificate of the server is one for clients',
  CERT_NOT_YET_VALID: 'the certificate of the server is not valid yet: compare the clocks',
};

/** Whether a handshake has failed because the server does not speak TLS. */
export function refusesTls({ code, message }: NodeJS.ErrnoException): boolean {
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === HANDSHAKE_FAILURE) return true;
  // Node.js uses this code, with a text of its own, when the other end hangs up during the handshake.
  return code === 'ECONNRESET' && /before secure/.test(message);
}

const foreignAuthority = [
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_SIGNATURE_FAILURE',
];

/** The reason why TLS has refused a connection. Undefined when a connection has failed for another reason. */
export function tlsProblemOf(error: NodeJS.ErrnoException): string | undefined {
  const { code = '', message } = error;
  if (refusesTls(error)) return 'the server does not speak TLS';
  if (foreignAuthority.includes(code)) {
    return 'the certificate of the server is signed by a CA that this client does not trust';
  }
  // `reason` is the short form of the messages of OpenSSL.
  const { reason } = error as { reason?: string };
  return meanings[code] ?? reason ?? (code.startsWith('ERR_TLS') ? message : undefined);
}
