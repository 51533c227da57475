import { DqliteError } from '../../base/errors.ts';
import type { AuditEvent, Identity, Login } from '../ports/access.ts';
import type { Output } from '../ports/output.ts';
import type { Steps, Task } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import type { Shared } from './shared.ts';

/** The identity of a session's client, and its login. */
export class SessionLogin {
  readonly #shared: Pick<Shared, 'logIn' | 'onAudit'>;
  readonly #output: Pick<Output, 'client'>;
  #identity: Identity;

  constructor(
    shared: Pick<Shared, 'logIn' | 'onAudit'>,
    output: Pick<Output, 'client'>,
    identity: Identity,
  ) {
    this.#shared = shared;
    this.#output = output;
    this.#identity = identity;
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** A user, or a host when the client has not said who it is: see `LongStatement.client`. */
  get userOrHost(): string {
    const { name, proof } = this.#identity;
    return proof === 'nothing' ? this.#output.client.replace(/:\d+$/, '') : name;
  }

  /** The client is another server, and sends the requests of this user from now on. */
  actFor(user: Identity): void {
    this.#identity = user;
  }

  /**
   * The client is this user from now on. A client that may do everything stays who it is, unless it shows a token.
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

  /** Tells the auditor of this client. */
  audit(event: AuditEvent['event'], details: AuditEvent['details']): void {
    const { name, proof } = this.#identity;
    this.#shared.onAudit?.({ event, name, proof, client: this.#output.client, details });
  }
}
