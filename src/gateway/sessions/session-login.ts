import { DqliteError } from '../../base/errors.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { type AuditEvent, type Identity, type Login, manages } from '../access/access.ts';
import type { Output } from '../ports/output.ts';
import type { Steps, Task } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import type { Shared } from './shared.ts';

/** Holds the identity of a session's client, and handles logins. */
export class SessionLogin {
  /** True if a server composes the session's requests, as it does for an HTTP client. */
  isServers: boolean;
  readonly #shared: Pick<Shared, 'logIn' | 'onAudit'>;
  readonly #output: Pick<Output, 'client' | 'isInProcess'>;
  #identity: Identity;

  constructor(
    shared: Pick<Shared, 'logIn' | 'onAudit'>,
    output: Pick<Output, 'client' | 'isInProcess'>,
    identity: Identity,
  ) {
    this.#shared = shared;
    this.#output = output;
    this.isServers = output.isInProcess === true;
    this.#identity = identity;
  }

  get identity(): Identity {
    return this.#identity;
  }

  /**
   * The user name, or the client's host if it has not authenticated. This is the key for sharing
   * SQL threads fairly among clients (see `LongStatement.client`).
   */
  get userOrHost(): string {
    const { name, proof } = this.#identity;
    return proof === 'nothing' ? this.#output.client.replace(/:\d+$/, '') : name;
  }

  /** Returns true if `internalHint` is to be believed. A tenant could use it to avoid its bill. */
  maySendInternalSql(database: string): boolean {
    return this.isServers || manages(this.#identity, importTargetOf(database) ?? database);
  }

  /**
   * Switches the session's identity to `user`. The session's client is another server, which will
   * send its subsequent requests on behalf of that user.
   */
  actFor(user: Identity): void {
    this.#identity = user;
  }

  /**
   * Authenticates the client and switches to its new identity. If the client is already
   * unrestricted, a login with a user name and password is ignored, but a token is still checked.
   * @throws DqliteError `wrongLogin`, `wrongToken`, `tooManyLogins`
   */
  *logIn(login: Login, task: Task): Steps {
    const { logIn } = this.#shared;
    if (this.#identity.rights === undefined && login.user !== '') return;
    if (logIn === undefined) throw DqliteError.of('wrongLogin');
    const checked = logIn(login, this.#output.client).then((identity) => {
      this.#identity = identity ?? this.#identity;
    });
    yield* task.pause((waiter) => waitForPromise(checked, waiter), undefined);
  }

  /** Records an audit event for this client. */
  audit(event: AuditEvent['event'], details: AuditEvent['details']): void {
    const { name, proof } = this.#identity;
    this.#shared.onAudit?.({ event, name, proof, client: this.#output.client, details });
  }
}
