import { AsyncLocalStorage } from 'node:async_hooks';
import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { checkLimit, Deadline, earlierOf } from './deadline.ts';
import { ClientError } from './errors.ts';
import { type FirstRows, whenEnded } from './first-rows.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import { type Call, Queries } from './queries.ts';
import { notExecuted } from './retry.ts';
import type { Loan } from './sharing.ts';
import { fateOf, isAbort } from './transaction-probe.ts';
import type { Reading } from './values.ts';

/** A savepoint whose callback is running. */
interface OpenSavepoint {
  /** Has a value in the callback, and in all asynchronous work that the callback starts. */
  readonly scope: AsyncLocalStorage<true>;
  /** Whether the callback has sent a write itself. */
  hasOwnWrites: boolean;
  /** Whether code outside the callback has written since the savepoint began. */
  hasOutsideWrites: boolean;
  /** The errors of the statements that code outside the callback has sent. */
  readonly outsideFailures: Set<unknown>;
}

/**
 * Runs statements within one transaction. It is valid only until the transaction's callback
 * completes.
 */
export class Transaction extends Queries {
  readonly #loan: Loan;
  readonly #deadline: Deadline | undefined;
  /** The errors thrown by statements, as opposed to those that the callback throws on its own. */
  readonly #failures = new Set<unknown>();
  /**
   * The error of the last statement, if it failed and the client has not yet checked whether that
   * failure ended the transaction.
   */
  #unchecked: unknown;
  /**
   * The check, made after a statement fails, that the transaction is still open. The promise
   * rejects if it is not. Without this check, later statements would be autocommitted individually.
   */
  #check: Promise<void> | undefined;
  #savepoints = 0;
  readonly #open = new Set<OpenSavepoint>();
  /** Set once a savepoint could not be rolled back by itself. The transaction must not commit. */
  #doomed: ClientError | undefined;
  #ended = false;

  /** @internal */
  constructor(loan: Loan, reading: Reading, deadline: Deadline | undefined) {
    super(reading);
    this.#loan = loan;
    this.#deadline = deadline;
  }

