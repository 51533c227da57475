import type { ErrorName } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Wait, Waiter } from '../waiter.ts';
import type { Text } from './known-texts.ts';
import type { FromSqlThread, Job } from './messages.ts';

/** A statement that takes too long for the main thread. See Job. */
export interface LongStatement
  extends Omit<Job, 'id' | 'database' | 'version' | 'changes' | 'stop'> {
  /** Whose statement it is. No client can use all threads. */
  readonly client: string;
  readonly database: Database;
  /** The version that the statement reads. A write makes the next version of the head. */
  readonly version: Version;
}

/** Runs long statements beside the main thread. */
export interface SqlThreads {
  run(statement: LongStatement): ThreadStatement;
  /** The last statement with this text took so long that the next one should not stay on the main thread. */
  wasLong(statement: Text): boolean;
}

/** A statement on an SQL thread, or the statements of an explicit transaction. */
export interface ThreadStatement {
  /** The last message of the present statement has not arrived. */
  readonly running: boolean;
  /** `take` has not returned the last message of the present statement. Until it has, no other statement may begin. */
  readonly unfinished: boolean;
  /** When a thread has begun the present statement. Undefined: it waits for a thread. */
  readonly beganAt: Instant | undefined;
  /** The version that the first statement reads. One with `isOptimistic` gets the newest version when a thread begins it. */
  readonly version: Version;
  /** While the statement waits: a thread is starting. It may be for this statement. */
  readonly threadStarts: boolean;
  /** The last statement has left a transaction open on the thread. */
  readonly open: boolean;
  /** The next message of the thread. Undefined: none has arrived. */
  take(): FromSqlThread | undefined;
  /** Resumes the waiter when the next message arrives. Only for when `take` has none. */
  wait(waiter: Waiter): Wait;
  /** The client has read the rows of one message. */
  more(): void;
  /**
   * Stops the statement if it still runs. It fails with `interrupted`, within a tenth of a second. If it has no thread yet, that
   * message is there when this returns.
   * @param reason what the client has to hear instead of `interrupted`
   */
  interrupt(reason?: ErrorName): void;
  /** The reason that stopped the present statement. Undefined: there was none. */
  readonly stoppedBy: ErrorName | undefined;
  /** Runs another statement of the explicit transaction that the last one has left open. */
  next(statement: LongStatement): void;
  /** Ends the explicit transaction, if one is open. */
  rollBack(): void;
}
