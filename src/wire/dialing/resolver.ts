import { isIP } from 'node:net';
import { abandonedAt, type DialError, failedAt } from './dial-error.ts';
import { type Lookup, lookupError } from './system-lookup.ts';

/** How long the outcome of a lookup is reused. This limits the rate of lookups during retries. */
export const freshForMs = 1000;
/** How long a lookup may take before the last good addresses are used in its place. */
export const patienceMs = 150;
/** How long the system waits for a DNS server before it takes a query for lost. */
const outageMs = 5000;
/** The maximum number of names that are remembered, and thus of lookups in progress. */
export const maxNames = 256;

const maxTimerMs = 2 ** 31 - 1;

/** The source of time for dialing. A pending timer keeps the process alive. */
export interface DialClock {
  now(): number;
  after(delayMs: number, run: () => void): { cancel(): void };
}

const realClock: DialClock = {
  now: () => performance.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** The lookup state of one host name. */
interface Name {
  /** The last good addresses, in the order in which to try them. */
  addresses: readonly string[];
  /** Why the latest lookup failed, if it did. */
  failure?: DialError | undefined;
  answeredAt: number;
  /** How long the latest lookup took. */
  tookMs: number;
  /** When the lookup in progress started, if there is one. */
  askedAt?: number | undefined;
  readonly listeners: Set<() => void>;
}

/**
 * Resolves host names, and remembers their last good addresses. Each name has at most one lookup in
 * progress, which outlives its callers, so that a late answer serves their next attempt.
 */
export class Resolver {
  readonly clock: DialClock;
  /** Called with the result of each successful lookup, for another thread to `learn`. */
  onAnswer: ((host: string, addresses: readonly string[]) => void) | undefined;
  readonly #lookup: Lookup;
  /** The most recently used name is last. */
  readonly #names = new Map<string, Name>();

  constructor(lookup: Lookup, clock = realClock) {
    this.#lookup = lookup;
    this.clock = clock;
  }

  /**
   * Returns a host's current addresses or, if the lookup fails or is slow, its last good ones.
   * @throws DialError if the name has never resolved, and the lookup fails or `signal` aborts
   */
  resolve(host: string, signal?: AbortSignal): Promise<readonly string[]> {
    return this.#resolve(host, true, signal);
  }

  /**
   * Returns a host's addresses from a new lookup. The previous answer counts as new for as long as it
   * took, so that attempts which are shorter than a lookup still get one.
   * @throws DialError if that lookup fails, or `signal` aborts
   */
  resolveNow(host: string, signal?: AbortSignal): Promise<readonly string[]> {
    return this.#resolve(host, false, signal);
  }

  /**
   * Returns true if a lookup that starts after this call still finds `ip`. If DNS is very slow, the
   * previous answer has to do, because callers would time out during the second lookup.
   */
  async confirm(host: string, ip: string, signal?: AbortSignal): Promise<boolean> {
    const name = this.#names.get(host);
    if (name === undefined || name.tookMs >= freshForMs) return true;
    if (name.askedAt !== undefined) await this.resolveNow(host, signal);
    this.refresh(host, 0);
    return (await this.resolveNow(host, signal)).includes(ip);
  }

  async #resolve(
    host: string,
    mayBeOld: boolean,
    signal?: AbortSignal,
  ): Promise<readonly string[]> {
    if (isIP(host) !== 0) return [host];
    this.refresh(
      host,
      mayBeOld ? freshForMs : Math.min(this.#names.get(host)?.tookMs ?? 0, freshForMs),
    );
    const name = this.#names.get(host);
    if (name === undefined) throw failedAt('lookup', lookupError(host, 'EAI_AGAIN'));
    const hasFallback = (): boolean => mayBeOld && name.addresses.length > 0;
    if (name.askedAt !== undefined && !signal?.aborted) {
      // A lookup does not keep the process alive, so even an unlimited wait needs a timer.
      const waitMs = hasFallback() ? name.askedAt + patienceMs - this.clock.now() : maxTimerMs;
      if (waitMs > 0) await this.#answer(host, waitMs, signal);
    }
    if (hasFallback() || (name.askedAt === undefined && !name.failure)) return name.addresses;
    throw name.failure ?? abandonedAt('lookup', `the lookup of ${host} has not been answered`);
  }

  /** Starts a lookup in the background, unless one is in progress or has just finished. */
  refresh(host: string, maxAgeMs = freshForMs): void {
    const name = isIP(host) === 0 ? this.#use(host) : undefined;
    if (name === undefined || name.askedAt !== undefined) return;
    if (this.clock.now() - name.answeredAt >= maxAgeMs) void this.#ask(host, name);
  }

  /** Returns a name's last good addresses, without a lookup. */
  known(host: string): readonly string[] {
    return this.#names.get(host)?.addresses ?? [];
  }

  /** Returns true if a name has been looked up, but has no addresses so far. */
  isUnresolved(host: string): boolean {
    return this.#names.get(host)?.addresses.length === 0;
  }

  /** Returns true if DNS gives no answer about a name at present, not even that it is unknown. */
  isInOutage(host: string): boolean {
    const { answeredAt = 0, askedAt, failure } = this.#names.get(host) ?? {};
    const now = this.clock.now();
    if (askedAt !== undefined && now - askedAt >= outageMs) return true;
    return failure !== undefined && failure.code !== 'ENOTFOUND' && now - answeredAt < outageMs;
  }

  /** Returns the error of a name's latest lookup, if it failed. */
  failureOf(host: string): DialError | undefined {
    return this.#names.get(host)?.failure;
  }

  /** Calls `run` on any news about a name in use. Returns a function that unsubscribes. */
  listen(host: string, run: () => void): () => void {
    const listeners = this.#names.get(host)?.listeners.add(run);
    return () => void listeners?.delete(run);
  }

  /** Moves an address that did not connect behind the name's other addresses. */
  demote(host: string, ip: string): void {
    const name = this.#names.get(host);
    if (!name?.addresses.includes(ip)) return;
    name.addresses = [...name.addresses.filter((other) => other !== ip), ip];
  }

  /** Records a name's addresses. New ones go first, and the others keep the order that has worked. */
  learn(host: string, addresses: readonly string[]): void {
    const name = this.#use(host);
    if (name === undefined) return;
    const kept = name.addresses.filter((ip) => addresses.includes(ip));
    const added = [...new Set(addresses)].filter((ip) => !kept.includes(ip));
    name.addresses = [...interleaveFamilies(added), ...kept];
    name.failure = undefined;
    notify(name);
  }

  async #ask(host: string, name: Name): Promise<void> {
    const askedAt = this.clock.now();
    name.askedAt = askedAt;
    try {
      this.learn(host, await this.#lookup(host));
      this.onAnswer?.(host, name.addresses);
    } catch (error) {
      // Keep the addresses as hints whatever the error: some systems report an outage as an unknown name.
      name.failure = failedAt('lookup', error as Error);
      notify(name);
    }
    name.askedAt = undefined;
    name.answeredAt = this.clock.now();
    name.tookMs = name.answeredAt - askedAt;
  }

  #answer(host: string, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        stopListening();
        signal?.removeEventListener('abort', end);
        resolve();
      };
      const timer = this.clock.after(waitMs, end);
      const stopListening = this.listen(host, end);
      signal?.addEventListener('abort', end);
    });
  }

  /** Returns a name's record, or undefined if lookups in progress leave no room for a new one. */
  #use(host: string): Name | undefined {
    const name = this.#names.get(host) ?? {
      addresses: [],
      answeredAt: Number.NEGATIVE_INFINITY,
      tookMs: 0,
      listeners: new Set(),
    };
    this.#names.delete(host);
    if (this.#names.size === maxNames) {
      const [oldest] = [...this.#names].find(([, { askedAt }]) => askedAt === undefined) ?? [];
      if (oldest === undefined) return undefined;
      this.#names.delete(oldest);
    }
    this.#names.set(host, name);
    return name;
  }
}

function notify({ listeners }: Name): void {
  for (const run of [...listeners]) run();
}

/** Alternates between IPv4 and IPv6, starting with the system's choice (RFC 8305, section 4). */
function interleaveFamilies(addresses: readonly string[]): string[] {
  const family = isIP(addresses[0] ?? '');
  const preferred = addresses.filter((ip) => isIP(ip) === family);
  const others = addresses.filter((ip) => isIP(ip) !== family);
  return addresses.flatMap((_, at) => [preferred[at], others[at]].filter((ip) => ip !== undefined));
}
