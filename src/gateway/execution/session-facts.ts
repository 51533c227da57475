import type { Connection } from '../../sql/engine.ts';
import type { ForeignCodeKind } from '../../sql/thread/sql-threads.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { WriteAccess } from '../writes/write-access.ts';
import type { SessionFacts } from './placement.ts';
import type { Transaction } from './transaction.ts';
import { hasUnchangedPages } from './upgrade.ts';

/** Answers the questions of `place` about a session. Some are costly, so it asks only as needed. */
export class LiveSessionFacts implements SessionFacts {
  readonly foreignCode: ForeignCodeKind;
  readonly #connection: Connection;
  readonly #database: Database;
  readonly #transaction: Transaction;
  readonly #writeAccess: WriteAccess;

  constructor(
    foreignCode: ForeignCodeKind,
    connection: Connection,
    database: Database,
    transaction: Transaction,
    writeAccess: WriteAccess,
  ) {
    this.foreignCode = foreignCode;
    this.#connection = connection;
    this.#database = database;
    this.#transaction = transaction;
    this.#writeAccess = writeAccess;
  }

  get isRecordFull(): boolean {
    return this.#transaction.replay.isFull;
  }

  get movesEarly(): boolean {
    return this.#transaction.movesEarly;
  }

  get hasRead(): boolean {
    return !this.#connection.idle;
  }

  get isWriting(): boolean {
    return this.#connection.transactionState('any') === 'write';
  }

  get mayLock(): boolean {
    const connection = this.#connection;
    if (connection.concurrent?.changedPages !== undefined) return true;
    // Stopping a read may have rolled back the writes (see `Connection.takeLostSnapshot`).
    if (connection.autocommit && this.#transaction.open?.changes !== 'none') return true;
    return this.#writeAccess.isFree && hasUnchangedPages(connection, this.#database);
  }
}
