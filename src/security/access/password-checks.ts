import { createHmac, randomBytes } from 'node:crypto';
import type { PasswordHash } from './password-hash.ts';

/** `later`: this client tries another password at the moment. `crowded`: too many clients do. */
export type PasswordVerdict = 'right' | 'wrong' | 'later' | 'crowded';

/** The answer, and whether the password was not known yet. */
export interface PasswordAnswer {
  readonly verdict: PasswordVerdict;
  readonly isNew: boolean;
}

/** Somebody who wants to log in. */
export interface LoginAttempt {
  readonly user: string;
  readonly password: string;
  /** The address of the client, without its port. */
  readonly client: string;
}

/** Passwords whose check is remembered: so many that were right, and as many that were wrong. */
const REMEMBERED = 1000;
/** Checks that may wait for their turn. */
const MAX_WAITING = 8;

/** Compares a password with its hash. May reject when there is no memory for it. */
export type ComparePassword = (password: string, stored: PasswordHash) => Promise<boolean>;

/**
 * Decides which passwords are checked, and when. A check takes the processor for a quarter of a second, on purpose, so only one runs at a time, and after a
 * wrong password the next check waits as long as that one has taken. Whoever tries passwords cannot take more than half of one
 * processor. Passwords that were checked before need no work: users who are logged in notice nothing.
 */
export class PasswordChecks {
  readonly #compare: ComparePassword;
  readonly #right = new Remembered();
  readonly #wrong = new Remembered();
  /** Checks that wait or run, by what is remembered of them. */
  readonly #pending = new Map<string, Promise<PasswordVerdict>>();
  /** Clients that have a check waiting, with the user whose password they try. */
  readonly #busy = new Set<string>();
  /** Passwords are remembered by a digest that is worthless without this key, which only this process has. */
  readonly #key = randomBytes(32);
  #last: Promise<void> = Promise.resolve();

  constructor(compare: ComparePassword) {
    this.#compare = compare;
  }

  /** Checks a password against the hash of the user. Never rejects. */
  async check(attempt: LoginAttempt, stored: PasswordHash): Promise<PasswordAnswer> {
    const digest = this.#digestOf(attempt, stored);
    if (this.#right.has(digest)) return { verdict: 'right', isNew: false };
    if (this.#wrong.has(digest)) return { verdict: 'wrong', isNew: false };
    const pending = this.#pending.get(digest);
    if (pending !== undefined) return { verdict: await pending, isNew: false };
    const source = `${attempt.client} ${attempt.user}`;
    if (this.#busy.has(source)) return { verdict: 'later', isNew: false };
    if (this.#busy.size >= MAX_WAITING) return { verdict: 'crowded', isNew: false };
    this.#busy.add(source);
    const { promise, resolve } = withResolvers<PasswordVerdict>();
    this.#pending.set(digest, promise);
    this.#last = this.#last.then(async () => {
      const startedAt = performance.now();
      const verdict = await this.#compare(attempt.password, stored).then(
        (isRight) => (isRight ? 'right' : 'wrong'),
        () => 'crowded' as const,
      );
      if (verdict !== 'crowded') (verdict === 'right' ? this.#right : this.#wrong).add(digest);
      this.#pending.delete(digest);
      this.#busy.delete(source);
      resolve(verdict);
      if (verdict !== 'right') await pause(performance.now() - startedAt);
    });
    return { verdict: await promise, isNew: true };
  }

  #digestOf({ user, password }: LoginAttempt, { text }: PasswordHash): string {
    return createHmac('sha256', this.#key)
      .update(JSON.stringify([user, password, text]))
      .digest('base64');
  }
}

/** The digests that were used last. */
class Remembered {
  readonly #digests = new Set<string>();

  has(digest: string): boolean {
    if (!this.#digests.delete(digest)) return false;
    this.#digests.add(digest);
    return true;
  }

  add(digest: string): void {
    this.#digests.add(digest);
    const [oldest] = this.#digests;
    if (this.#digests.size > REMEMBERED && oldest !== undefined) this.#digests.delete(oldest);
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function withResolvers<T>() {
  let resolve: (value: T) => void = () => {};
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}
