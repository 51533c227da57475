import type { ResponseOf } from '../../../src/protocol/responses.ts';
import type { DatabaseConnection } from './database-connection.ts';
import type { Deadline } from './deadline.ts';
import { ClientError } from './errors.ts';
import { type FirstRows, whenEnded } from './first-rows.ts';
import type { CallOptions } from './options.ts';
import { type Call, Queries } from './queries.ts';
import { isLeaderGone, partlyExecuted } from './repeating.ts';
import type { Reading } from './values.ts';

/** What a session gets from the `Database` that it belongs to. */
interface SessionSettings {
  readonly reading: Reading;
  /** The limits of a call with these options that begins now. */
  readonly deadlineOf: (options: CallOptions) => Deadline | undefined;
  /** Gives the closed connection back. */
  readonly released: () => void;
}

/**
 * Runs all its statements on one connection, which no other call uses. So transactions that you begin with BEGIN, settings,
 * temporary tables and attached databases stay from call to call. They are gone when the session ends. No statement is repeated
 * after a failure.
 */
export class ReservedSession extends Queries {
  readonly #connection: DatabaseConnection;
  readonly #settings: SessionSettings;
  #ended = false;

  /** @internal */
  constructor(connection: DatabaseConnection, settings: SessionSettings) {
    super(settings.reading);
    this.#connection = connection;
    this.#settings = settings;
  }

  /** Ends the session and closes its connection. The server rolls back an open transaction. */
  release(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#connection.close();
    this.#settings.released();
  }

  [Symbol.dispose](): void {
    this.release();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.release();
  }

  /** @internal */
  async execute(call: Call): Promise<ResponseOf<'result'>> {
    try {
      return await this.#open.execCall(call, this.#settings.deadlineOf(call.options));
    } catch (error) {
      this.#failed(error);
      throw call.statements.length > 1 ? partlyExecuted(error, call.statements) : error;
    }
  }

  /** @internal */
  async read(call: Call): Promise<FirstRows> {
    try {
      const found = await this.#open.readCall(call, this.#settings.deadlineOf(call.options));
      return whenEnded(found, (error) => this.#failed(error));
    } catch (error) {
      this.#failed(error);
      throw error;
    }
  }

  /** The server may lead again, and would then run later statements without the transaction and the settings. */
  #failed(error: unknown): void {
    if (isLeaderGone(error)) this.#connection.giveUp('the session has ended with its leader');
  }

  get #open(): DatabaseConnection {
    if (this.#ended) throw new ClientError('misuse', 'the session has ended');
    return this.#connection;
  }
}
