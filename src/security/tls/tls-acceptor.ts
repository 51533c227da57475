import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { commonNameIn, hostsIn } from '../certificates/description.ts';
import { certificateEndEvent } from './certificate-end.ts';
import { authoritiesOf, type TlsCredentials } from './credentials.ts';
import { Handshaker } from './handshaker.ts';
import { noCertificate, peerProtocol } from './peer-protocol.ts';
import { earliestExpiry, presentedChain, trustPath } from './trust-path.ts';

/** What the TLS handshake established about the remote end of a connection. */
export interface TlsClient {
  /** Undefined if the client presented no certificate, or one that this server doesn't accept. */
  readonly certificate: ClientCertificate | undefined;
  /** Why there is no accepted certificate, for use in messages. */
  readonly problem: string | undefined;
}

/** An unexpired certificate that was signed by a trusted CA. */
export interface ClientCertificate {
  /** The common name. */
  readonly name: string;
  /** The host names and IP addresses that the certificate lists. */
  readonly hosts: readonly string[];
  /** The SHA-256 fingerprint, formatted like the output of `openssl x509 -fingerprint -sha256`. */
  readonly fingerprint: string;
  /** The earliest expiry of the certificate and the CAs in its chain. */
  readonly validUntil: Date;
}

/**
 * Certificates expire by the wall clock, but timers don't follow adjustments of the wall clock.
 * Expiry is therefore also checked at this interval.
 */
const expiryCheckMs = 1000;

/** The certificates that a client presented in a full handshake, leaf first. */
type Chain = readonly X509Certificate[];

/** The certificate chains through which a client is trusted, and when that trust expires. */
interface Trust {
  /**
   * Usually a single chain. For a resumed session, it may be unknown which of several chains the
   * client presented, in which case all of them must be valid.
   */
  readonly chains: readonly Chain[];
  /** The earliest expiry on the paths to the roots, in milliseconds since the epoch. */
  readonly untilMs: number;
}

/**
 * One set of TLS session ticket keys, and the clients that may hold a ticket encrypted with them. A
 * ticket carries only the client's leaf certificate, and OpenSSL verifies nothing when it resumes a
 * session, so this server looks up the client's full chain by its leaf. That lookup would be
 * ambiguous if the same leaf were presented with two different chains, so the keys are replaced as
 * soon as that happens.
 */
interface Tickets {
  readonly handshaker: Handshaker;
  /** The CAs that `handshaker` trusts. */
  readonly ca: string;
  /**
   * The certificate chains of the clients that may hold a session ticket, keyed by the fingerprint
   * of the leaf certificate.
   */
  readonly holders: Map<string, Trust>;
}

/**
 * Terminates TLS on inbound connections. A client certificate is requested but optional, since HTTP
 * clients can use passwords instead, and the caller decides whether to admit the client. A
 * connection is closed as soon as its certificate or a CA in its chain expires.
 */
export class TlsAcceptor {
  #credentials: TlsCredentials;
  #tickets: Tickets;
  #authorities: readonly X509Certificate[];
  /** The open connections whose clients presented an accepted certificate. */
  readonly #open = new Map<TLSSocket, Trust>();
  /**
   * No certificate of an open connection (`#open`) or of a session ticket holder (`#tickets`)
   * expires before this time.
   */
  #nextExpiryMs = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  /** @throws Error from OpenSSL */
  constructor(credentials: TlsCredentials) {
    this.#credentials = credentials;
    this.#tickets = newTickets(credentials);
    this.#authorities = authoritiesOf(credentials);
  }

  /**
   * Switches to new credentials for future connections. Call `closeOutdated` afterwards to deal
   * with the existing ones.
   */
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
   * Closes every connection whose certificate has expired, whose CA is no longer trusted, or whose
   * name `isWelcome` rejects. Returns the number of connections closed.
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

