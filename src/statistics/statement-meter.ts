import type { Clock } from '../base/clock.ts';
import type {
  Outcome,
  StatementObserver,
  StatementSums,
} from '../gateway/statements/statement-observer.ts';
import type { Connection, Statement } from '../sql/engine.ts';
import { type StatementFingerprint, uncounted } from '../sql/statement-fingerprint.ts';
import { type Executions, type Packed, succeededAt } from '../sql/thread/executions.ts';
import { rejected } from './normalize/fingerprint.ts';
import type { Call, StatementStatistics, StatementTable } from './statement-statistics.ts';

export interface StatementMeterDependencies {
  readonly clock: Clock;
  /** Undefined if the statistics are disabled. */
  readonly statistics: StatementStatistics | undefined;
  /** Returns the table of the database that the current statement runs on. */
  readonly table: () => StatementTable;
  readonly connection: Pick<Connection, 'changes'>;
}

/**
 * Measures the statement that a session is running for its client, and records it once, however
 * many attempts it takes. The meter is its own `Call`, so that recording allocates nothing.
 */
export class StatementMeter implements Call, StatementObserver {
  failed = false;
  durationMs = 0;
  endedAt = 0;
  lockWaitMs = 0;
  rowsReturned = 0;
  rowsChanged = 0;
  fullScanSteps = 0;
  sorts = 0;
  autoIndexRows = 0;
  vmSteps = 0;
  slowestSql: string | undefined;
  readonly sums: StatementSums = { statements: 0, rowsReturned: 0, rowsChanged: 0 };
  readonly internalSums: StatementSums = { statements: 0, rowsReturned: 0, rowsChanged: 0 };
  #slowestMs = 0;
  readonly #deps: StatementMeterDependencies;
  #fingerprint: StatementFingerprint | undefined;
  /** When the current statement began, if the request may have several. Otherwise NaN. */
  #startedAt = Number.NaN;

  constructor(deps: StatementMeterDependencies) {
    this.#deps = deps;
  }

  startRequest(): void {
    this.slowestSql = undefined;
    this.#slowestMs = 0;
    this.lockWaitMs = 0;
    resetSums(this.sums);
    resetSums(this.internalSums);
  }

  waitedForLock(waitedMs: number): void {
    this.lockWaitMs += waitedMs;
  }

  identify(statement: Statement): void {
    this.#fingerprint = statement.fingerprint;
  }

  /** Only the work of the last attempt counts. */
  attempted(statement: Statement): void {
    statement.takeWork(this);
  }

  ranOnThread({ earlier, last }: Executions): void {
    if (earlier !== undefined) this.#recordEarlier(earlier);
    if (last === undefined) return;
    Object.assign(this, last.work);
    // The thread may have run the server's rewrite of the client's statement.
    this.#fingerprint ??= last.fingerprint;
  }

  #recordEarlier(earlier: Packed): void {
    const now = this.#deps.clock.now();
    for (const position of earlier.fingerprints.keys()) {
      const one = succeededAt(earlier, position);
      this.rowsChanged = one.rowsChanged;
      this.rowsReturned = one.rowsReturned;
      this.fullScanSteps = one.fullScanSteps;
      this.sorts = one.sorts;
      this.autoIndexRows = one.autoIndexRows;
      this.vmSteps = one.vmSteps;
      this.#startedAt += one.durationMs;
      this.#record(one.fingerprint, one.durationMs, now, 'succeeded');
    }
  }

  startNext(): void {
    this.#startedAt = this.#deps.clock.now();
  }

  finishEarly(rowsReturned = 0): void {
    this.finish(this.#startedAt, this.#deps.clock.now(), rowsReturned, 'succeeded');
  }

  finish(startedAt: number, endedAt: number, rowsReturned: number, outcome: Outcome): void {
    const fingerprint = this.#fingerprint ?? (isFailure(outcome) ? rejected : undefined);
    if (fingerprint !== undefined) {
      const since = Number.isNaN(this.#startedAt) ? startedAt : this.#startedAt;
      this.rowsReturned = rowsReturned;
      if (fingerprint.changesRows && outcome === 'succeeded') {
        this.rowsChanged = Number(this.#deps.connection.changes());
      }
      this.#record(fingerprint, Math.max(0, endedAt - since), endedAt, outcome);
    }
    this.#startedAt = Number.NaN;
  }

  discard(): void {
    this.#startedAt = Number.NaN;
    this.#clear();
  }

  #record(
    fingerprint: StatementFingerprint,
    durationMs: number,
    endedAt: number,
    outcome: Outcome,
  ): void {
    const { statistics, table } = this.#deps;
    this.durationMs = durationMs;
    this.endedAt = endedAt;
    this.failed = isFailure(outcome);
    if (outcome !== 'refused') {
      const sums = fingerprint.isInternal === true ? this.internalSums : this.sums;
      sums.statements++;
      sums.rowsReturned += this.rowsReturned;
      sums.rowsChanged += this.rowsChanged;
    }
    if (statistics !== undefined && fingerprint.id !== uncounted.id) {
      statistics.record(table(), fingerprint, this);
      if (durationMs >= this.#slowestMs) {
        this.slowestSql = fingerprint.sql;
        this.#slowestMs = durationMs;
      }
    }
    this.#clear();
  }

  #clear(): void {
    this.#fingerprint = undefined;
    this.lockWaitMs = 0;
    this.rowsReturned = 0;
    this.rowsChanged = 0;
    this.fullScanSteps = 0;
    this.sorts = 0;
    this.autoIndexRows = 0;
    this.vmSteps = 0;
  }
}

function isFailure(outcome: Outcome): boolean {
  return outcome === 'failed' || outcome === 'refused';
}

function resetSums(sums: StatementSums): void {
  sums.statements = 0;
  sums.rowsReturned = 0;
  sums.rowsChanged = 0;
}