  /**
   * Calls `run` inside a savepoint. If it throws, only its changes are rolled back and the error is
   * rethrown. Catch the error to continue the transaction. `run` may leave its writes to other
   * code, such as a queue's worker. But if it wrote in parallel with other code, whose changes would
   * be lost too, the whole transaction fails instead.
   */
  async savepoint<T>(run: () => Promise<T>): Promise<T> {
    const name = `dqlited_${++this.#savepoints}`;
    const savepoint: OpenSavepoint = {
      scope: new AsyncLocalStorage(),
      hasOwnWrites: false,
      hasOutsideWrites: false,
      outsideFailures: new Set(),
    };
    this.#open.add(savepoint);
    try {
      return await savepoint.scope.run(true, () => this.#runSavepoint(name, savepoint, run));
    } finally {
      this.#open.delete(savepoint);
      savepoint.scope.disable();
    }
  }

  async #runSavepoint<T>(
    name: string,
    savepoint: OpenSavepoint,
    run: () => Promise<T>,
  ): Promise<T> {
    await this.exec(`SAVEPOINT ${name}`);
    try {
      const result = await run();
      await this.exec(`RELEASE ${name}`);
      return result;
    } catch (error) {
      // If the transaction is gone, there is nothing to roll back, and trying would mask `error`.
      const isOpen = await this.expectOpen().then(
        () => true,
        () => false,
      );
      const cause = this.failureIn(error);
      if (isOpen && !hasParallelWrites(savepoint, cause))
        await this.exec(`ROLLBACK TO ${name}; RELEASE ${name}`);
      // Check again, because another write may have been sent just ahead of the rollback.
      if (isOpen && hasParallelWrites(savepoint, cause)) {
        this.#doomed = new ClientError(
          'misuse',
          'a savepoint failed while other code was writing on its transaction, so the whole transaction is rolled back: await each savepoint before you run other statements',
          { cause: error },
        );
        throw this.#doomed;
      }
      throw error;
    }
  }

  /**
   * If `error` or its cause comes from a statement that failed because the leader was lost, returns
   * that failure as a `notLeader` error.
   * @internal
   */
  lostServerIn(error: unknown): ClientError | undefined {
    const failure = notExecuted(this.failureIn(error));
    return failure instanceof ClientError && failure.code === 'notLeader' ? failure : undefined;
  }

  /**
   * Returns `error` or its cause, whichever was thrown by a statement of this transaction, or else
   * undefined.
   * @internal
   */
  failureIn(error: unknown): unknown {
    const cause = error instanceof Error ? error.cause : undefined;
    return [error, cause].find((one) => this.#failures.has(one));
  }

  /** @internal */
  end(): void {
    this.#ended = true;
  }

  /**
   * @throws ClientError if a failed statement has ended the transaction
   * @internal
   */
  async expectOpen(): Promise<void> {
    this.#expectNotEnded();
    if (this.#unchecked !== undefined) this.#check = this.#checkAfter(this.#unchecked);
    this.#unchecked = undefined;
    await this.#check;
  }

  /** @internal */
  async execute(call: Call): Promise<ResponseOf<'result'>> {
    const loan = this.#loan;
    return loan.own(await this.#send(call, (deadline) => loan.connection.execCall(call, deadline)));
  }

  /** @internal */
  async read(call: Call): Promise<FirstRows> {
    const { connection } = this.#loan;
    const found = await this.#send(call, (deadline) => connection.readCall(call, deadline));
    return whenEnded(found, (error) => this.#failed(error));
  }

  async #send<T>(call: Call, send: (deadline: Deadline | undefined) => Promise<T>): Promise<T> {
    if (this.#unchecked !== undefined || this.#check !== undefined) await this.expectOpen();
    this.#expectNotEnded();
    refuseInTransaction(call.statements);
    const bypassed: OpenSavepoint[] = [];
    for (const savepoint of this.#open) {
      if (savepoint.scope.getStore() === true) {
        savepoint.hasOwnWrites ||= call.statements.some((one) => !(one.onlyReads || one.control));
      } else {
        savepoint.hasOutsideWrites ||= call.statements.some(({ onlyReads }) => !onlyReads);
        bypassed.push(savepoint);
      }
    }
    const deadline = earlierOf(this.#deadline, Deadline.of(call.options));
    try {
      return await this.#loan.run(call.statements, deadline, () => send(deadline));
    } catch (error) {
      for (const { outsideFailures } of bypassed) outsideFailures.add(error);
      this.#failed(error);
      throw error;
    }
  }

  #expectNotEnded(): void {
    if (this.#ended) throw new ClientError('misuse', 'the transaction has ended');
    if (this.#doomed !== undefined) throw this.#doomed;
    checkLimit(this.#deadline);
  }

  #failed(error: unknown): void {
    if (error === undefined) return;
    this.#failures.add(error);
    // A statement rejected as `misuse` was never sent, so it cannot have ended the transaction.
    if (!(error instanceof ClientError && error.code === 'misuse')) this.#unchecked = error;
  }

  async #checkAfter(failure: unknown): Promise<void> {
    const lost = this.lostServerIn(failure);
    let gone: unknown = lost;
    try {
      if (lost === undefined && (await fateOf(this.#loan.connection)) === 'open') return;
      gone ??= rolledBackBy(failure);
    } catch (error) {
      gone = notExecuted(error);
    }
    this.#failures.add(gone);
    throw gone;
  }
}

/**
 * Returns true if rolling back to the savepoint would undo writes that are not its own. Outside code
 * is taken to work for the callback if the callback writes nothing itself, or fails with that
 * code's error.
 */
function hasParallelWrites(savepoint: OpenSavepoint, failure: unknown): boolean {
  const { hasOutsideWrites, hasOwnWrites, outsideFailures } = savepoint;
  return hasOutsideWrites && hasOwnWrites && !outsideFailures.has(failure);
}

function rolledBackBy(cause: unknown): ClientError {
  const { message, wire } = cause as ClientError;
  const who = isAbort(cause) ? 'the server' : 'SQLite';
  return new ClientError('refused', `${who} has rolled back the transaction: ${message}`, {
    wire,
    cause,
  });
}