  /** Starts a handshake. See `Handshaker.accept`. */
  accept(
    socket: Socket,
    secured: (socket: TLSSocket, client: TlsClient) => void,
    failed: (error: Error) => void,
  ): void {
    if (Date.now() >= this.#nextExpiryMs) this.closeOutdated();
    const tickets = this.#tickets;
    tickets.handshaker.accept(
      socket,
      (secure) => secured(secure, this.#identify(secure, tickets)),
      failed,
    );
  }

  /** @param tickets the ticket keys that were current when the handshake began */
  #identify(socket: TLSSocket, tickets: Tickets): TlsClient {
    // Call this only once per socket, because Node returns the presented chain only from the first
    // call.
    const leaf = socket.getPeerX509Certificate();
    if (leaf === undefined) return { certificate: undefined, problem: noCertificate };
    if (!socket.authorized) {
      const problem = problems[String(socket.authorizationError)] ?? untrusted;
      return { certificate: undefined, problem };
    }
    const trust = socket.isSessionReused()
      ? this.#resume(leaf, tickets)
      : this.#admit(leaf, tickets);
    if (trust === undefined) return { certificate: undefined, problem: untrusted };
    if (Date.now() >= trust.untilMs) return { certificate: undefined, problem: expired };
    this.#open.set(socket, trust);
    // Each layer above watches for the close, and at shutdown they exceed the count at which Node.js warns.
    socket.setMaxListeners(2 * socket.getMaxListeners());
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

  /**
   * Determines how long to trust a client whose chain OpenSSL has just verified. Also records the
   * chain, so that it can be looked up if the client later resumes the session with a ticket.
   */
  #admit(leaf: X509Certificate, tickets: Tickets): Trust | undefined {
    const chain = presentedChain(leaf);
    let trust = this.#trustIn([chain]);
    // If we could not reconstruct a path but OpenSSL has verified the chain against the current
    // CAs, trust OpenSSL's verdict.
    if (trust === undefined && tickets.ca === this.#credentials.ca) {
      const usable = chain.filter((one) => one === leaf || earliestExpiry([one]) > Date.now());
      trust = { chains: [chain], untilMs: earliestExpiry(usable) };
    }
    const known = tickets.holders.get(leaf.fingerprint256);
    if (known?.chains.some((other) => isSameChain(chain, other))) return trust;
    // Even if the session ticket keys are replaced below, handshakes already in flight can still
    // resume sessions with the old keys. So record every chain seen for this leaf certificate, and
    // use the earliest expiry among them.
    const chains = [...(known?.chains ?? []), chain];
    const untilMs = Math.min(trust?.untilMs ?? 0, known?.untilMs ?? Number.POSITIVE_INFINITY);
    tickets.holders.set(leaf.fingerprint256, { chains, untilMs });
    const isUseless = chains.length > 1 || untilMs <= Date.now();
    if (isUseless && tickets === this.#tickets) this.#revokeTickets();
    return trust;
  }

  /**
   * Returns the trust that was established for a resumed session in its original full handshake.
   */
  #resume(leaf: X509Certificate, { ca, holders }: Tickets): Trust | undefined {
    const known = holders.get(leaf.fingerprint256);
    if (known !== undefined && ca === this.#credentials.ca) return known;
    return this.#trustIn(known?.chains ?? [[leaf]]);
  }

  /** Returns undefined if any of the chains doesn't lead to a trusted root. */
  #trustIn(chains: readonly Chain[]): Trust | undefined {
    const paths = chains.map((chain) => trustPath(chain, this.#authorities));
    if (!paths.every((path) => path !== undefined)) return undefined;
    return { chains, untilMs: earliestExpiry(paths.flat()) };
  }

  /** Replaces the ticket keys, which forces every client to do a full handshake. */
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
    const delayMs = Math.max(0, Math.min(expiryCheckMs, this.#nextExpiryMs - Date.now()));
    this.#timer = setTimeout(check, delayMs).unref();
  }
}

function newTickets(credentials: TlsCredentials): Tickets {
  const handshaker = new Handshaker({
    ...credentials,
    requestCert: true,
    rejectUnauthorized: false,
    ALPNProtocols: [peerProtocol, 'http/1.1', 'http/1.0'],
  });
  return { handshaker, ca: credentials.ca, holders: new Map() };
}

function isSameChain(one: Chain, other: Chain): boolean {
  return (
    one.length === other.length &&
    one.every(({ fingerprint256 }, i) => fingerprint256 === other[i]?.fingerprint256)
  );
}

const expired = 'has a certificate that has expired';
const untrusted = 'has a certificate from a CA that this server does not trust';

/** Descriptions of certificate verification failures, keyed by OpenSSL's error name. */
const problems: { readonly [code: string]: string } = {
  CERT_HAS_EXPIRED: expired,
  CERT_NOT_YET_VALID: 'has a certificate that is not valid yet',
  INVALID_PURPOSE: 'has a certificate that is not for clients',
};
