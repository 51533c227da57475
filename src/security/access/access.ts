import { readFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { networkOf } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { textOfFile } from '../../base/text-file.ts';
import { type Identity, noRights, type Rights } from '../../gateway/access/access.ts';
import type { Audit } from '../../observe/audit.ts';
import { FileWatcher } from '../../runtime/process/file-watcher.ts';
import { type AccessEntries, parseAccessFile } from './access-file.ts';
import type { Lockout } from './lockout.ts';
import type { MemberPolicy } from './member-policy.ts';
import { type LoginAttempt, PasswordChecks, type PasswordVerdict } from './password-checks.ts';
import type { PasswordHash } from './password-hash.ts';
import { PasswordThread } from './password-thread.ts';

const wrongPassword = 'wrong name or password';
const reasons: Readonly<Record<PasswordVerdict, string>> = {
  // A login can be refused even though the verdict is `right`. To keep the timing uniform, an
  // unknown user's password is compared with another user's hash, and may happen to match. Report
  // that as a wrong password, so that the match is not revealed.
  right: wrongPassword,
  wrong: wrongPassword,
  later: 'too many passwords',
  crowded: 'too many passwords',
};

/** How long the response to a wrong password is delayed. */
const refusalAfterMs = 1000;

/**
 * The result of a login: the user's identity, `wrong` if the name or password is incorrect, or
 * `later` if too many password checks are pending and the client should retry.
 */
export type Login = Identity | 'wrong' | 'later';

export interface AccessDependencies {
  readonly audit: Audit;
  readonly lockout: Lockout;
  readonly logger: Logger;
  readonly policy?: MemberPolicy;
}

/**
 * Authorizes clients according to the access file. The file is reloaded when it changes, and the
 * new permissions apply from each client's next request, even on existing connections. If the new
 * file is invalid, the error is logged and the old permissions remain in effect.
 */
export class Access {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #audit: Audit;
  readonly #lockout: Lockout;
  readonly #policy: MemberPolicy | undefined;
  readonly #passwordThread = new PasswordThread();
  readonly #passwords = new PasswordChecks(this.#passwordThread.compare);
  readonly #watch: FileWatcher;
  /** Serializes reloads, so that a slow one cannot overwrite the result of a later one. */
  readonly #reloads = new SerialQueue();
  #entries: AccessEntries;
  /** Notified when a reload has changed any entry. */
  readonly changes = new Listeners();

  /** @throws UsageError if the file is unreadable or invalid */
  static async open(path: string, deps: AccessDependencies): Promise<Access> {
    return new Access(path, await readEntries(path, deps.policy), deps);
  }

  private constructor(path: string, entries: AccessEntries, deps: AccessDependencies) {
    this.#path = path;
    this.#entries = entries;
    this.#audit = deps.audit;
    this.#lockout = deps.lockout;
    this.#logger = deps.logger;
    this.#policy = deps.policy;
    this.#watch = new FileWatcher([path], () => void this.reload());
  }

  /**
   * Returns the identity of an authenticated client. Its permissions track later changes to the
   * access file.
   * @param password the password hash that the client's login was verified against. If the user's
   * hash in the file changes later, the client loses all its permissions
   */
  identify(name: string, proof: Identity['proof'], password?: PasswordHash): Identity {
    return new NamedIdentity({ name, proof }, password, () => this.#entries);
  }

  /** Like `identify`, for a user whose current password another server has verified. */
  identifyLoggedIn(name: string): Identity | undefined {
    const password = this.#entries.get(name)?.password;
    return password && this.identify(name, 'password', password);
  }

  /** The names that may connect as servers of the cluster. */
  get serverNames(): readonly string[] {
    const entries = [...this.#entries].filter(([, { rights }]) => rights.speaksRaft);
    return entries.map(([name]) => name);
  }

  /** Verifies a user's name and password. Recently used passwords are answered from a cache. */
  async logIn({ client, ...attempt }: LoginAttempt): Promise<Login> {
    const { user } = attempt;
    const stored = this.#entries.get(user)?.password;
    // For an unknown user, compare against another user's hash, so that timing doesn't reveal which
    // users exist.
    const compared = stored ?? this.#anyPassword();
    if (compared === undefined) return 'wrong';
    // All unknown users share one name for rate limiting, so making up names gains no extra
    // attempts.
    const known = { ...attempt, client: networkOf(client), user: stored === undefined ? '' : user };
    const { isNew, verdict } = await this.#passwords.check(known, compared);
    const isUser = verdict === 'right' && stored !== undefined;
    // Keep unknown names out of the audit trail: they may be a password or a token entered in the
    // wrong field.
    const name = this.#entries.has(user) ? user : '(unknown)';
    const who = { name, proof: 'password', client };
    if (!isUser) this.#audit.record('refused', { ...who, reason: reasons[verdict] });
    else if (isNew) this.#audit.connected(who);
    if (isUser) {
      this.#lockout.recordLogin(client);
      return this.identify(user, 'password', stored);
    }
    if (verdict !== 'crowded') this.#lockout.wrongPassword(client);
    // Delaying the response slows down a client that guesses passwords, and limits the work it
    // causes.
    await pause(refusalAfterMs);
    return verdict === 'later' || verdict === 'crowded' ? 'later' : 'wrong';
  }

  #anyPassword(): PasswordHash | undefined {
    for (const { password } of this.#entries.values()) if (password !== undefined) return password;
    return undefined;
  }

  /** Reloads the access file. */
  reload(): Promise<void> {
    return this.#reloads.run(() => this.#reload());
  }

  async #reload(): Promise<void> {
    try {
      const entries = await readEntries(this.#path, this.#policy);
      const changes = changesBetween(this.#entries, entries);
      if (changes === undefined) return;
      this.#entries = entries;
      this.#audit.record('access changed', { file: this.#path, ...changes });
      this.changes.notify();
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      this.#logger.error(
        { err: error },
        'cannot load the access file: keeping the previous permissions',
      );
    }
  }

  close(): void {
    this.#watch.close();
    this.#passwordThread.close();
  }
}

class NamedIdentity implements Identity {
  readonly name: string;
  readonly proof: Identity['proof'];
  readonly revision: string | undefined;
  readonly #password: PasswordHash | undefined;
  readonly #presentEntries: () => AccessEntries;

  constructor(
    { name, proof }: Pick<Identity, 'name' | 'proof'>,
    password: PasswordHash | undefined,
    presentEntries: () => AccessEntries,
  ) {
    this.revision = password?.salt.toString('hex');
    this.name = name;
    this.proof = proof;
    this.#password = password;
    this.#presentEntries = presentEntries;
  }

  get hasOldPassword(): boolean {
    if (this.#password === undefined) return false;
    const entry = this.#presentEntries().get(this.name);
    return entry !== undefined && entry.password?.text !== this.#password.text;
  }

  get rights(): Rights {
    const entry = this.#presentEntries().get(this.name);
    return entry === undefined || this.hasOldPassword ? noRights : entry.rights;
  }
}

async function readEntries(
  path: string,
  policy: MemberPolicy = (_, rights) => rights,
): Promise<AccessEntries> {
  const text = await readFile(path)
    .then(textOfFile)
    .catch((error: NodeJS.ErrnoException) => {
      throw new UsageError(`cannot read the access file: ${error.message}: see --access`);
    });
  const entries = [...parseAccessFile(text, path)];
  return new Map(
    entries.map(([name, entry]) => [name, { ...entry, rights: policy(name, entry.rights) }]),
  );
}

/**
 * Returns the names that were added, removed or changed, or undefined if the entries are the same.
 */
function changesBetween(before: AccessEntries, after: AccessEntries) {
  const added = [...after.keys()].filter((name) => !before.has(name));
  const removed = [...before.keys()].filter((name) => !after.has(name));
  const changed = [...after.keys()].filter(
    (name) => before.has(name) && before.get(name)?.text !== after.get(name)?.text,
  );
  return added.length + removed.length + changed.length === 0
    ? undefined
    : { added, removed, changed };
}
