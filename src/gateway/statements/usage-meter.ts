import type { Lifetime } from '../../base/lifetime.ts';
import type { UsageTotals } from '../../protocol/database-usage.ts';
import type { StatementSums } from './statement-observer.ts';

/** The database that a request has used. */
export interface UsedDatabase {
  readonly name: string;
  readonly lifetime: Lifetime;
}

/** Counts what each database uses on this server, and adds it to the cluster's totals. */
export interface UsageMeter {
  /** Counts a request. This is on the path of every statement. */
  add(database: UsedDatabase, sums: Readonly<StatementSums>, executionMs: number): void;
  /**
   * Has the other members send their counts now, for one database or for all. Does not wait long for
   * a member, and never rejects.
   */
  collect(database?: string): Promise<void>;
  /** Returns the committed totals, or null if the cluster cannot store any yet. */
  totalsOf(database: string): UsageTotals | null;
  /** On the leader, like `totalsOf`, but with the uncommitted counts and its own unsent ones. */
  latestTotalsOf(database: string): UsageTotals | null;
}
