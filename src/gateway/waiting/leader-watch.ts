import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant, ServerId } from '../../base/ids.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';
import type { Consensus } from '../ports/consensus.ts';

/** The dependencies of `LeaderWatch`. */
export interface LeaderWatchDependencies {
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly clock: Clock;
  readonly self: ServerId;
  /** Clients wait at most this long after the leader was lost. */
  readonly limitMs: number;
}

/**
 * Lets clients wait while the cluster changes its leader. A client that gets the answer "no leader" waits before it asks
 * again, and longer each time (go-dqlite: 100 ms, 200 ms, up to 1 s). A client that gets its answer when the new leader
 * is known goes on at once. A voter without a leader makes clients wait, and so do a leader that hands over and every
 * server whose leader is a witness. Other servers do not hear of every election.
 */
export class LeaderWatch {
  readonly #deps: LeaderWatchDependencies;
  #waiting = new Set<PendingWait>();
  /** When the leader was lost. Undefined while there is a leader, and on servers that do not vote. */
  #unknownSince: Instant | undefined;
  #timer: Timer | undefined;

  constructor(deps: LeaderWatchDependencies) {
    this.#deps = deps;
    this.changed();
  }

  /** The cluster is about to have a new leader, and this has not taken too long yet. */
  get pending(): boolean {
    const since = this.#unknownSince;
    return since !== undefined && this.#deps.clock.now() < since + this.#deps.limitMs;
  }

  /** This server leads, and does not hand over. Otherwise its clients should hear `notLeader`: only then they look for another server. */
  get leadsOn(): boolean {
    const { state, transferring } = this.#deps.consensus.latest;
    return state === 'leader' && !transferring;
  }

  /** Resumes the waiter when the new leader is known, or when the time limit is over. Call it only while `pending`. */
  wait(waiter: Waiter): Wait {
    const wait = new PendingWait(waiter, 'a leader');
    this.#waiting.add(wait);
    if (this.#timer === undefined) this.#startTimer();
    return wait;
  }

  /** Call it after every transition of this server. */
  changed(): void {
    const { clock, consensus, self } = this.#deps;
    const { configuration, leader, transferring } = consensus.latest;
    const votes = configuration.servers.some(({ id, role }) => id === self && role === 'voter');
    // A leader that demotes itself has no vote any more, and steps down soon: `transferring` covers it.
    if (transferring || leader?.isWitness || (votes && leader === undefined)) {
      this.#unknownSince ??= clock.now();
      return;
    }
    this.#unknownSince = undefined;
    this.#resumeAll();
  }

  #startTimer(): void {
    const { clock, limitMs } = this.#deps;
    const until = (this.#unknownSince ?? clock.now()) + limitMs;
    this.#timer = clock.after(Math.max(0, until - clock.now()), () => this.#resumeAll());
  }

  #resumeAll(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const wait of waiting) wait.resume();
  }
}
