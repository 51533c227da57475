import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import { commonNameIn, hostsIn } from '../certificates/description.ts';
import { authoritiesOf, type TlsCredentials } from './credentials.ts';
import { noCertificate, peerProtocol } from './peer-protocol.ts';
import { earliestExpiry, presentedChain, trustPath } from './trust-path.ts';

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
  /** When it expires, or a CA above it if that is sooner. */
  readonly validUntil: Date;
}

/** A handshake that takes longer is given up. */
const HANDSHAKE_TIMEOUT_MS = 20_000;

/** Timers do not follow the wall clock when it is set, so expiry is also checked at this interval. */
const EXPIRY_CHECK_MS = 1000;

/** Why a client is trusted, and for how long. */
interface Trust {
  /** Its own certificate comes first. */
  readonly presented: readonly X509Certificate[];
  /** The earliest expiry on the path to the root, in milliseconds since 1970. */
  readonly untilMs: number;
}

/**
 * Speaks TLS on accepted connections. Clients are asked for a certificate, but may come without
 * one: HTTP has passwords, too. The caller decides who may go on. A connection is closed as soon
 * as its certificate, or a CA above it, expires.
 */
export class TlsAcceptor {
  #credentials: TlsCredentials;
  #context: SecureContext;
  #authorities: readonly X509Certificate[];
  /** Connections of clients with an accepted certificate. */
  readonly #open = new Map<TLSSocket, Trust>();
  /**
   * The clients that may hold a session ticket of `#context`, by fingerprint. A ticket carries only
   * the leaf certificate, and OpenSSL verifies nothing when it resumes a session.
   */
  readonly #resumable = new Map<string, Trust>();
  /** Nothing in `#open` or `#resumable` expires before this time. */
  #nextExpiryMs = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  /** @throws Error of OpenSSL */
  constructor(credentials: TlsCredentials) {
    this.#credentials = credentials;
    this.#context = contextOf(credentials);
    this.#authorities = authoritiesOf(credentials);
  }

  /** Uses other credentials for new connections. Call `closeOutdated` for those that are open. */
  use(credentials: TlsCredentials): void {
    const hasOtherAuthorities = credentials.ca !== this.#credentials.ca;
    this.#credentials = credentials;
    this.#authorities = authoritiesOf(credentials);
    this.#revokeTickets();
    if (!hasOtherAuthorities) return;
    for (const [socket, { presented }] of this.#open) {
      this.#open.set(socket, this.#trustIn(presented) ?? { presented, untilMs: 0 });
    }
  }

  /**
   * Closes the connections whose certificate has expired, or is of a CA that is not trusted any
   * more, or whose name is not welcome. Returns how many there were.
   */
  closeOutdated(isWelcome: (name: string) => boolean = () => true): number {
    const now = Date.now();
    let closed = 0;
    for (const [socket, { presented, untilMs }] of this.#open) {
      if (now < untilMs && isWelcome(commonNameIn(presented[0]?.subject ?? ''))) continue;
      this.#open.delete(socket);
      socket.destroy();
      closed++;
    }
    if ([...this.#resumable.values()].some(({ untilMs }) => untilMs <= now)) this.#revokeTickets();
    this.#nextExpiryMs = [...this.#open.values(), ...this.#resumable.values()].reduce(
      (earliest, { untilMs }) => Math.min(earliest, untilMs),
      Number.POSITIVE_INFINITY,
    );
    this.#watchExpiry();
    return closed;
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
    if (Date.now() >= this.#nextExpiryMs) this.closeOutdated();
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: this.#context,
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: [peerProtocol, 'http/1.1'],
    });
    const authorities = this.#credentials.ca;
    return shakeHands(secure, () => secured(secure, this.#identify(secure, authorities)), failed);
  }

  /** @param verifiedBy the CAs that were trusted when the handshake began */
  #identify(socket: TLSSocket, verifiedBy: string): TlsClient {
    const problem = problemOf(socket);
    // Node hands out the presented chain only with the first call.
    const leaf = socket.getPeerX509Certificate();
    if (leaf === undefined || problem !== undefined) {
      return { certificate: undefined, problem: problem ?? noCertificate };
    }
    const remembered = this.#resumable.get(leaf.fingerprint256);
    const isResumed = socket.isSessionReused();
    const presented = presentedChain(leaf);
    let trust = (isResumed ? remembered : undefined) ?? this.#trustIn(presented);
    // OpenSSL has the last word on a chain that it has just verified against today's CAs.
    if (!isResumed && verifiedBy === this.#credentials.ca) {
      trust ??= { presented, untilMs: earliestExpiry([leaf]) };
    }
    if (trust === undefined) return { certificate: undefined, problem: untrusted };
    if (Date.now() >= trust.untilMs) return { certificate: undefined, problem: expired };
    if (trust.untilMs > (remembered?.untilMs ?? 0)) this.#resumable.set(leaf.fingerprint256, trust);
    this.#open.set(socket, trust);
    socket.once('close', () => this.#open.delete(socket));
    if (trust.untilMs < this.#nextExpiryMs) {
      this.#nextExpiryMs = trust.untilMs;
      this.#watchExpiry();
    }
    return {
      certificate: {
        name: commonNameIn(leaf.subject),
        hosts: hostsIn(leaf),
        fingerprint: leaf.fingerprint256,
        validUntil: new Date(trust.untilMs),
      },
      problem: undefined,
    };
  }

  /** Undefined: the chain leads to none of the trusted roots. */
  #trustIn(presented: readonly X509Certificate[]): Trust | undefined {
    const path = trustPath(presented, this.#authorities);
    return path && { presented, untilMs: earliestExpiry(path) };
  }

  /** A new context has new ticket keys, so every client falls back to a full handshake. */
  #revokeTickets(): void {
    this.#context = contextOf(this.#credentials);
    this.#resumable.clear();
  }

  #watchExpiry(): void {
    clearTimeout(this.#timer);
    if (this.#nextExpiryMs === Number.POSITIVE_INFINITY) return;
    const check = (): void => {
      if (Date.now() >= this.#nextExpiryMs) this.closeOutdated();
      else this.#watchExpiry();
    };
    const delayMs = Math.max(0, Math.min(EXPIRY_CHECK_MS, this.#nextExpiryMs - Date.now()));
    this.#timer = setTimeout(check, delayMs).unref();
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

const expired = 'has a certificate that has expired';
const untrusted = 'has a certificate of a CA that this server does not trust';

/** What OpenSSL has found wrong with a certificate, by its names for errors. */
const problems: { readonly [code: string]: string } = {
  CERT_HAS_EXPIRED: expired,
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
  return problems[error.code ?? ''] ?? untrusted;
}
