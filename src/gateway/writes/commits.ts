import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Connection, DropReport } from '../../sql/engine.ts';
import type { SpeculativeTransaction } from '../../vfs/files/paged-database.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { WrittenPages } from '../../vfs/versions/database-view.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import { publishWritten } from '../../vfs/versions/publish-steps.ts';
import type { Steps } from '../waiting/task.ts';
import type { WriteAccess } from './write-access.ts';

export interface CommitsDependencies {
  readonly machine: Pick<SqlStateMachine, 'submit'>;
  readonly database: Database;
  readonly connection: Connection;
  readonly writeAccess: WriteAccess;
  /**
   * The conditions for sending the response. `dependOnOwn` is called with each version that the
   * session creates.
   */
  readonly conditions: { dependOn(version: number): void; dependOnOwn(version: number): void };
  /** Returns the name that identifies the session in trace output. */
  readonly tracedAs: () => string | undefined;
  /** Called when the session has created a new head. */
  readonly onPublished: () => void;
  readonly beforeProposal: (transaction: SpeculativeTransaction) => void;
  /** See `ConnectionSession.dropReports`. */
  readonly onDropped: (report: DropReport) => void;
}

/** Proposes a session's finished transactions to Raft. */
export class Commits {
  /**
   * True if the current request has proposed a transaction. The client must then never be told that
   * the request was not executed.
   */
  hasProposed = false;
  readonly #deps: CommitsDependencies;

  constructor(deps: CommitsDependencies) {
    this.#deps = deps;
  }

  /** Proposes to Raft any transactions that the session's statement has committed on `connection`. */
  proposeCaptured(connection = this.#deps.connection): void {
    const { conditions } = this.#deps;
    for (;;) {
      const transaction = connection.takeCaptured();
      if (transaction === undefined) break;
      this.propose(transaction, undefined, false);
    }
    conditions.dependOn(connection.takeDependency());
    this.reportDrops();
  }

  /** Reports what the committed drops have done to child tables. */
  reportDrops(): void {
    const { connection, onDropped } = this.#deps;
    const { dropReports } = connection.session;
    if (dropReports.length > 0) for (const report of dropReports.splice(0)) onDropped(report);
  }

  /**
   * Publishes the pages that a statement committed on an SQL thread.
   * @param isValidated true if the statement ran without the lock, and its pages have been checked
   */
  takeOver(written: WrittenPages, isValidated: boolean): Steps {
    const { connection, database } = this.#deps;
    const checkDrop = (): void => {
      const refusal = connection.session.refusalToDrop?.();
      if (refusal !== undefined) throw refusal;
    };
    return this.publish(publishWritten(database, written, isValidated, checkDrop), written);
  }

  /**
   * Publishes a new version of the database and proposes its transactions to Raft. See
   * `WriteAccess.publish`.
   */
  *publish(steps: PublishSteps, written?: WrittenPages): Steps {
    for (const [i, transaction] of (yield* this.#deps.writeAccess.publish(steps)).entries()) {
      const { command, contents } = written?.transactions[i] ?? {};
      // A small transaction may share a log entry, like one from the main thread.
      this.propose(transaction, command, !(contents instanceof Uint8Array));
    }
  }

  /**
   * Proposes a transaction that was published in the current event loop turn.
   * @param standsAlone if false, it may share a log entry, unless its annotation forbids that
   */
  propose(transaction: SpeculativeTransaction, command?: Uint8Array, standsAlone = true): void {
    const { conditions, connection, database, machine, onPublished, tracedAs } = this.#deps;
    if (connection.ignoresSchemaErrors) database.noteSchemaEdit();
    this.#deps.beforeProposal(transaction);
    machine.submit(transaction, tracedAs(), command, standsAlone);
    this.hasProposed = true;
    conditions.dependOnOwn(transaction.version);
    onPublished();
  }
}
