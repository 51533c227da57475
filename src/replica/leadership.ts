import type { Term } from '../base/ids.ts';
import type { Transition } from '../raft/events.ts';
import type { PageStore } from '../vfs/page-store.ts';

/** Notified when this server may start executing SQL, or must stop. */
export interface LeadershipListener {
  /**
   * Called when this server is the leader and has applied all entries from earlier leaders, so that
   * it may execute SQL.
   */
  leadershipReady?(): void;
  /**
   * Called after the uncommitted transactions have been dropped and their waiters have been failed.
   */
  leadershipLost?(): void;
  /**
   * Called when this server can no longer serve follower reads, because its databases are being
   * replaced or it has stopped applying entries.
   */
  followingEnded?(): void;
  /** Called for every change in this server's Raft state, after any of the other callbacks. */
  transition?(): void;
}

export interface LeadershipDependencies {
  readonly store: Pick<PageStore, 'leading' | 'refusesWrites' | 'repeatedLog'>;
  /**
   * Drops the uncommitted transactions of this server's clients. The implementation must call
   * `notify`, which notifies the listeners that leadership was lost, before it removes any database.
   */
  readonly dropUncommitted: (notify: () => void) => void;
}

/**
 * Tracks whether this server may serve its databases as the leader, as a follower, or not at all.
 */
export class Leadership {
  readonly #deps: LeadershipDependencies;
  readonly #listeners = new Set<LeadershipListener>();
  #transition: Transition | undefined;
  #stopped: string | undefined;
  #restoring = false;

  constructor(deps: LeadershipDependencies) {
    this.#deps = deps;
  }

  /** Adds a listener, and returns a function that removes it. */
  listen(listener: LeadershipListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The latest Raft transition. Undefined while Raft is still loading its log. */
  get latest(): Transition | undefined {
    return this.#transition;
  }

  get stopped(): string | undefined {
    return this.#stopped;
  }

  get restoring(): boolean {
    return this.#restoring;
  }

  get follows(): boolean {
    if (this.#restoring || this.#stopped !== undefined) return false;
    const transition = this.#transition;
    return transition !== undefined && transition.state !== 'leader' && !transition.isWitness;
  }

  get electedTerm(): Term | undefined {
    const transition = this.#transition;
    const leads =
      transition?.state === 'leader' && !transition.isWitness && this.#stopped === undefined;
    return leads ? transition.term : undefined;
  }

  get leadingTerm(): Term | undefined {
    // While a snapshot is being restored, new entries are buffered instead of applied. Raft
    // considers them applied and may already report `ready`, but the databases are not up to date,
    // so this server must not act as the leader yet.
    if (this.#restoring) return undefined;
    return this.#transition?.ready === true ? this.electedTerm : undefined;
  }

  change(transition: Transition): void {
    const { store } = this.#deps;
    const electedBefore = this.electedTerm;
    const leadingBefore = this.leadingTerm;
    this.#transition = transition;
    store.leading = this.leadingTerm !== undefined;
    store.refusesWrites = transition.refusesWrites === true;
    const hasLeader = transition.leader !== undefined && transition.state !== 'leader';
    if (transition.ready || hasLeader) store.repeatedLog.end();
    if (electedBefore !== undefined && electedBefore !== this.electedTerm) this.#lose();
    const leading = this.leadingTerm;
    if (leading !== undefined && leading !== leadingBefore) this.#notify('leadershipReady');
    this.#notify('transition');
  }

  restoreBegins(): void {
    this.#restoring = true;
    this.#notify('followingEnded');
  }

  /**
   * Call this when a snapshot has been restored. If this server became the leader in the meantime,
   * the listeners are notified now.
   * @param applyHeld applies the entries that were buffered during the restore
   */
  restoreEnds(applyHeld: () => void): void {
    this.#restoring = false;
    applyHeld();
    if (this.leadingTerm === undefined) return;
    this.#deps.store.leading = true;
    this.#notify('leadershipReady');
  }

  stop(reason: string): void {
    const led = this.electedTerm !== undefined;
    this.#stopped = reason;
    this.#deps.store.leading = false;
    if (led) this.#lose();
    else this.#notify('followingEnded');
  }

  #lose(): void {
    this.#deps.dropUncommitted(() => this.#notify('leadershipLost'));
  }

  #notify(event: keyof LeadershipListener): void {
    for (const listener of this.#listeners) listener[event]?.();
  }
}
