import type { Shared } from '../gateway/sessions/shared.ts';
import type { ClientStatus, SubscriptionCounts } from '../operations/observe/operations.ts';

/** `changes`: the feed of a database. `live`: a live query. */
export type SubscriptionKind = keyof SubscriptionCounts;

/** An answer that goes on until somebody ends it. */
export interface Subscription extends Pick<ClientStatus, 'client' | 'database' | 'sql' | 'user'> {
  readonly kind: SubscriptionKind;
  /** The client has not read what was sent to it. */
  readonly waitsForClient: boolean;
  /** Tells the client the reason, and ends the answer. */
  stop(reason: 'killed' | 'stopping'): void;
}

/** The dependencies of `Subscriptions`. */
export interface SubscriptionsDependencies {
  /** The value of --max-subscriptions. */
  readonly limit: number;
  /** A number that no connection has: `dqlited kill` takes both. */
  readonly nextId: () => number;
  /** Is told whether this server has subscribers: as a follower it then applies each commit at once. */
  readonly following: { want(isWanted: boolean): void };
  /** Subscriptions have the limits and the audit trail of sessions. */
  readonly shared: Pick<Shared, 'clientMemory' | 'clock' | 'limits' | 'onAudit'>;
}

/** All subscriptions of this server: their limit, and what operators see of them. */
export class Subscriptions {
  readonly limit: number;
  readonly shared: SubscriptionsDependencies['shared'];
  readonly counts = {
    changes: { open: 0, lines: 0 },
    live: { open: 0, lines: 0, runs: 0, running: 0, waiting: 0, memoryBytes: 0 },
  };
  readonly #nextId: () => number;
  readonly #following: SubscriptionsDependencies['following'];
  readonly #open = new Map<Subscription, { readonly id: number; readonly since: number }>();
  #isStopping = false;

  constructor(deps: SubscriptionsDependencies) {
    this.limit = deps.limit;
    this.shared = deps.shared;
    this.#nextId = deps.nextId;
    this.#following = deps.following;
  }

  /** Returns why the subscription is refused. Undefined: it is open until `remove`. */
  add(subscription: Subscription): 'stopping' | 'full' | undefined {
    if (this.#isStopping) return 'stopping';
    if (this.#open.size >= this.limit) return 'full';
    this.#open.set(subscription, { id: this.#nextId(), since: this.shared.clock.now() });
    this.counts[subscription.kind].open++;
    this.#following.want(true);
    return undefined;
  }

  remove(subscription: Subscription): void {
    if (this.#open.delete(subscription)) this.counts[subscription.kind].open--;
    this.#following.want(this.#open.size > 0);
  }

  /** The lines for `dqlited sessions`. */
  list(): ClientStatus[] {
    const { clock, limits } = this.shared;
    return Array.from(this.#open, ([subscription, { id, since }]) => ({
      id,
      client: subscription.client,
      user: subscription.user,
      database: subscription.database,
      doing: 'subscription',
      forMs: Math.round(clock.now() - since),
      waitsFor: subscription.waitsForClient ? 'its client' : 'changes',
      holdsWriteLock: false,
      sql: subscription.sql?.slice(0, limits.maxLoggedSqlBytes),
    }));
  }

  /** For an operator: ends a subscription. False: none has this number. */
  kill(wanted: number): boolean {
    const found = [...this.#open].find(([, { id }]) => id === wanted)?.[0];
    found?.stop('killed');
    return found !== undefined;
  }

  /** Sends all clients to other servers. Otherwise a server that stops would wait for answers that never end. */
  stop(): void {
    this.#isStopping = true;
    for (const subscription of this.#open.keys()) subscription.stop('stopping');
  }
}
