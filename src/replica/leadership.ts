import type { Term } from '../base/ids.ts';
import type { Transition } from '../raft/events.ts';
import type { PageStore } from '../vfs/page-store.ts';

/** Hears when this server may begin or must stop to execute SQL. */
export interface LeadershipListener {
  /** This server leads and has applied all entries of earlier leaders: it may execute SQL. */
  leadershipReady?(): void;
  /** The speculative transactions are dropped, and their waiters have failed. */
  leadershipLost?(): void;
  /** This server cannot answer reads as a follower any more: its databases are replaced, or it applies no more entries. */
  followingEnded?(): void;
  /** Raft has reported a transition. Called after the others. */
  transition?(): void;
}

/** The dependencies of `Leadership`. */
export interface LeadershipDependencies {
  readonly store: Pick<PageStore, 'leading' | 'refusesWrites' | 'repeatedLog'>;
  /** Drops the transactions of this server's clients that are not committed, and calls `tell` before databases are removed. */
  readonly dropUncommitted: (tell: () => void) => void;
}

/** Whether this server leads, follows, or may do neither, as its databases see it. */
export class Leadership {
  readonly #deps: LeadershipDependencies;
  readonly #listeners = new Set<LeadershipListener>();
  #transition: Transition | undefined;
  #stopped: string | undefined;
  #restoring = false;

  constructor(deps: LeadershipDependencies) {
    this.#deps = deps;
  }

  /** Returns the function that removes the listener. */
  listen(listener: LeadershipListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The last transition of Raft. Undefined: Raft is still loading its log. */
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
    // `ready` is not enough: for Raft the entries that wait for a restore are applied already.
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
    if (leading !== undefined && leading !== leadingBefore) this.#tell('leadershipReady');
    this.#tell('transition');
  }

  restoreBegins(): void {
    this.#restoring = true;
    this.#tell('followingEnded');
  }

  /** @param applyHeld applies the entries that came during the restore. This server may have become leader meanwhile. */
  restoreEnds(applyHeld: () => void): void {
    this.#restoring = false;
    applyHeld();
    if (this.leadingTerm === undefined) return;
    this.#deps.store.leading = true;
    this.#tell('leadershipReady');
  }

  stop(reason: string): void {
    const led = this.electedTerm !== undefined;
    this.#stopped = reason;
    this.#deps.store.leading = false;
    if (led) this.#lose();
    else this.#tell('followingEnded');
  }

  #lose(): void {
    this.#deps.dropUncommitted(() => this.#tell('leadershipLost'));
  }

  #tell(event: keyof LeadershipListener): void {
    for (const listener of this.#listeners) listener[event]?.();
  }
}
