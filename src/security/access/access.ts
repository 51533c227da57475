import { readFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { networkOf } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import { textOfFile } from '../../base/text-file.ts';
import { type Identity, noRights, type Rights } from '../../gateway/ports/access.ts';
import type { Audit } from '../../operations/observe/audit.ts';
import { FileWatch } from '../../runtime/process/file-watch.ts';
import { type AccessEntries, parseAccessFile } from './access-file.ts';
import type { Lockout } from './lockout.ts';
import { type LoginAttempt, PasswordChecks, type PasswordVerdict } from './password-checks.ts';
import type { PasswordHash } from './password-hash.ts';
import { PasswordThread } from './password-thread.ts';

const wrongPassword = 'wrong name or password';
const reasons: Readonly<Record<PasswordVerdict, string>> = {
  // The text may be the password of another user.
  right: wrongPassword,
  wrong: wrongPassword,
  later: 'too many passwords',
  crowded: 'too many passwords',
};

/** How long a client waits for the answer to a wrong password. */
const REFUSAL_AFTER_MS = 1000;

/** The result of a login: who the user is, or why he is not let in. */
export type Login = Identity | 'wrong' | 'later';

/** The dependencies of `Access`. */
export interface AccessDependencies {
  readonly audit: Audit;
  readonly lockout: Lockout;
  readonly logger: Logger;
}

/**
 * Who may do what, by the access file. The file is read again when it changes, and the new rights apply to the next request of
 * every client, also of those that are connected. A file with a mistake is reported, and the old rights stay.
 */
export class Access {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #audit: Audit;
  readonly #lockout: Lockout;
  readonly #passwordThread = new PasswordThread();
  readonly #passwords = new PasswordChecks(this.#passwordThread.compare);
  readonly #watch: FileWatch;
  #entries: AccessEntries;
  /** Notified when the file has changed what anybody may do. */
  readonly changes = new Listeners();

  /** @throws UsageError when the file cannot be used */
  static async open(path: string, deps: AccessDependencies): Promise<Access> {
    return new Access(path, await readEntries(path), deps);
  }

  private constructor(path: string, entries: AccessEntries, deps: AccessDependencies) {
    this.#path = path;
    this.#entries = entries;
    this.#audit = deps.audit;
    this.#lockout = deps.lockout;
    this.#logger = deps.logger;
    this.#watch = new FileWatch([path], () => void this.reload());
  }

  /**
   * The identity of a client that has shown its name. Its rights follow the file.
   * @param password the client has shown it: another one in the file takes all rights away
   */
  identify(name: string, proof: Identity['proof'], password?: PasswordHash): Identity {
    return new NamedIdentity({ name, proof }, password, () => this.#entries);
  }

  /** The names that may connect as servers of the cluster. */
  get serverNames(): readonly string[] {
    const entries = [...this.#entries].filter(([, { rights }]) => rights.speaksRaft);
    return entries.map(([name]) => name);
  }

  /** Checks the name and the password of a user. Passwords that were used lately are checked at once. */
  async logIn({ client, ...attempt }: LoginAttempt): Promise<Login> {
    const { user } = attempt;
    const stored = this.#entries.get(user)?.password;
    // A login takes as long for a user who does not exist: the password is compared with that of somebody else.
    const compared = stored ?? this.#anyPassword();
    if (compared === undefined) return 'wrong';
    // All users who do not exist count as one name. So invented names give no more attempts.
    const known = { ...attempt, client: networkOf(client), user: stored === undefined ? '' : user };
    const { isNew, verdict } = await this.#passwords.check(known, compared);
    const isUser = verdict === 'right' && stored !== undefined;
    // An unknown name may be a password or a token in the wrong place.
    const name = this.#entries.has(user) ? user : '(unknown)';
    const who = { name, proof: 'password', client };
    if (!isUser) this.#audit.record('refused', { ...who, reason: reasons[verdict] });
    else if (isNew) this.#audit.connected(who);
    if (isUser) {
      this.#lockout.letIn(client);
      return this.identify(user, 'password', stored);
    }
    if (verdict !== 'crowded') this.#lockout.wrongPassword(client);
    // The client waits for each answer. So somebody who tries passwords causes little work.
    await pause(REFUSAL_AFTER_MS);
    return verdict === 'later' || verdict === 'crowded' ? 'later' : 'wrong';
  }

  #anyPassword(): PasswordHash | undefined {
    for (const { password } of this.#entries.values()) if (password !== undefined) return password;
    return undefined;
  }

  /** Reads the file again. */
  async reload(): Promise<void> {
    try {
      const entries = await readEntries(this.#path);
      const changes = changesBetween(this.#entries, entries);
      if (changes === undefined) return;
      this.#entries = entries;
      this.#audit.record('access changed', { file: this.#path, ...changes });
      this.changes.notify();
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      this.#logger.error({ err: error }, 'the access file cannot be used: the old rights stay');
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

async function readEntries(path: string): Promise<AccessEntries> {
  const text = await readFile(path)
    .then(textOfFile)
    .catch((error: NodeJS.ErrnoException) => {
      throw new UsageError(`cannot read the access file: ${error.message}: see --access`);
    });
  return parseAccessFile(text, path);
}

/** The names whose entries differ. Undefined: none does. */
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
