import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Holder } from '../format/holder.ts';
import type { ObjectStore } from '../store/object-store.ts';

/**
 * A rest lasts as long as the archive has been unchanged, within these limits. The maximum bounds
 * how late an idle writer notices an outage or a rival, and how long a recovered cluster waits for
 * the lease.
 */
const minRestMs = 30_000;
export const maxRestMs = 300_000;
/** The members' consent counts for this long. It must run out well before they would take over. */
const consentMs = 5000;

/**
 * Decides when the writer may *rest*, which is to leave the lease object as it is instead of
 * renewing it. That takes two things: the object says all that there is to say, and every other
 * member has just accepted a heartbeat or is down, so none of them is watching the object for signs
 * of life.
 */
export class WriterLeaseRest {
  readonly #clock: Clock;
  readonly #store: ObjectStore;
  #consent: { readonly members: readonly string[]; readonly askedAt: Instant } | undefined;
  #progress = '';
  #unchangedSince: Instant;

  constructor(clock: Clock, store: ObjectStore) {
    this.#store = store;
    this.#clock = clock;
    this.#unchangedSince = clock.now();
  }

  /** Records which members have accepted the heartbeat that was sent at `askedAt`, or were down. */
  noteConsent(members: readonly string[], askedAt: Instant): void {
    if (askedAt >= (this.#consent?.askedAt ?? askedAt)) this.#consent = { members, askedAt };
  }

  /** Forgets what applied to an earlier period of holding the lease. */
  reset(): void {
    this.#consent = { members: [], askedAt: this.#clock.now() };
    this.#progress = '';
  }

  /**
   * Returns how long the writer may rest after storing `next`, or undefined if it may not.
   * @param others the ids of the other members
   */
  allowedMs(next: Holder, isIdle: boolean, others: readonly string[]): number | undefined {
    const now = this.#clock.now();
    const progress = JSON.stringify([next.end, isIdle]);
    if (progress !== this.#progress) {
      this.#progress = progress;
      this.#unchangedSince = now;
      return undefined;
    }
    const consent = this.#consent;
    const agreed = consent && now - consent.askedAt <= consentMs ? consent.members : [];
    if (next.released || !others.every((id) => agreed.includes(id))) return undefined;
    // Without conditional writes, each renewal takes two requests.
    const maxMs = this.#store.lacksConditions ? 2 * maxRestMs : maxRestMs;
    return Math.ceil(Math.min(maxMs, Math.max(minRestMs, now - this.#unchangedSince)));
  }
}

/** Returns true if two versions of the lease differ in more than times that have advanced. */
export function hasNews(stored: Holder, next: Holder): boolean {
  const contentOf = ({ begun, end, health, idleUntilMs, leads }: Holder): string =>
    JSON.stringify([
      begun,
      end,
      { ...health, verifiedMs: undefined },
      idleUntilMs === undefined,
      leads,
    ]);
  return contentOf(stored) !== contentOf(next);
}
