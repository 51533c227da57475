import type { Connection, Statement, Work } from '../engine.ts';
import type { Fingerprint } from '../fingerprint.ts';

interface Execution {
  readonly fingerprint: Fingerprint;
  readonly work: Work;
}

/** The client's statements that a job ran, for the statistics. Replays are not included. */
export interface Executions {
  /** The statements that succeeded before the last one began. See `Job.runsFollowing`. */
  readonly earlier: readonly (Execution & {
    readonly durationMs: number;
    readonly rowsChanged: number;
  })[];
  /** Undefined if the last statement did not compile, or was only described. */
  readonly last: Execution | undefined;
}

/** Collects the `Executions` of an SQL thread's current job. */
export class ExecutionLog {
  readonly #now: () => number;
  #earlier: Executions['earlier'][number][] = [];
  #last: Execution | undefined;
  #startedAt = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Called when a statement has been compiled. */
  begin(statement: Statement): void {
    const work = { fullScanSteps: 0, sorts: 0, autoIndexRows: 0, vmSteps: 0 };
    this.#last = { fingerprint: statement.fingerprint, work };
    if (this.#earlier.length === 0) this.#startedAt = this.#now();
  }

  /** Called when the statement has ended, before it is finalized. */
  end(statement: Statement): void {
    if (this.#last !== undefined) statement.takeWork(this.#last.work);
  }

  /** Called after `end` if another statement follows. */
  advance(connection: Connection): void {
    const last = this.#last;
    if (last === undefined) return;
    const now = this.#now();
    const rowsChanged = last.fingerprint.changesRows ? Number(connection.changes()) : 0;
    this.#earlier.push({ ...last, durationMs: now - this.#startedAt, rowsChanged });
    this.#startedAt = now;
    this.#last = undefined;
  }

  /** Returns the job's executions, and starts over. */
  take(): Executions {
    const executions = { earlier: this.#earlier, last: this.#last };
    this.#earlier = [];
    this.#last = undefined;
    return executions;
  }
}
