import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { Deadline, earlierOf } from './deadline.ts';
import { ClientError } from './errors.ts';
import { type FirstRows, whenEnded } from './first-rows.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import { type Call, Queries } from './queries.ts';
import { notExecuted } from './repeating.ts';
import type { Loan } from './sharing.ts';
import { fateOf, isAbort } from './transaction-probe.ts';
import type { Reading } from './values.ts';

/** Runs statements in one transaction, until the function that got the transaction ends. */
export class Transaction extends Queries {
  readonly #loan: Loan;
  readonly #deadline: Deadline | undefined;
  /** The errors of the statements. The function of the transaction may throw other errors. */
  readonly #failures = new Set<unknown>();
  /** The error of the last statement, which may have ended the transaction. */
  #unchecked: unknown;
  /** Rejects when the transaction is gone. Without it, later statements would be committed one by one. */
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
   * Calls `run`. When it throws, only what it has done is rolled back, and the error is thrown again. Catch it to go on with the
   * transaction.
   */
  async savepoint<T>(run: () => Promise<T>): Promise<T> {
    const name = `dqlited_${++this.#savepoints}`;
    await this.exec(`SAVEPOINT ${name}`);
    try {
      const result = await run();
      await this.exec(`RELEASE ${name}`);
      return result;
    } catch (error) {
      // Without the transaction there is nothing to roll back, and `error` tells more than the error of the attempt.
      const isOpen = await this.expectOpen().then(
        () => true,
        () => false,
      );
      if (isOpen) await this.exec(`ROLLBACK TO ${name}; RELEASE ${name}`);
      throw error;
    }
  }

  /**
   * The error of the statement that lost the leader, if `error` is this error or has it as its cause.
   * @internal
   */
  lostServerIn(error: unknown): ClientError | undefined {
    const failure = notExecuted(this.failureIn(error));
    return failure instanceof ClientError && failure.code === 'notLeader' ? failure : undefined;
  }

  /**
   * The error of a statement, if `error` is one or has one as its cause.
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
   * @throws ClientError when a statement that has failed has ended the transaction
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
    const deadline = earlierOf(this.#deadline, Deadline.of(call.options));
    try {
      return await this.#loan.run(call.statements, deadline, () => send(deadline));
    } catch (error) {
      this.#failed(error);
      throw error;
    }
  }

  #expectNotEnded(): void {
    if (this.#ended) throw new ClientError('misuse', 'the transaction has ended');
  }

  #failed(error: unknown): void {
    if (error === undefined) return;
    this.#failures.add(error);
    // The client has not sent a statement that it calls a misuse.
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
