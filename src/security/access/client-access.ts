import type { Socket } from 'node:net';
import { DqliteError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import type { ClientOrigin } from '../../frontends/dqlite/client-origin.ts';
import {
  type AuditEvent,
  anybody,
  type Identity,
  type Login,
  noRights,
  type Rights,
  serverRights,
} from '../../gateway/access/access.ts';
import {
  type Grant,
  hasExpired,
  parseGrant,
  type Revocations,
  TokenIdentity,
} from '../../gateway/access/grant.ts';
import { Audit } from '../../observe/audit.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Access, AccessDependencies } from './access.ts';
import { Lockout } from './lockout.ts';
import { type MemberPolicy, type MemberSettings, memberPolicy } from './member-policy.ts';
import type { Tokens } from './tokens.ts';

/** The identity of the application in which this server is embedded. */
const application: Identity = { name: 'application', proof: 'same process', rights: undefined };

export interface AccessSettings extends MemberSettings {
  /** The path of the access file, if any. */
  readonly access: string | undefined;
  /** The files with the public keys that verify tokens, if any. */
  readonly jwtKeyFile?: readonly string[] | undefined;
  /** The accepted values of a token's `aud` claim. */
  readonly jwtAudience?: readonly string[] | undefined;
  readonly maxWrongPasswords: number;
}

/** The revocations of the state machine, which starts later than `ClientAccess`. */
class LateRevocations implements Revocations {
  source: Revocations = { revocations: new Map(), validFrom: () => undefined };

  get revocations(): Revocations['revocations'] {
    return this.source.revocations;
  }

  readonly validFrom: Revocations['validFrom'] = (scope, name) =>
    this.source.validFrom(scope, name);
}

/** Authenticates the clients of a server and writes the audit trail. */
export class ClientAccess {
  readonly audit: Audit;
  readonly lockout: Lockout;
  /** Notified when the permissions in the access file change. */
  readonly changes = new Listeners();
  /** Undefined without an access file, in which case every admitted client has full permissions. */
  readonly #access: Access | undefined;
  readonly #tokens: Tokens | undefined;
  readonly #revoked: LateRevocations;
  #hasSeenGrant = false;
  /** What a plaintext connection may do without a token, if there are keys but no access file. */
  readonly #plaintextRights: Rights;
  /**
   * The peer connections that are served on the main thread, each mapped to the name in its
   * certificate.
   */
  readonly #servers = new Map<Socket, string>();

  /**
   * Reads the access file and the token keys, if configured. The code for each is loaded on demand.
   * @throws UsageError if a file is unreadable or invalid
   */
  static async open(settings: AccessSettings, logger: Logger): Promise<ClientAccess> {
    const { access: path, jwtAudience: audiences = [], jwtKeyFile: paths } = settings;
    const audit = new Audit(logger);
    const lockout = new Lockout({
      clock: nodeClock,
      maxWrongPasswords: settings.maxWrongPasswords,
      onLocked: (client) => audit.record('locked out', { client }),
    });
    const revoked = new LateRevocations();
    const deps = { audit, lockout, logger, policy: memberPolicy(settings), revoked };
    const tokens =
      paths &&
      (await (await import('./tokens.ts')).Tokens.open({ paths, audiences, revoked }, deps));
    if (path === undefined) return new ClientAccess(undefined, tokens, deps);
    const { Access } = await import('./access.ts');
    try {
      return new ClientAccess(await Access.open(path, deps), tokens, deps);
    } catch (error) {
      tokens?.close();
      throw error;
    }
  }

  private constructor(
    access: Access | undefined,
    tokens: Tokens | undefined,
    {
      audit,
      lockout,
      policy,
      revoked,
    }: AccessDependencies & { readonly policy: MemberPolicy; readonly revoked: LateRevocations },
  ) {
    this.#access = access;
    this.#tokens = tokens;
    this.#revoked = revoked;
    this.#plaintextRights = policy(anybody.name, serverRights);
    this.audit = audit;
    this.lockout = lockout;
    access?.changes.add(() => {
      this.changes.notify();
      for (const [socket, name] of this.#servers) {
        if (this.serverNames?.includes(name) === false) socket.destroy();
      }
    });
  }

  /** Whether an access file defines per-name permissions and password users. */
  get isRestricted(): boolean {
    return this.#access !== undefined;
  }

  /** Whether token keys are configured. */
  get takesTokens(): boolean {
    return this.#tokens !== undefined;
  }

  /** Whether this server takes tokens, or another one has forwarded a token's requests to it. */
  readonly servesTokens = (): boolean => this.takesTokens || this.#hasSeenGrant;

  /** Applies the cluster's revocations to all tokens. Call this before serving clients. */
  enforce(revocations: Revocations): void {
    this.#revoked.source = revocations;
  }

  /** Whether a client without a certificate can authenticate, by password or by token. */
  get takesLogins(): boolean {
    return this.isRestricted || this.takesTokens;
  }

  /** Whether a server without a certificate may connect as a member. */
  get admitsAnonymousMembers(): boolean {
    if (!this.takesLogins) return true;
    return this.serverNames?.includes(anybody.name) ?? this.#plaintextRights.speaksRaft;
  }

  /** Identifies the client of a new connection. Call it once per connection. */
  identify({ address, tls, transport }: ClientOrigin): Identity {
    // The embedding application can read this server's data directory and key, so restricting it
    // would be pointless.
    if (transport === 'thread') return application;
    const without = transport === 'unix' ? 'unix socket' : 'nothing';
    const proof = tls?.certificate === undefined ? without : 'certificate';
    const name = tls?.certificate?.name ?? anybody.name;
    const identity = this.#access?.identify(name, proof) ?? {
      name,
      proof,
      rights: this.#rightsWithoutFile(proof, tls !== undefined),
    };
    const isKnown = identity.rights?.known !== false;
    if (proof === 'certificate' && isKnown) this.lockout.recordLogin(address);
    // Without an access file or a certificate, the client is anonymous and there is nothing to
    // audit.
    if (this.isRestricted || proof === 'certificate') {
      this.audit.connected({ name, proof, client: address });
    }
    return identity;
  }

  /**
   * Returns a client's permissions when there is no access file. Once token keys are configured,
   * access to data requires a credential. Without TLS, however, peers have no credential and are
   * indistinguishable from clients, so plaintext connections are given the permissions of a server,
   * as far as `memberPolicy` allows.
   */
  #rightsWithoutFile(proof: Identity['proof'], usesTls: boolean): Rights | undefined {
    if (!this.takesTokens || proof === 'certificate') return undefined;
    return usesTls ? noRights : this.#plaintextRights;
  }

  /**
   * The names that may connect as servers of the cluster. If undefined, any accepted certificate
   * will do.
   */
  get serverNames(): readonly string[] | undefined {
    return this.#access?.serverNames;
  }

  /** Closes a peer's connection as soon as the access file no longer lists its name as a server. */
  watchServer(socket: Socket, { tls }: ClientOrigin): void {
    this.#servers.set(socket, tls?.certificate?.name ?? anybody.name);
    socket.once('close', () => this.#servers.delete(socket));
  }

  /** Returns the identity of a user on whose behalf another server acts. */
  readonly identifyUser = (user: string): Identity =>
    this.#access?.identify(user, 'server') ?? { name: user, proof: 'server', rights: undefined };

  /**
   * Returns the identity of a client that did not log in and whose HTTP request was forwarded by
   * another server.
   */
  identifyForwarded({ name, proof }: Pick<Identity, 'name' | 'proof'>): Identity {
    if (proof === application.proof) return application;
    const isAnybody = proof === anybody.proof && !this.isRestricted;
    if (isAnybody) return anybody;
    return this.#access?.identify(name, proof) ?? { name, proof, rights: undefined };
  }

  /**
   * Identifies a client whose credential a relay has verified. This server's own settings decide
   * what that credential permits, so a relay with laxer settings grants nothing.
   * @throws DqliteError `tlsNeeded`, `certificateNeeded`, `wrongLogin`, `wrongToken`
   */
  identifyRelayed(client: RequestOf<'relayFor'>['client'], requiresTls: boolean): Identity {
    if (requiresTls && client.usesTls === 0) throw DqliteError.of('tlsNeeded');
    if (requiresTls && client.proof !== 'certificate' && !this.takesLogins)
      throw DqliteError.of('certificateNeeded');
    const identity = this.#relayedIdentity(client);
    const { name, proof } = identity;
    if (this.isRestricted || name !== anybody.name)
      this.audit.connected({ name, proof, client: client.address });
    return identity;
  }

  #relayedIdentity(client: RequestOf<'relayFor'>['client']): Identity {
    const { name, usesTls } = client;
    const proof = client.proof as Identity['proof'];
    if (proof === 'token') {
      const grant = parseGrant(client.grant);
      if (grant !== undefined && (this.takesTokens || !this.isRestricted))
        return this.identifyGrant(grant);
      throw DqliteError.of('wrongToken', 'the leader does not accept it');
    }
    if (proof === 'password' && this.takesLogins) {
      const user = this.#access?.identifyLoggedIn(name);
      if (user === undefined) throw DqliteError.of('wrongLogin');
      return user;
    }
    const rights = this.#rightsWithoutFile(proof, usesTls !== 0);
    return this.#access?.identify(name, proof) ?? { name, proof, rights };
  }

  /**
   * Returns the identity for a token that another server has verified. The token is accepted even
   * if this server has never seen its signing key, because a new key is rolled out to one server at
   * a time. It is rejected if this server has removed that key.
   */
  readonly identifyGrant = (grant: Grant): Identity => {
    this.#hasSeenGrant = true;
    const isValid = (): boolean =>
      !hasExpired(grant, Date.now()) && this.#tokens?.hasRemoved(grant.key) !== true;
    return new TokenIdentity(grant, isValid, this.#revoked);
  };

  /** Verifies a password or a token. See `SharedDependencies.logIn`. */
  readonly logIn = async (login: Login, client: string): Promise<Identity | undefined> => {
    if (login.user === '' && this.#tokens !== undefined) {
      return this.#tokens.logIn(login.password, client);
    }
    if (!this.takesLogins) return undefined;
    const found = (await this.#access?.logIn({ ...login, client })) ?? 'wrong';
    if (typeof found !== 'string') return found;
    throw DqliteError.of(found === 'later' ? 'tooManyLogins' : 'wrongLogin');
  };

  /** Records an audit event from the gateway. */
  readonly onAudit = ({ details, event, ...who }: AuditEvent): void =>
    this.audit.record(event, { ...who, ...details });

  /** Reloads the access file and the token keys. */
  async reload(): Promise<void> {
    await Promise.all([this.#access?.reload(), this.#tokens?.reload()]);
  }

  close(): void {
    this.#access?.close();
    this.#tokens?.close();
  }
}
