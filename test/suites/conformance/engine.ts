import type { Test } from 'tap';
import type { EngineMaker } from './engine-bench.ts';
import { depthConformance } from './engine-depth.ts';
import { failureConformance, type LimitedEngineMaker } from './engine-failures.ts';
import { leadershipConformance } from './engine-leadership.ts';
import { replicationConformance } from './engine-replication.ts';
import { rowBatchConformance } from './engine-row-batches.ts';
import { rowConformance } from './engine-rows.ts';
import { settingsConformance } from './engine-settings.ts';
import { transactionConformance } from './engine-transactions.ts';
import { valueConformance } from './engine-values.ts';

export interface EngineUnderTest {
  readonly make: EngineMaker;
  readonly makeLimited: LimitedEngineMaker;
  /** Whether this build of SQLite has `sqlite3_column_decltype`. */
  readonly declaresTypes: boolean;
}

/** The tests that every implementation of `Engine` must pass. */
export function engineConformance(
  t: Test,
  { make, makeLimited, declaresTypes }: EngineUnderTest,
): void {
  transactionConformance(t, make);
  leadershipConformance(t, make);
  replicationConformance(t, make);
  valueConformance(t, make, declaresTypes);
  rowConformance(t, make);
  rowBatchConformance(t, make);
  settingsConformance(t, make);
  failureConformance(t, make, makeLimited);
  depthConformance(t, make);
}
