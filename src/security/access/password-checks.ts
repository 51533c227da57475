import { createHmac, randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { LRUCache } from 'lru-cache';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { PasswordHash } from './password-hash.ts';

/**
 * The outcome of a password check. `later` and `crowded` both mean that the password was not
 * checked: `later` because this client already has a check in flight, and `crowded` because too
 * many checks are queued.
 */
export type PasswordVerdict = 'right' | 'wrong' | 'later' | 'crowded';

/** The result of a check. `isNew` is false if the verdict needed no new hash computation. */
export interface PasswordResult {
  readonly verdict: PasswordVerdict;
  readonly isNew: boolean;
}

export interface LoginAttempt {
  readonly user: string;
  readonly password: string;
  /** The address of the client, without its port. */
  readonly client: string;
}

/** The capacity of each of the two caches, one for correct and one for incorrect passwords. */
const maxRemembered = 1000;
/** The maximum number of queued checks. */
const maxWaiting = 8;

/** Compares a password with its hash. May reject if memory runs out. */
export type ComparePassword = (password: string, stored: PasswordHash) => Promise<boolean>;

/**
 * Schedules and rate-limits password checks. A check deliberately costs a quarter of a second of
 * CPU time, so only one runs at a time, and a failed check is followed by a pause of the same
 * length. Password guessing can therefore use at most half of one CPU. Verdicts are cached, so
 * users who have already logged in are unaffected.
 */
export class PasswordChecks {
  readonly #compare: ComparePassword;
  readonly #right = new LRUCache<string, true>({ max: maxRemembered });
  readonly #wrong = new LRUCache<string, true>({ max: maxRemembered });
  /** The queued and running password checks, keyed by an HMAC of the login attempt. */
  readonly #pending = new Map<string, Promise<PasswordVerdict>>();
  /** The (client address, user name) pairs that have a password check pending. */
  readonly #busy = new Set<string>();
  /** The caches hold HMACs of passwords, which are useless without this per-process key. */
  readonly #key = randomBytes(32);
  readonly #queue = new SerialQueue();

  constructor(compare: ComparePassword) {
    this.#compare = compare;
  }

  /** Checks a password against the user's hash. Never rejects. */
  async check(attempt: LoginAttempt, stored: PasswordHash): Promise<PasswordResult> {
    const digest = this.#digestOf(attempt, stored);
    if (this.#right.get(digest)) return { verdict: 'right', isNew: false };
    if (this.#wrong.get(digest)) return { verdict: 'wrong', isNew: false };
    const pending = this.#pending.get(digest);
    if (pending !== undefined) return { verdict: await pending, isNew: false };
    const source = `${attempt.client} ${attempt.user}`;
    if (this.#busy.has(source)) return { verdict: 'later', isNew: false };
    if (this.#busy.size >= maxWaiting) return { verdict: 'crowded', isNew: false };
    this.#busy.add(source);
    const { promise, resolve } = withResolvers<PasswordVerdict>();
    this.#pending.set(digest, promise);
    void this.#queue.run(async () => {
      const startedAt = performance.now();
      const verdict = await this.#compare(attempt.password, stored).then(
        (isRight) => (isRight ? 'right' : 'wrong'),
        () => 'crowded' as const,
      );
      if (verdict !== 'crowded')
        (verdict === 'right' ? this.#right : this.#wrong).set(digest, true);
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

function withResolvers<T>() {
  let resolve: (value: T) => void = () => {};
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}
