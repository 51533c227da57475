import { isUtf8 } from 'node:buffer';
import { DqliteError } from '../../base/errors.ts';
import { anybody, hasNoAccess, type Identity, type Login } from '../../gateway/access/access.ts';
import type { ClientAccess } from '../../security/access/client-access.ts';
import { loginIn } from '../../wire/socket.ts';
import type { ClientOrigin } from '../dqlite/client-origin.ts';
import { clientIn, type ForwardedClient } from './forwarded-client.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import { TrustedProxies } from './proxies.ts';
import type { RequestHead } from './request-head.ts';

/** Describes where a request came from. */
export interface Sender {
  readonly origin: ClientOrigin;
  /** The client's address, even if it is behind a trusted proxy. */
  readonly address: string;
  /** The client's IP address as reported by a trusted proxy. */
  readonly forwardedFor: string | undefined;
  /**
   * Whether the request needs a password or token, because its connection doesn't identify the
   * client.
   */
  readonly mustLogIn: boolean;
  /** The password or token from the `Authorization` header. */
  readonly credential: string | undefined;
  /** The client on whose behalf the sender claims to be forwarding this request. */
  readonly actsFor: ForwardedClient | undefined;
}

/** Authenticates HTTP requests. */
export class HttpLogin {
  readonly #access: ClientAccess;
  readonly #proxies: TrustedProxies;
  readonly #requiresTls: boolean;
  /** Caches, per connection, the identities of clients that need no password. */
  readonly #known = new WeakMap<ClientOrigin, Identity>();

  /** @param requiresTls whether the server has a certificate and --tls is not `optional` */
  constructor(access: ClientAccess, proxies = new TrustedProxies(), requiresTls = false) {
    this.#requiresTls = requiresTls;
    this.#access = access;
    this.#proxies = proxies;
  }

  /**
   * Determines where a request came from. Data and cluster state are served only to local clients,
   * over TLS, or through a trusted proxy.
   * @throws HttpError for any other client, or one that is locked out
   */
  senderOf(request: RequestHead, origin: ClientOrigin): Sender {
    const { headers, socket } = request;
    const isProxy = this.#proxies.has(origin.ip);
    if (!origin.isLocal && !isProxy && !isEncrypted(socket)) {
      const message = 'without TLS this server serves only programs on its own machine';
      throw new HttpError(403, 'TLS_NEEDED', message);
    }
    const forwardedFor = isProxy ? this.#proxies.clientOf(request) : undefined;
    if (forwardedFor !== undefined && this.#access.lockout.isLocked(forwardedFor)) {
      throw new HttpError(429, 'TOO_MANY_LOGINS', DqliteError.of('tooManyLogins').message);
    }
    const needsToken = this.#access.takesTokens && origin.transport !== 'thread';
    // Decide whether the client needs a password or token. A client certificate normally suffices,
    // but a proxy's certificate doesn't vouch for the clients behind it. A remote HTTPS connection
    // that uses --http-tls-cert identifies no client, and may come from anyone on the internet.
    const mustLogIn =
      origin.tls?.certificate === undefined
        ? isProxy || needsToken || (!origin.isLocal && origin.tls === undefined)
        : isProxy && headers['x-forwarded-for'] !== undefined;
    // Append a dummy port to an IPv6 address, because the last colon is parsed as the port
    // separator.
    const address = forwardedFor?.includes(':')
      ? `${forwardedFor}:0`
      : (forwardedFor ?? origin.address);
    const credential = credentialIn(headers.authorization);
    return { origin, address, forwardedFor, mustLogIn, credential, actsFor: clientIn(headers) };
  }

  /**
   * Authenticates a request by its password or token, or else by its connection's certificate.
   * @throws HttpError if the client has no permissions
   */
  async identify(sender: Sender, credential = sender.credential): Promise<Identity> {
    // Ignore the credential if this server has no users or keys configured. The client may be
    // sending it because other servers require it.
    const logsIn = credential !== undefined && this.#access.takesLogins;
    const identity = logsIn ? await this.#logIn(credential, sender) : this.#withoutLogin(sender);
    if (identity === undefined || hasNoAccess(identity)) throw this.#loginNeeded();
    return identity;
  }

  /** Like `identify`, but returns undefined for a client that would be refused. */
  async tryToIdentify(request: RequestHead, origin: ClientOrigin): Promise<Identity | undefined> {
    try {
      return await this.identify(this.senderOf(request, origin));
    } catch (error) {
      if (error instanceof HttpError) return undefined;
      throw error;
    }
  }

  async #logIn(credential: string, { address }: Sender): Promise<Identity | undefined> {
    try {
      return await this.#access.logIn(loginOf(credential), address);
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      if (error.code !== 'tooManyLogins') throw new HttpError(401, 'LOGIN_NEEDED', error.message);
      throw new HttpError(429, 'TOO_MANY_LOGINS', error.message);
    }
  }

  #withoutLogin(sender: Sender): Identity | undefined {
    const identity = this.#byConnection(sender);
    const { actsFor } = sender;
    if (identity === undefined || actsFor === undefined) return identity;
    // Honor a claim to act for another client only if the sender has a server's permissions. A
    // sender with unrestricted permissions qualifies too, since it could connect as a server
    // anyway.
    const isServer = identity.rights?.speaksRaft ?? true;
    return isServer ? this.#access.identifyForwarded(actsFor) : identity;
  }

  #byConnection({ mustLogIn, origin }: Sender): Identity | undefined {
    if (mustLogIn) return undefined;
    const { tls, transport } = origin;
    // If TLS is required, don't grant access to a plaintext client. The check is needed here
    // because the --http port accepts plaintext connections even when the main port rejects them.
    const mayBePlain = !this.#requiresTls || transport === 'thread';
    if (!this.#access.isRestricted && tls === undefined && mayBePlain) return anybody;
    if (!this.#access.isRestricted && tls?.certificate === undefined) {
      throw new HttpError(
        401,
        'CERTIFICATE_NEEDED',
        'use a certificate of the CA, or give this server users with passwords: see --access',
      );
    }
    const identity = this.#known.get(origin) ?? this.#access.identify(origin);
    this.#known.set(origin, identity);
    return identity;
  }

  #loginNeeded(): HttpError {
    const { isRestricted, takesTokens } = this.#access;
    const ways = [takesTokens && 'a token', isRestricted && 'a name and a password'].filter(
      Boolean,
    );
    const message =
      ways.length > 0
        ? `log in with ${ways.join(', or with ')}`
        : 'clients on other machines must log in, and this server has no users: see --access and --jwt-key-file';
    return new HttpError(401, 'LOGIN_NEEDED', message);
  }
}

/**
 * Extracts the credential from an `Authorization` header. Clients may send `NAME:PASSWORD` as a
 * Bearer token, so the credential can contain spaces and non-ASCII characters. Browsers encode
 * those characters as Latin-1 and curl encodes them as UTF-8, so both are accepted.
 */
function credentialIn(authorization = ''): string | undefined {
  const text = /^(?:Basic|Bearer) +(\S.*)$/i.exec(authorization)?.[1];
  if (text === undefined) return undefined;
  const bytes = Buffer.from(text, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : text;
}

/**
 * Parses a credential, which is `NAME:PASSWORD`, the base64 encoding of that, or a signed token. A
 * token is recognized by having dots but no colon.
 */
function loginOf(credential: string): Login {
  const isBase64 = !credential.includes(':') && !credential.includes('.');
  return loginIn(isBase64 ? Buffer.from(credential, 'base64').toString() : credential);
}
