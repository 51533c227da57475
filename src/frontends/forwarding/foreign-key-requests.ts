import { leadingTokens } from '../../base/sql-kinds.ts';
import { holderKey } from '../../gateway/access/access.ts';
import type { SessionTarget } from './idle-sessions.ts';

/** How long a request lasts if its client never turns foreign keys on again. */
export const requestLifetimeMs = 10 * 60_000;
const maxRequests = 10_000;

/**
 * Remembers who ran `PRAGMA foreign_keys=OFF` and closed the connection without using it. Drivers
 * that open a connection for each call do this, and the program means the pragma for its next calls.
 *
 * The setting itself must not carry over, because other programs may share the login. Only DROP
 * TABLE is affected, which those programs do not run in the middle of a migration.
 */
export class ForeignKeyRequests {
  /** When each request expires, earliest first. */
  readonly #expiries = new Map<string, number>();
  readonly #now: () => number;

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  record(target: SessionTarget, isOn: boolean): void {
    const key = keyOf(target);
    this.#expiries.delete(key);
    if (!isOn) this.#expiries.set(key, this.#now() + requestLifetimeMs);
    this.#prune();
  }

  /** Returns true if the statement must leave the rows of child tables alone. */
  covers(target: SessionTarget, sql: string): boolean {
    if (this.#expiries.size === 0) return false;
    this.#prune();
    return this.#expiries.has(keyOf(target)) && leadingTokens(sql, 2).join(' ') === 'DROP TABLE';
  }

  #prune(): void {
    for (const [key, expiry] of this.#expiries) {
      if (expiry > this.#now() && this.#expiries.size <= maxRequests) return;
      this.#expiries.delete(key);
    }
  }
}

function keyOf({ database, identity }: SessionTarget): string {
  return `${holderKey(identity)}\0${database}`;
}
