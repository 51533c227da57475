import type { ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import { checkLimit, Deadline, earlierOf } from '../wire/deadline.ts';
import { type FirstRows, whenEnded } from './first-rows.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import { type Call, Queries } from './queries.ts';
import { notExecuted } from './retry.ts';
import type { Loan } from './sharing.ts';
import { fateOf, isAbort } from './transaction-probe.ts';
import type { Reading } from './values.ts';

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
  #ended = false;

  /** @internal */
  constructor(loan: Loan, reading: Reading, deadline: Deadline | undefined) {
    super(reading);
    this.#loan = loan;
    this.#deadline = deadline;
  }

  /**
   * Calls `run` inside a savepoint. If it throws, its changes are rolled back and the error is
   * rethrown. Catch the error to continue the transaction. As in SQLite, the savepoint covers every
   * write on the transaction while `run` is running, whichever code sends it: a queue's worker that
   * writes for `run` cannot be told from unrelated code.
   */
  async savepoint<T>(run: () => Promise<T>): Promise<T> {
    const name = `dqlited_${++this.#savepoints}`;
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
      if (isOpen) await this.exec(`ROLLBACK TO ${name}; RELEASE ${name}`);
      throw error;
    }
  }

  /**
   * If `error` or its cause comes from a statement that failed because the leader was lost, returns
   * that failure as a `notLeader` error.
   * @internal
   */
  lostServerIn(error: unknown): ClientError | undefined {
    const failure = this.failureIn(error);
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
    return whenEnded(found, (error) => this.#failed(error), notExecuted);
  }

  async #send<T>(call: Call, send: (deadline: Deadline | undefined) => Promise<T>): Promise<T> {
    if (this.#unchecked !== undefined || this.#check !== undefined) await this.expectOpen();
    this.#expectNotEnded();
    refuseInTransaction(call.statements);
    const deadline = earlierOf(this.#deadline, Deadline.of(call.options));
    try {
      return await this.#loan.run(call.statements, deadline, () => send(deadline));
    } catch (error) {
      // Nothing commits before COMMIT, so losing the leader leaves no outcome in doubt.
      const failure = notExecuted(error);
      this.#failed(failure);
      throw failure;
    }
  }

  #expectNotEnded(): void {
    if (this.#ended) throw new ClientError('misuse', 'the transaction has ended');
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

function rolledBackBy(cause: unknown): ClientError {
  const { message, wire } = cause as ClientError;
  const who = isAbort(cause) ? 'the server' : 'SQLite';
  return new ClientError('refused', `${who} has rolled back the transaction: ${message}`, {
    wire,
    cause,
  });
}
