import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import { commonNameIn, hostsIn } from '../certificates/description.ts';
import { certificateEndEvent } from './certificate-end.ts';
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

/** The certificates that a client has sent in a full handshake. Its own comes first. */
type Chain = readonly X509Certificate[];

/** Why a client is trusted, and for how long. */
interface Trust {
  /** A resumed session has several if it is unknown which was its own. Then all must be valid. */
  readonly chains: readonly Chain[];
  /** The earliest expiry on the paths to the roots, in milliseconds since 1970. */
  readonly untilMs: number;
}

/**
 * One set of ticket keys, and the clients that may hold a ticket for it. A ticket carries only the
 * leaf certificate, and OpenSSL verifies nothing when it resumes a session. So the keys are
 * replaced as soon as one leaf has come with two different chains.
 */
interface Tickets {
  readonly context: SecureContext;
  /** The CAs that `context` trusts. */
  readonly ca: string;
  /** By the fingerprint of the leaf. */
  readonly holders: Map<string, Trust>;
}

/**
 * Speaks TLS on accepted connections. Clients are asked for a certificate, but may come without
 * one: HTTP has passwords, too. The caller decides who may go on. A connection is closed as soon
 * as its certificate, or a CA above it, expires.
 */
export class TlsAcceptor {
  #credentials: TlsCredentials;
  #tickets: Tickets;
  #authorities: readonly X509Certificate[];
  /** Connections of clients with an accepted certificate. */
  readonly #open = new Map<TLSSocket, Trust>();
  /** Nothing in `#open` or `#tickets` expires before this time. */
  #nextExpiryMs = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  /** @throws Error of OpenSSL */
  constructor(credentials: TlsCredentials) {
    this.#credentials = credentials;
    this.#tickets = newTickets(credentials);
    this.#authorities = authoritiesOf(credentials);
  }

  /** Uses other credentials for new connections. Call `closeOutdated` for those that are open. */
  use(credentials: TlsCredentials): void {
    const hasOtherAuthorities = credentials.ca !== this.#credentials.ca;
    this.#credentials = credentials;
    this.#authorities = authoritiesOf(credentials);
    this.#revokeTickets();
    if (!hasOtherAuthorities) return;
    for (const [socket, { chains }] of this.#open) {
      this.#open.set(socket, this.#trustIn(chains) ?? { chains, untilMs: 0 });
    }
  }

  /**
   * Closes the connections whose certificate has expired, or is of a CA that is not trusted any
   * more, or whose name is not welcome. Returns how many there were.
   */
  closeOutdated(isWelcome: (name: string) => boolean = () => true): number {
    const now = Date.now();
    let closed = 0;
    for (const [socket, { chains, untilMs }] of this.#open) {
      if (now < untilMs && isWelcome(commonNameIn(chains[0]?.[0]?.subject ?? ''))) continue;
      this.#open.delete(socket);
      socket.emit(certificateEndEvent);
      socket.destroy();
      closed++;
    }
    const holders = [...this.#tickets.holders.values()];
    if (holders.some(({ untilMs }) => untilMs <= now)) this.#revokeTickets();
    this.#nextExpiryMs = [...this.#open.values(), ...this.#tickets.holders.values()].reduce(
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
    const tickets = this.#tickets;
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: tickets.context,
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: [peerProtocol, 'http/1.1'],
    });
    return shakeHands(secure, () => secured(secure, this.#identify(secure, tickets)), failed);
  }

  /** @param tickets those of the time when the handshake began */
  #identify(socket: TLSSocket, tickets: Tickets): TlsClient {
    const problem = problemOf(socket);
    // Node hands out the presented chain only with the first call.
    const leaf = socket.getPeerX509Certificate();
    if (leaf === undefined || problem !== undefined) {
      return { certificate: undefined, problem: problem ?? noCertificate };
    }
    const trust = socket.isSessionReused()
      ? this.#resume(leaf, tickets)
      : this.#admit(leaf, tickets);
    if (trust === undefined) return { certificate: undefined, problem: untrusted };
    if (Date.now() >= trust.untilMs) return { certificate: undefined, problem: expired };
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

  /** The trust in a client whose chain OpenSSL has just verified, and which now has a ticket. */
  #admit(leaf: X509Certificate, tickets: Tickets): Trust | undefined {
    const chain = presentedChain(leaf);
    let trust = this.#trustIn([chain]);
    // OpenSSL has the last word on a chain that it has verified against today's CAs.
    if (trust === undefined && tickets.ca === this.#credentials.ca) {
      const usable = chain.filter((one) => one === leaf || earliestExpiry([one]) > Date.now());
      trust = { chains: [chain], untilMs: earliestExpiry(usable) };
    }
    const known = tickets.holders.get(leaf.fingerprint256);
    if (known?.chains.some((other) => isSameChain(chain, other))) return trust;
    // Handshakes that are under way can still resume with these keys, and get the worst chain.
    const chains = [...(known?.chains ?? []), chain];
    const untilMs = Math.min(trust?.untilMs ?? 0, known?.untilMs ?? Number.POSITIVE_INFINITY);
    tickets.holders.set(leaf.fingerprint256, { chains, untilMs });
    const isUseless = chains.length > 1 || untilMs <= Date.now();
    if (isUseless && tickets === this.#tickets) this.#revokeTickets();
    return trust;
  }

  /** The trust that the full handshake of a resumed session has earned. */
  #resume(leaf: X509Certificate, { ca, holders }: Tickets): Trust | undefined {
    const known = holders.get(leaf.fingerprint256);
    if (known !== undefined && ca === this.#credentials.ca) return known;
    return this.#trustIn(known?.chains ?? [[leaf]]);
  }

  /** Undefined: a chain leads to none of the trusted roots. */
  #trustIn(chains: readonly Chain[]): Trust | undefined {
    const paths = chains.map((chain) => trustPath(chain, this.#authorities));
    if (!paths.every((path) => path !== undefined)) return undefined;
    return { chains, untilMs: earliestExpiry(paths.flat()) };
  }

  /** With new ticket keys, every client falls back to a full handshake. */
  #revokeTickets(): void {
    this.#tickets = newTickets(this.#credentials);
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

function newTickets(credentials: TlsCredentials): Tickets {
  // Clients may resume a session only in the context in which it began.
  const context = createSecureContext({
    ...credentials,
    minVersion: 'TLSv1.2',
    sessionIdContext: 'dqlited',
  });
  return { context, ca: credentials.ca, holders: new Map() };
}

function isSameChain(one: Chain, other: Chain): boolean {
  return (
    one.length === other.length &&
    one.every(({ fingerprint256 }, i) => fingerprint256 === other[i]?.fingerprint256)
  );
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
