import type { TraceLine } from '../base/trace.ts';
import type { DeltaCodec } from '../protocol/page-delta.ts';
import type { CheckpointingDependencies } from './checkpointing.ts';
import type { CommitDelayLimits } from './group-commit.ts';
import type { SpeculationLimits } from './replica.ts';

export interface StateMachineDependencies extends CheckpointingDependencies {
  readonly limits: StateMachineLimits;
  /**
   * Called when a committed entry or a snapshot cannot be applied. The state machine stops applying
   * entries and the server stops executing SQL, so the operator must be notified.
   */
  readonly onStopped: (reason: string) => void;
  /** If undefined, deltas are neither written nor applied. */
  readonly deltaCodec?: DeltaCodec | undefined;
  /**
   * Called when most of the data has been deleted, so that a snapshot would free a lot of disk
   * space.
   */
  readonly onDeleted?: () => void;
  /**
   * Returns the wall clock time in milliseconds since the Unix epoch. It is logged with each
   * transaction for point-in-time restores. If undefined, entries have no timestamps.
   */
  readonly wallClockMs?: () => number;
  /**
   * Returns the free space on the disk that holds the log, or undefined if it is unknown, in which
   * case it is assumed to be sufficient.
   */
  readonly freeDiskBytes?: () => number | undefined;
  /** Writes a trace line for each transaction. Undefined if tracing is off. */
  readonly trace?: TraceLine | undefined;
}

export interface StateMachineLimits extends SpeculationLimits {
  /**
   * Clients cannot create a database once this many databases hold data. The limit is not applied
   * to databases that are created by log entries from other leaders.
   */
  readonly maxDatabases: number;
  /**
   * How long a commit may be held back so that later transactions can share its log entry. If
   * undefined, commits are never delayed.
   */
  readonly commitDelay?: CommitDelayLimits;
}
