import {
  bucketLimitMs,
  type MemberStatement,
  noTotals,
  type StatementQuery,
  type StatementReport,
  type StatementRow,
  type StatementTotals,
  statementSorts,
} from '../protocol/statement-statistics.ts';

const totalNames = Object.keys(noTotals) as (keyof StatementTotals)[];

interface Sum {
  readonly first: MemberStatement;
  readonly totals: StatementTotals;
  readonly durations: Map<number, number>;
  maxMs: number;
  lastAt: number;
}

/** Combines the statement statistics of several members. */
export class StatementSums {
  readonly #sums = new Map<string, Sum>();

  add(statement: MemberStatement): void {
    const key = `${statement.id} ${statement.database}`;
    const sum = this.#sums.get(key) ?? {
      first: statement,
      totals: { ...noTotals },
      durations: new Map<number, number>(),
      maxMs: 0,
      lastAt: 0,
    };
    this.#sums.set(key, sum);
    for (const name of totalNames) sum.totals[name] += statement[name];
    sum.maxMs = Math.max(sum.maxMs, statement.maxMs);
    sum.lastAt = Math.max(sum.lastAt, statement.lastAt);
    for (const [bucket, calls] of statement.durations) {
      sum.durations.set(bucket, (sum.durations.get(bucket) ?? 0) + calls);
    }
  }

  report({ limit, sort }: StatementQuery): Omit<StatementReport, 'unanswered'> {
    const field = statementSorts[sort];
    const rows = Array.from(this.#sums.values(), rowOf);
    rows.sort((a, b) => b[field] - a[field] || b.totalMs - a.totalMs);
    const totalMs = rounded(rows.reduce((sum, row) => sum + row.totalMs, 0));
    return { statements: rows.slice(0, limit), count: rows.length, totalMs };
  }
}

function rowOf({ durations, first, lastAt, maxMs, totals }: Sum): StatementRow {
  const { canExplain, database, id, sql } = first;
  const { calls, lockWaitMs, totalMs } = totals;
  return {
    id,
    database,
    sql,
    canExplain,
    ...totals,
    totalMs: rounded(totalMs),
    lockWaitMs: rounded(lockWaitMs),
    meanMs: rounded(totalMs / calls),
    p99Ms: rounded(Math.min(maxMs, p99LimitMs(durations, calls))),
    maxMs: rounded(maxMs),
    lastAt,
  };
}

/** Returns the upper bound of the bucket that holds the 99th percentile. */
function p99LimitMs(durations: ReadonlyMap<number, number>, calls: number): number {
  let slower = Math.floor(calls / 100);
  for (const [bucket, count] of [...durations].sort(([a], [b]) => b - a)) {
    slower -= count;
    if (slower < 0) return bucketLimitMs(bucket);
  }
  return 0;
}

function rounded(ms: number): number {
  return Math.round(ms * 1000) / 1000;
}
