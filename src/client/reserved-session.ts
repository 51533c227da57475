import type { ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Deadline } from '../wire/deadline.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { type FirstRows, whenEnded } from './first-rows.ts';
import type { CallOptions } from './options.ts';
import { type Call, Queries } from './queries.ts';
import { isLeaderGone, partlyExecuted } from './retry.ts';
import type { Reading } from './values.ts';

interface SessionSettings {
  readonly reading: Reading;
  /** Returns the deadline for a call that starts now with these options. */
  readonly deadlineOf: (options: CallOptions) => Deadline | undefined;
  /** See `ConnectionPool.isAlive`. */
  readonly isAlive: () => Promise<boolean>;
  /** Returns the closed connection to the pool. */
  readonly released: () => void;
}

/**
 * A session that runs all its statements on one dedicated connection. Explicit transactions,
 * settings, temporary tables and attached databases therefore persist between calls, until the
 * session ends. Failed statements are never retried.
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

  /** Ends the session and closes its connection. The server rolls back any open transaction. */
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

  /**
   * Tests an idle session, for a query builder that keeps sessions in its own pool.
   * @internal
   */
  isAlive(): Promise<boolean> {
    return this.#settings.isAlive();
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

  /**
   * Closes the connection if its server lost leadership. The server might be reelected, and would
   * then run later statements without the session's transaction and settings.
   */
  #failed(error: unknown): void {
    if (isLeaderGone(error)) this.#connection.giveUp('the session ended when its leader was lost');
  }

  get #open(): DatabaseConnection {
    if (this.#ended) throw new ClientError('misuse', 'the session has ended');
    return this.#connection;
  }
}
