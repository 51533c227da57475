import { Alarm, type Deadline, pause } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { rollBack } from './transaction-probe.ts';

/** The interval at which to check whether an interrupted statement has ended. */
const pollMs = 2;

/**
 * Rolls back a connection's transaction as soon as its deadline passes or its signal is aborted.
 * The transaction can no longer commit then, but the code that owns it may be busy with something
 * else, while other writers wait for the lock.
 *
 * Every statement of the transaction must be subject to the same deadline. Otherwise it could run
 * after the rollback, and commit on its own.
 */
export class DeadlineRollback {
  readonly #connection: DatabaseConnection;
  readonly #deadline: Deadline;
  readonly #alarm: Alarm;
  #rollback: Promise<void> | undefined;
  readonly #start = (): void => {
    this.#rollback ??= this.#rollBack();
  };

  constructor(connection: DatabaseConnection, deadline: Deadline) {
    this.#connection = connection;
    this.#deadline = deadline;
    this.#alarm = new Alarm(this.#start, false);
    this.#alarm.set(deadline.endsAt);
    deadline.caller?.addEventListener('abort', this.#start);
    if (deadline.hasPassed) this.#start();
  }

  /** Stops watching. If the rollback has begun, await it before using the connection again. */
  stop(): Promise<void> | undefined {
    this.#alarm.stop();
    this.#deadline.caller?.removeEventListener('abort', this.#start);
    return this.#rollback;
  }

  async #rollBack(): Promise<void> {
    const connection = this.#connection;
    // A call that is waiting for the server interrupts its statement by itself.
    do await pause(pollMs, undefined);
    while (connection.silentMs > 0);
    // A query with unread rows leaves no room for a ROLLBACK.
    if (connection.isBusy) connection.close(this.#deadline.error);
    else await rollBack(connection);
  }
}
