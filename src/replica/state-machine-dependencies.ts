import type { TraceLine } from '../base/trace.ts';
import type { CheckpointingDependencies } from './checkpointing.ts';
import type { CommitDelayLimits } from './group-commit.ts';
import type { SpeculationLimits } from './replica.ts';

export interface StateMachineDependencies extends CheckpointingDependencies {
  readonly limits: StateMachineLimits;
  /**
   * Called when a committed entry or a snapshot cannot be applied. The state machine applies no more entries, and the server
   * executes no more SQL: the operator must be told.
   */
  readonly onStopped: (reason: string) => void;
  /** Called when most of the data was deleted: a snapshot would free much of the disk. */
  readonly onDeleted?: () => void;
  /**
   * The time of day, in milliseconds since 1970. The log gets it with each transaction, for restores of a moment. Undefined: the
   * log gets no times.
   */
  readonly wallClockMs?: () => number;
  /** The free space on the disk of the log. Undefined: it is not known, and counts as enough. */
  readonly freeDiskBytes?: () => number | undefined;
  /** Writes a trace line for each transaction. Undefined: there is no trace. */
  readonly trace?: TraceLine | undefined;
}

export interface StateMachineLimits extends SpeculationLimits {
  /** Clients cannot write to a new database when this many databases hold data. Entries of other leaders still can. */
  readonly maxDatabases: number;
  /** Undefined: no transaction waits for others. */
  readonly commitDelay?: CommitDelayLimits;
}
