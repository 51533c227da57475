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
} from '../../gateway/ports/access.ts';
import { type Grant, hasExpired, TokenIdentity } from '../../gateway/ports/grant.ts';
import { Audit } from '../../operations/observe/audit.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Access, AccessDependencies } from './access.ts';
import { Lockout } from './lockout.ts';
import type { Tokens } from './tokens.ts';

/** The application that has started this server in itself. */
const application: Identity = { name: 'application', proof: 'same process', rights: undefined };

/** The settings of `ClientAccess`. */
export interface AccessSettings {
  /** The access file, if there is one. */
  readonly access: string | undefined;
  /** The files with the keys that sign tokens, if there are any. */
  readonly jwtKeyFile?: readonly string[] | undefined;
  /** The audiences that tokens may name. */
  readonly jwtAudience?: readonly string[] | undefined;
  readonly maxWrongPasswords: number;
}

/** Finds out who the clients of a server are, and writes the audit trail. */
export class ClientAccess {
  readonly audit: Audit;
  readonly lockout: Lockout;
  /** Notified when the access file has changed what anybody may do. */
  readonly changes = new Listeners();
  /** The access file. Undefined: everybody who is let in may do everything. */
  readonly #access: Access | undefined;
  readonly #tokens: Tokens | undefined;
  /** Connections of other servers that stay on the main thread, with the names of their certificates. */
  readonly #servers = new Map<Socket, string>();

  /**
   * Reads the access file and the keys for tokens, if there are any. The code for each is loaded only then.
   * @throws UsageError when a file cannot be used
   */
  static async open(
    {
      access: path,
      jwtAudience: audiences = [],
      jwtKeyFile: paths,
      maxWrongPasswords,
    }: AccessSettings,
    logger: Logger,
  ): Promise<ClientAccess> {
    const audit = new Audit(logger);
    const lockout = new Lockout({
      clock: nodeClock,
      maxWrongPasswords,
      onLocked: (client) => audit.record('locked out', { client }),
    });
    const deps = { audit, lockout, logger };
    const tokens =
      paths && (await (await import('./tokens.ts')).Tokens.open({ paths, audiences }, deps));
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
    { audit, lockout }: AccessDependencies,
  ) {
    this.#access = access;
    this.#tokens = tokens;
    this.audit = audit;
    this.lockout = lockout;
    access?.changes.add(() => {
      this.changes.notify();
      for (const [socket, name] of this.#servers) {
        if (this.serverNames?.includes(name) === false) socket.destroy();
      }
    });
  }

  /** There are names with rights of their own, and users with passwords. */
  get isRestricted(): boolean {
    return this.#access !== undefined;
  }

  /** There are keys for tokens. */
  get takesTokens(): boolean {
    return this.#tokens !== undefined;
  }

  /** Clients without a certificate can show who they are. */
  get takesLogins(): boolean {
    return this.isRestricted || this.takesTokens;
  }

  /** Who has connected. Call it once for each connection. */
  identify({ address, tls, transport }: ClientOrigin): Identity {
    // It has the data directory and the key of this server, and could do everything in any case.
    if (transport === 'thread') return application;
    const without = transport === 'unix' ? 'unix socket' : 'nothing';
    const proof = tls?.certificate === undefined ? without : 'certificate';
    const name = tls?.certificate?.name ?? anybody.name;
    const identity = this.#access?.identify(name, proof) ?? {
      name,
      proof,
      rights: this.#rightsWithoutFile(tls),
    };
    const isKnown = identity.rights?.known !== false;
    if (proof === 'certificate' && isKnown) this.lockout.letIn(address);
    // Without an access file and a certificate there is nothing to tell of a client.
    if (this.isRestricted || proof === 'certificate') {
      this.audit.connected({ name, proof, client: address });
    }
    return identity;
  }

  /** With keys for tokens, data needs a credential. Without TLS the other servers have none, and cannot be told from clients. */
  #rightsWithoutFile(tls: ClientOrigin['tls']): Rights | undefined {
    if (!this.takesTokens || tls?.certificate !== undefined) return undefined;
    return tls === undefined ? serverRights : noRights;
  }

  /** The names that may connect as servers of the cluster. Undefined: everybody with an accepted certificate may. */
  get serverNames(): readonly string[] | undefined {
    return this.#access?.serverNames;
  }

  /** Closes the connection of another server as soon as its name may not be one any more. */
  watchServer(socket: Socket, { tls }: ClientOrigin): void {
    this.#servers.set(socket, tls?.certificate?.name ?? anybody.name);
    socket.once('close', () => this.#servers.delete(socket));
  }

  /** The identity of a user for whom another server speaks. */
  readonly identifyUser = (user: string): Identity =>
    this.#access?.identify(user, 'server') ?? { name: user, proof: 'server', rights: undefined };

  /** The identity of a client without a login, whose HTTP request another server has forwarded. */
  identifyForwarded({ name, proof }: Pick<Identity, 'name' | 'proof'>): Identity {
    if (proof === application.proof) return application;
    const isAnybody = proof === anybody.proof && !this.isRestricted;
    if (isAnybody) return anybody;
    return this.#access?.identify(name, proof) ?? { name, proof, rights: undefined };
  }

  /**
   * The identity of the holder of a token, which another server has checked. A key that this server
   * has never had is accepted, because a new key reaches the servers one after the other.
   */
  readonly identifyGrant = (grant: Grant): Identity =>
    new TokenIdentity(
      grant,
      () => !hasExpired(grant, Date.now()) && this.#tokens?.hasRemoved(grant.key) !== true,
    );

  /** Checks a password or a token: see `SharedDependencies.logIn`. */
  readonly logIn = async (login: Login, client: string): Promise<Identity | undefined> => {
    if (login.user === '' && this.#tokens !== undefined) {
      return this.#tokens.logIn(login.password, client);
    }
    if (!this.takesLogins) return undefined;
    const found = (await this.#access?.logIn({ ...login, client })) ?? 'wrong';
    if (typeof found !== 'string') return found;
    throw DqliteError.of(found === 'later' ? 'tooManyLogins' : 'wrongLogin');
  };

  /** For the gateway. */
  readonly onAudit = ({ details, event, ...who }: AuditEvent): void =>
    this.audit.record(event, { ...who, ...details });

  /** Reads the access file and the keys again. */
  async reload(): Promise<void> {
    await Promise.all([this.#access?.reload(), this.#tokens?.reload()]);
  }

  close(): void {
    this.#access?.close();
    this.#tokens?.close();
  }
}
