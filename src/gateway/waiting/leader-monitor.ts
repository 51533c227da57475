import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant, ServerId } from '../../base/ids.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';
import type { Consensus } from '../ports/consensus.ts';

export interface LeaderMonitorDependencies {
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly clock: Clock;
  readonly self: ServerId;
  /** The longest time for which client requests are held while waiting for a new leader. */
  readonly limitMs: number;
}

/**
 * Holds client requests during a leadership change. A client that is told "no leader" retries with
 * exponential backoff (100 ms, 200 ms, and so on up to 1 s in go-dqlite). Delaying the response
 * until the new leader is known lets the client continue as soon as the election is over.
 *
 * A server holds requests if it is a voter without a leader, if it is transferring leadership, or
 * if its leader is a witness (a voter that serves no clients and hands over leadership as soon as
 * it can). Non-voters do not wait for an election, because they may never hear its result.
 */
export class LeaderMonitor {
  readonly #deps: LeaderMonitorDependencies;
  #waiting = new Set<PendingWait>();
  /** When the leader was lost. Undefined while there is a leader, and on non-voters. */
  #unknownSince: Instant | undefined;
  #timer: Timer | undefined;

  constructor(deps: LeaderMonitorDependencies) {
    this.#deps = deps;
    this.changed();
  }

  /** True if a leadership change is in progress and has not yet exceeded the time limit. */
  get pending(): boolean {
    const since = this.#unknownSince;
    return since !== undefined && this.#deps.clock.now() < since + this.#deps.limitMs;
  }

  /**
   * True if this server is the leader and is not transferring leadership. Otherwise its clients
   * should get `notLeader`, the only error that makes them try another server.
   */
  get remainsLeader(): boolean {
    const { state, transferring } = this.#deps.consensus.latest;
    return state === 'leader' && !transferring;
  }

  /**
   * Resumes the waiter when the new leader is known or the time limit expires. Must only be called
   * while `pending` is true.
   */
  wait(waiter: Waiter): Wait {
    const wait = new PendingWait(waiter, 'a leader');
    this.#waiting.add(wait);
    if (this.#timer === undefined) this.#startTimer();
    return wait;
  }

  /** Must be called after every change in this server's Raft state. */
  changed(): void {
    const { clock, consensus, self } = this.#deps;
    const { configuration, leader, transferring } = consensus.latest;
    const votes = configuration.servers.some(({ id, role }) => id === self && role === 'voter');
    // A leader that has demoted itself is no longer a voter, so the `votes` test below does not
    // cover it. The `transferring` test does, because that flag is set while such a leader is about
    // to step down.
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
