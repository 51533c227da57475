import { Histogram, requestBucketsMs } from '../../base/histogram.ts';

/** A breakdown of the time taken by an SQL request, in milliseconds. */
export interface PhaseTimes {
  /** Time spent waiting for the write lock, for a leader, or for confirmation of leadership. */
  readonly waiting: number;
  /** Time spent executing in SQLite, on any thread. */
  readonly running: number;
  /**
   * Time spent waiting for other servers to persist the request's transaction, or a transaction
   * that its response depends on.
   */
  readonly replicating: number;
  /** Time spent waiting for the client to read the rows. */
  readonly sending: number;
}

/** Statistics on the SQL requests of all sessions since the server started. */
export class RequestTimes {
  /** The latencies of read-only requests. */
  readonly reads = new Histogram(requestBucketsMs);
  /** The latencies of requests with a statement that may write. */
  readonly writes = new Histogram(requestBucketsMs);
  /** The number of attempts to run a write on a database's shared connection. */
  sharedWrites = 0;
  /** The number of failed requests per error code. */
  readonly failures = new Map<string, number>();
  /**
   * The total time spent in each phase, in milliseconds: waiting, running, replicating and sending,
   * in that order (see `PhaseTimes`).
   */
  readonly #phasesMs = new Float64Array(4);

  addPhases({ waiting, running, replicating, sending }: PhaseTimes): void {
    const sums = this.#phasesMs;
    (sums[0] as number) += waiting;
    (sums[1] as number) += running;
    (sums[2] as number) += replicating;
    (sums[3] as number) += sending;
  }

  /** A shortcut for `addPhases`, for a request that never waited. */
  addRunning(ms: number): void {
    (this.#phasesMs[1] as number) += ms;
  }

  get phases(): PhaseTimes {
    const [waiting = 0, running = 0, replicating = 0, sending = 0] = this.#phasesMs;
    return { waiting, running, replicating, sending };
  }

  failed(code: string): void {
    this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
  }
}

/** Statistics on the SQL requests to one database. */
export interface DatabaseUse {
  reads: number;
  writes: number;
  /** The total duration of the requests counted in `reads` and `writes`. */
  spentMs: number;
}
