import { isUtf8 } from 'node:buffer';
import type { IncomingMessage } from 'node:http';
import { DqliteError } from '../../base/errors.ts';
import { anybody, type Identity, isShutOut, type Login } from '../../gateway/ports/access.ts';
import type { ClientAccess } from '../../security/access/client-access.ts';
import type { ClientOrigin } from '../dqlite/client-origin.ts';
import { clientIn, type ForwardedClient } from './forwarded-client.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import { TrustedProxies } from './proxies.ts';

/** Where a request comes from. */
export interface Sender {
  readonly origin: ClientOrigin;
  /** Of the client, also behind a trusted proxy. */
  readonly address: string;
  /** The IP address of the client that a trusted proxy has named. */
  readonly forwardedFor: string | undefined;
  /** The request must have a password or a token: its connection tells nothing of the client. */
  readonly mustLogIn: boolean;
  /** The password or the token in the header `Authorization`. */
  readonly credential: string | undefined;
  /** The client for which the sender claims to forward this request. */
  readonly actsFor: ForwardedClient | undefined;
}

/** Finds out who sends HTTP requests. */
export class HttpLogin {
  readonly #access: ClientAccess;
  readonly #proxies: TrustedProxies;
  readonly #requiresTls: boolean;
  /** Clients that need no password, by their connections. */
  readonly #known = new WeakMap<ClientOrigin, Identity>();

  /** @param requiresTls the server has a certificate, and --tls is not `optional` */
  constructor(access: ClientAccess, proxies = new TrustedProxies(), requiresTls = false) {
    this.#requiresTls = requiresTls;
    this.#access = access;
    this.#proxies = proxies;
  }

  /**
   * Data and the cluster are shown only to programs on this machine, over TLS, or through a trusted proxy.
   * @throws HttpError for other clients, and for those that are locked out
   */
  senderOf(request: IncomingMessage, origin: ClientOrigin): Sender {
    const { headers, socket } = request;
    const isProxy = this.#proxies.has(socket.remoteAddress);
    if (!origin.isLocal && !isProxy && !isEncrypted(socket)) {
      const message = 'without TLS this server answers only to programs on its own machine';
      throw new HttpError(403, 'TLS_NEEDED', message);
    }
    const forwardedFor = isProxy ? this.#proxies.clientOf(request) : undefined;
    if (forwardedFor !== undefined && this.#access.lockout.isLocked(forwardedFor)) {
      throw new HttpError(429, 'TOO_MANY_LOGINS', DqliteError.of('tooManyLogins').message);
    }
    const needsToken = this.#access.takesTokens && origin.transport !== 'thread';
    // The certificate of a proxy is not that of its clients. The certificate of --http-tls-cert admits the whole internet.
    const mustLogIn =
      origin.tls?.certificate === undefined
        ? isProxy || needsToken || (!origin.isLocal && origin.tls === undefined)
        : isProxy && headers['x-forwarded-for'] !== undefined;
    // The last colon of an address stands before its port.
    const address = forwardedFor?.includes(':')
      ? `${forwardedFor}:0`
      : (forwardedFor ?? origin.address);
    const credential = credentialIn(headers.authorization);
    return { origin, address, forwardedFor, mustLogIn, credential, actsFor: clientIn(headers) };
  }

  /**
   * The sender of a request, by the password or the token in it, or else by the certificate of its connection.
   * @throws HttpError when the client may do nothing
   */
  async identify(sender: Sender, credential = sender.credential): Promise<Identity> {
    // Without users and keys a client may send a credential that only other servers need.
    const logsIn = credential !== undefined && this.#access.takesLogins;
    const identity = logsIn ? await this.#logIn(credential, sender) : this.#withoutLogin(sender);
    if (identity === undefined || isShutOut(identity)) throw this.#loginNeeded();
    return identity;
  }

  async #logIn(credential: string, { address }: Sender): Promise<Identity | undefined> {
    try {
      return await this.#access.logIn(loginIn(credential), address);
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
    // A client that may do everything could as well connect as a server.
    const isServer = identity.rights?.speaksRaft ?? true;
    return isServer ? this.#access.identifyForwarded(actsFor) : identity;
  }

  #byConnection({ mustLogIn, origin }: Sender): Identity | undefined {
    if (mustLogIn) return undefined;
    const { tls, transport } = origin;
    // The port of --http takes plain connections also where the main port refuses them.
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

/** A password in a Bearer token may have spaces. Browsers send its letters as Latin-1, and curl as UTF-8. */
function credentialIn(authorization = ''): string | undefined {
  const text = /^(?:Basic|Bearer) +(\S.*)$/i.exec(authorization)?.[1];
  if (text === undefined) return undefined;
  const bytes = Buffer.from(text, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : text;
}

/** A credential is `NAME:PASSWORD`, the same in Base64, or a signed token, which has dots and no colon. */
function loginIn(credential: string): Login {
  const isBase64 = !credential.includes(':') && !credential.includes('.');
  const text = isBase64 ? Buffer.from(credential, 'base64').toString() : credential;
  const colon = text.indexOf(':');
  return { user: text.slice(0, Math.max(colon, 0)), password: text.slice(colon + 1) };
}
