import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import { commonNameIn, hostsIn } from '../certificates/description.ts';
import { authoritiesOf, isSignedBy, type TlsCredentials } from './credentials.ts';
import { noCertificate, peerProtocol } from './peer-protocol.ts';

/** What TLS tells of the program at the other end of a connection. */
export interface TlsClient {
  /** Its certificate. Undefined when it has none, or one that this server does not accept. */
  readonly certificate: ClientCertificate | undefined;
  /** Why there is no accepted certificate, for messages. */
  readonly problem: string | undefined;
}

/** A certificate that a trusted CA has signed, and that has not expired. */
export interface ClientCertificate {
  /** The common name. */
  readonly name: string;
  /** Its host names and IP addresses. */
  readonly hosts: readonly string[];
  /** SHA-256, as `openssl x509 -fingerprint -sha256` prints it. */
  readonly fingerprint: string;
  readonly validUntil: Date;
}

/** A handshake that takes longer is given up. */
const HANDSHAKE_TIMEOUT_MS = 20_000;

/**
 * Speaks TLS on accepted connections. Clients are asked for a certificate, but may come without one: HTTP has passwords, too.
 * The caller decides who may go on.
 */
export class TlsAcceptor {
  #context: SecureContext;
  #authorities: readonly X509Certificate[];
  /** Connections of clients with an accepted certificate. */
  readonly #open = new Map<TLSSocket, X509Certificate>();

  /** @throws Error of OpenSSL */
  constructor(credentials: TlsCredentials) {
    this.#context = contextOf(credentials);
    this.#authorities = authoritiesOf(credentials);
  }

  /**
   * Uses other credentials for new connections. Clients cannot resume sessions of the old ones: the keys of their tickets are
   * gone.
   */
  use(credentials: TlsCredentials): void {
    this.#context = contextOf(credentials);
    this.#authorities = authoritiesOf(credentials);
  }

  /**
   * Closes the connections whose certificate has expired, or is of a CA that is not trusted any more, or whose name is not
   * welcome. Returns how many there were.
   */
  closeOutdated(isWelcome: (name: string) => boolean = () => true): number {
    const now = Date.now();
    const outdated = [...this.#open].filter(([, certificate]) => {
      const isExpired = Date.parse(certificate.validTo) < now;
      const isTrusted = isSignedBy(chainOf(certificate), this.#authorities);
      return isExpired || !isTrusted || !isWelcome(commonNameIn(certificate.subject));
    });
    for (const [socket] of outdated) socket.destroy();
    return outdated.length;
  }

  /**
   * Starts the handshake. The bytes that were read from `socket` must have been put back with `unshift`. Calls one of the
   * functions, unless the client leaves before.
   */
  accept(
    socket: Socket,
    secured: (socket: TLSSocket, client: TlsClient) => void,
    failed: (error: Error) => void,
  ): TLSSocket {
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: this.#context,
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: [peerProtocol, 'http/1.1'],
    });
    return shakeHands(secure, () => secured(secure, this.#identify(secure)), failed);
  }

  #identify(socket: TLSSocket): TlsClient {
    const problem = problemOf(socket);
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined || problem !== undefined) {
      return { certificate: undefined, problem: problem ?? noCertificate };
    }
    this.#open.set(socket, certificate);
    socket.once('close', () => this.#open.delete(socket));
    return {
      certificate: {
        name: commonNameIn(certificate.subject),
        hosts: hostsIn(certificate),
        fingerprint: certificate.fingerprint256,
        validUntil: new Date(certificate.validTo),
      },
      problem: undefined,
    };
  }
}

/** Waits for the handshake of an accepted connection. Calls one of the functions, unless the client leaves before. */
export function shakeHands(
  secure: TLSSocket,
  secured: () => void,
  failed: (error: Error) => void,
): TLSSocket {
  const timer = setTimeout(() => {
    secure.destroy(new Error('the client did not complete the TLS handshake'));
  }, HANDSHAKE_TIMEOUT_MS).unref();
  secure.once('close', () => clearTimeout(timer));
  secure.once('error', failed);
  secure.once('secure', () => {
    clearTimeout(timer);
    secure.off('error', failed);
    // From now on Node reports errors of TLS, such as a damaged record, only in this event, unless it has made the server itself.
    // The connection would stay open, and all further bytes would gather in memory.
    secure.once('_tlsError', (error: Error) => secure.destroy(error));
    secured();
  });
  return secure;
}

function contextOf(credentials: TlsCredentials): SecureContext {
  // Clients may resume a session only in the context in which it began.
  return createSecureContext({
    ...credentials,
    minVersion: 'TLSv1.2',
    sessionIdContext: 'dqlited',
  });
}

/** The certificate and those behind it, as the client has sent them. */
function chainOf(certificate: X509Certificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = certificate; next; next = next.issuerCertificate) {
    if (chain.some(({ fingerprint256 }) => fingerprint256 === next?.fingerprint256)) break;
    chain.push(next);
  }
  return chain;
}

/** What OpenSSL has found wrong with a certificate, by its names for errors. */
const problems: { readonly [code: string]: string } = {
  CERT_HAS_EXPIRED: 'has a certificate that has expired',
  CERT_NOT_YET_VALID: 'has a certificate that is not valid yet',
  INVALID_PURPOSE: 'has a certificate that is not for clients',
};

/**
 * Why OpenSSL does not accept the certificate of a client. Undefined when it accepts it. Node.js tells this only for servers
 * that it has made itself, so the function asks `socket._handle`, which is not a public interface. Node 20 to 26 have it; on a
 * release without it no certificate is accepted.
 */
function problemOf(socket: TLSSocket): string | undefined {
  const { _handle: handle } = socket as unknown as {
    _handle: { verifyError?: () => NodeJS.ErrnoException | null | undefined } | null;
  };
  if (typeof handle?.verifyError !== 'function') return 'cannot be checked on this Node.js';
  const error = handle.verifyError();
  if (!error) return undefined;
  if (socket.getPeerX509Certificate() === undefined) return noCertificate;
  return problems[error.code ?? ''] ?? 'has a certificate of a CA that this server does not trust';
}
