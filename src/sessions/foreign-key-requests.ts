import { leadingTokens } from '../base/sql-kinds.ts';
import { holderKey } from '../gateway/ports/access.ts';
import type { SessionTarget } from './idle-sessions.ts';

/** How long a request lasts if its client never turns foreign keys on again. */
export const REQUEST_LIFETIME_MS = 10 * 60_000;
const MAX_REQUESTS = 10_000;

/** One more than the length of `DELETE FROM main.t`. */
const MAX_TOKENS = 6;

/**
 * Remembers who ran `PRAGMA foreign_keys=OFF` and closed the connection without using it. Drivers
 * that open a connection for each call do this, and the program means the pragma for its next calls.
 *
 * The setting itself must not carry over, because other programs may share the login. Only the
 * statements with which a migration discards rows in order to put them back are affected.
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
    if (!isOn) this.#expiries.set(key, this.#now() + REQUEST_LIFETIME_MS);
    this.#prune();
  }

  /**
   * Returns true if the statement must leave the rows of child tables alone.
   * @param includesReloads whether that goes for REPLACE and DELETE without WHERE, besides DROP TABLE
   */
  covers(target: SessionTarget, sql: string, includesReloads: boolean): boolean {
    if (this.#expiries.size === 0) return false;
    this.#prune();
    if (!this.#expiries.has(keyOf(target))) return false;
    const tokens = leadingTokens(sql, MAX_TOKENS);
    if (tokens[0] === 'DROP') return tokens[1] === 'TABLE';
    if (!includesReloads) return false;
    if (tokens[0] === 'DELETE') return tokens.length === (tokens[3] === '.' ? 5 : 3);
    return tokens[0] === 'REPLACE' || tokens.slice(0, 3).join(' ') === 'INSERT OR REPLACE';
  }

  #prune(): void {
    for (const [key, expiry] of this.#expiries) {
      if (expiry > this.#now() && this.#expiries.size <= MAX_REQUESTS) return;
      this.#expiries.delete(key);
    }
  }
}

function keyOf({ database, identity }: SessionTarget): string {
  return `${holderKey(identity)}\0${database}`;
}
