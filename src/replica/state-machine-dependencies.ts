import type { TraceLine } from '../base/trace.ts';
import type { CommitDelayLimits } from './commit-delay.ts';
import type { FilingDependencies } from './page-filing.ts';
import type { SpeculationLimits } from './replica.ts';

/** The events of the state machine, for the gateway. */
export interface StateMachineListener {
  /** This server leads and has applied all entries of earlier leaders: it may execute SQL. */
  leadershipReady(): void;
  /** The speculative transactions are dropped, and their waiters have failed. */
  leadershipLost(): void;
  /** This server cannot answer reads as a follower any more: its databases are replaced, or it applies no more entries. */
  followingEnded(): void;
  /** Raft has reported a transition. Called after the others. */
  transition(): void;
}

export interface StateMachineDependencies extends FilingDependencies {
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
  /** Writes a trace line for each transaction. Undefined: there is no trace. */
  readonly trace?: TraceLine | undefined;
}

export interface StateMachineLimits extends SpeculationLimits {
  /** Clients cannot write to a new database when this many databases hold data. Entries of other leaders still can. */
  readonly maxDatabases: number;
  /** Undefined: no transaction waits for others. */
  readonly commitDelay?: CommitDelayLimits;
}
