import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Connection } from '../../sql/engine.ts';
import type { Done } from '../../sql/thread/messages.ts';
import type { SpeculativeTransaction } from '../../vfs/files/paged-database.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { WrittenPages } from '../../vfs/versions/database-view.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import { publishWritten } from '../../vfs/versions/publish-steps.ts';
import type { Steps } from '../waiting/task.ts';
import type { WriteAccess } from './write-access.ts';

/** The dependencies of `Commits`. */
export interface CommitsDependencies {
  readonly machine: Pick<SqlStateMachine, 'submit'>;
  readonly database: Database;
  readonly connection: Connection;
  readonly writeAccess: WriteAccess;
  /** `dependOnOwn` hears of each version that the session makes. */
  readonly conditions: { dependOn(version: number): void; dependOnOwn(version: number): void };
  /** The name of the session in the trace. */
  readonly tracedAs: () => string | undefined;
  /** Called with a version that has new statistics for the query planner. */
  readonly onAnalyzed: (version: number) => void;
  /** See `Connection.rebuiltTables`. */
  readonly onTableRebuilt: (table: string) => void;
}

/** Hands the transactions that one session has ended to Raft. */
export class Commits {
  /** The present request has proposed a transaction, so the client must not hear that the request was not executed. */
  hasProposed = false;
  readonly #deps: CommitsDependencies;
  /** The open transaction has gathered statistics for the query planner. */
  #analyzes = false;

  constructor(deps: CommitsDependencies) {
    this.#deps = deps;
  }

  /** Proposes what a statement has committed on the session's own connection. @param analyzes see `Statement.analyzes` */
  proposeCaptured(analyzes: boolean): void {
    const { conditions, connection, onTableRebuilt } = this.#deps;
    this.#analyzes ||= analyzes;
    for (;;) {
      const transaction = connection.takeCaptured();
      if (transaction === undefined) break;
      this.#propose(transaction);
    }
    conditions.dependOn(connection.takeDependency());
    const { rebuiltTables } = connection;
    if (rebuiltTables.length > 0)
      for (const table of rebuiltTables.splice(0)) onTableRebuilt(table);
  }

  /** A statement has ended on an SQL thread: takes over its counts, and makes the pages that it has committed the head. */
  *takeOver({ counts, rebuiltTables = [], touched, written }: Done): Steps {
    const { connection, database, onTableRebuilt } = this.#deps;
    if (written !== undefined) {
      yield* this.publish(publishWritten(database, written, touched !== undefined), written);
    }
    connection.setCounts(counts);
    for (const table of rebuiltTables) onTableRebuilt(table);
  }

  /** Makes a new head of the database, and proposes its transactions. See `WriteAccess.publish`. */
  *publish(steps: PublishSteps, written?: WrittenPages): Steps {
    for (const [i, transaction] of (yield* this.#deps.writeAccess.publish(steps)).entries())
      this.#propose(transaction, written?.transactions[i]?.command);
  }

  #propose(transaction: SpeculativeTransaction, command?: Uint8Array): void {
    const { conditions, machine, onAnalyzed, tracedAs } = this.#deps;
    machine.submit(transaction, tracedAs(), command);
    this.hasProposed = true;
    conditions.dependOnOwn(transaction.version);
    if (this.#analyzes) onAnalyzed(transaction.version);
    this.#analyzes = false;
  }
}
