import { FairLimit } from '../../base/fair-limit.ts';
import type { ConnectionLimits } from '../../gateway/sessions/connection-limits.ts';
import type { Shared } from '../../gateway/sessions/shared.ts';
import type { ClientStatus, SubscriptionCounts } from '../../observe/operations.ts';

/** `changes` for a database's change feed, `live` for a live query, or `follow` for its pages. */
export type SubscriptionKind = keyof SubscriptionCounts;

/** A streaming response that stays open until the client or the server closes it. */
export interface Subscription extends Pick<ClientStatus, 'client' | 'isOutdated' | 'sql' | 'user'> {
  readonly kind: SubscriptionKind;
  readonly database: string;
  /** Whether the subscription is waiting for the client to read data that was already sent. */
  readonly waitsForClient: boolean;
  /** Sends the reason to the client and ends the response. */
  stop(reason: 'killed' | 'stopping'): void;
}

export interface SubscriptionsDependencies {
  /** The value of --max-subscriptions. */
  readonly limit: number;
  readonly connections: Pick<ConnectionLimits, 'isReserved'>;
  /**
   * Allocates an id from the same sequence as connection ids, because `dqlited kill` accepts the id
   * of either a connection or a subscription.
   */
  readonly nextId: () => number;
  /**
   * Notified of whether this server has subscribers. If it does, a follower applies each commit
   * immediately.
   */
  readonly following: { want(isWanted: boolean): void };
  /** Subscriptions use the same limits and audit trail as sessions. */
  readonly shared: Pick<
    Shared,
    'clientMemory' | 'clock' | 'limits' | 'machine' | 'onAudit' | 'provesCurrent'
  >;
}

/** Tracks this server's subscriptions, enforces their limit, and lists them for operators. */
export class Subscriptions {
  readonly limit: number;
  readonly shared: SubscriptionsDependencies['shared'];
  readonly counts = {
    changes: { open: 0, lines: 0 },
    follow: { open: 0, lines: 0 },
    live: { open: 0, lines: 0, runs: 0, running: 0, waiting: 0, memoryBytes: 0 },
  };
  readonly #nextId: () => number;
  readonly #following: SubscriptionsDependencies['following'];
  readonly #open = new Map<Subscription, { readonly id: number; readonly since: number }>();
  readonly #connections: SubscriptionsDependencies['connections'];
  readonly #held: FairLimit;
  #isStopping = false;

  constructor(deps: SubscriptionsDependencies) {
    this.limit = deps.limit;
    this.#connections = deps.connections;
    this.#held = new FairLimit(() => deps.limit);
    this.shared = deps.shared;
    this.#nextId = deps.nextId;
    this.#following = deps.following;
  }

  /**
   * Registers a subscription until `remove` is called. Returns the reason if it is rejected, and
   * undefined otherwise.
   */
  add(subscription: Subscription): 'stopping' | 'full' | 'reserved' | undefined {
    if (this.#isStopping) return 'stopping';
    if (this.#held.isFull) return 'full';
    if (this.#connections.isReserved(this.#held, subscription.database)) return 'reserved';
    this.#held.add(subscription.database);
    this.#open.set(subscription, { id: this.#nextId(), since: this.shared.clock.now() });
    this.counts[subscription.kind].open++;
    this.#following.want(true);
    return undefined;
  }

  remove(subscription: Subscription): void {
    if (this.#open.delete(subscription)) {
      this.#held.remove(subscription.database);
      this.counts[subscription.kind].open--;
    }
    this.#following.want(this.#open.size > 0);
  }

  /** Returns the entries that `dqlited sessions` shows. */
  list(): ClientStatus[] {
    const { clock, limits } = this.shared;
    return Array.from(this.#open, ([subscription, { id, since }]) => ({
      id,
      client: subscription.client,
      user: subscription.user,
      database: subscription.database,
      ...(subscription.isOutdated && { isOutdated: true }),
      doing: 'subscription',
      subscription: subscription.kind,
      forMs: Math.round(clock.now() - since),
      waitsFor: subscription.waitsForClient ? 'its client' : 'changes',
      isRunning: false,
      holdsWriteLock: false,
      sql: subscription.sql?.slice(0, limits.maxLoggedSqlBytes),
    }));
  }

  /** Ends a subscription at an operator's request. Returns false if no subscription has this id. */
  kill(wanted: number): boolean {
    const found = [...this.#open].find(([, { id }]) => id === wanted)?.[0];
    found?.stop('killed');
    return found !== undefined;
  }

  /**
   * Ends all subscriptions, so that their clients move to other servers. Otherwise a shutdown would
   * wait for responses that never finish.
   */
  stop(): void {
    this.#isStopping = true;
    for (const subscription of this.#open.keys()) subscription.stop('stopping');
  }
}
