import type { Connection, Statement, Work } from '../engine.ts';
import type { StatementFingerprint } from '../statement-fingerprint.ts';

interface Execution {
  readonly fingerprint: StatementFingerprint;
  readonly work: Work;
}

/** A statement that has succeeded. */
interface Succeeded extends Readonly<Work> {
  readonly fingerprint: StatementFingerprint;
  readonly durationMs: number;
  readonly rowsChanged: number;
  readonly rowsReturned: number;
}

/**
 * A list of `Succeeded`. A script's job runs hundreds of statements, and passing an object for each
 * between threads would take a good part of the time of running it.
 */
export interface Packed {
  readonly fingerprints: StatementFingerprint[];
  /** `figuresPerStatement` numbers for each fingerprint. */
  readonly figures: number[];
}

const figuresPerStatement = 7;

/** Returns the statement at `position`, which must be less than the number of fingerprints. */
export function succeededAt({ figures, fingerprints }: Packed, position: number): Succeeded {
  const at = position * figuresPerStatement;
  return {
    fingerprint: fingerprints[position] as StatementFingerprint,
    durationMs: figures[at] as number,
    rowsChanged: figures[at + 1] as number,
    fullScanSteps: figures[at + 2] as number,
    sorts: figures[at + 3] as number,
    autoIndexRows: figures[at + 4] as number,
    vmSteps: figures[at + 5] as number,
    rowsReturned: figures[at + 6] as number,
  };
}

/** The client's statements that a job ran, for the statistics. Replays are not included. */
export interface Executions {
  /** The statements that succeeded before the last one began. See `JobMode.runsFollowing`. */
  earlier?: Packed;
  /** Undefined if the last statement did not compile, or was only described. */
  readonly last: Execution | undefined;
  /** How long the last statement ran once it was compiled. */
  readonly runMs: number;
}

/** Collects the `Executions` of one job. */
export class ExecutionLog {
  readonly #now: () => number;
  #earlier: Packed | undefined;
  #last: Execution | undefined;
  #startedAt = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Called when a statement has been compiled. */
  begin(statement: Statement): void {
    const work = { fullScanSteps: 0, sorts: 0, autoIndexRows: 0, vmSteps: 0 };
    // A cached statement still counts the work of replays.
    statement.takeWork(work);
    this.#last = { fingerprint: statement.fingerprint, work };
    if (this.#earlier === undefined) this.#startedAt = this.#now();
  }

  /** Called when the statement has ended, before it is given back. */
  end(statement: Statement): void {
    if (this.#last !== undefined) statement.takeWork(this.#last.work);
  }

  /** Called after `end` if another statement follows. */
  advance(connection: Connection, rowsReturned = 0): void {
    const last = this.#last;
    if (last === undefined) return;
    const now = this.#now();
    const rowsChanged = last.fingerprint.changesRows ? Number(connection.changes()) : 0;
    const { autoIndexRows, fullScanSteps, sorts, vmSteps } = last.work;
    this.#earlier ??= { fingerprints: [], figures: [] };
    const { figures, fingerprints } = this.#earlier;
    fingerprints.push(last.fingerprint);
    figures.push(
      now - this.#startedAt,
      rowsChanged,
      fullScanSteps,
      sorts,
      autoIndexRows,
      vmSteps,
      rowsReturned,
    );
    this.#startedAt = now;
    this.#last = undefined;
  }

  take(): Executions {
    const last = this.#last;
    const executions: Executions = { last, runMs: last ? this.#now() - this.#startedAt : 0 };
    if (this.#earlier !== undefined) executions.earlier = this.#earlier;
    return executions;
  }
}
