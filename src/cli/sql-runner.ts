import { DatabaseConnection } from '../../packages/client/src/database-connection.ts';
import { errorOfSignal, pause } from '../../packages/client/src/deadline.ts';
import { type Effects, effectsOf, effectsOfText } from '../../packages/client/src/effects.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import { connectToLeader, REFUSED_FOR_MS, ServerList } from '../../packages/client/src/leader.ts';
import { isRepeatable, notExecuted, partlyExecuted } from '../../packages/client/src/repeating.ts';
import { SessionState } from '../../packages/client/src/session-state.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import { rollBack } from '../../packages/client/src/transaction-probe.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import type { RowPrinter } from '../formats/row-printers.ts';
import { connectTo } from '../native/endpoints.ts';
import type { Value } from '../protocol/values.ts';

export interface SentStatement<Text extends SqlText = SqlText> {
  readonly sql: Text;
  readonly effects: Effects;
}

/** How far several statements have come. */
export interface Progress {
  /** How many have run. */
  readonly count: number;
  /** Why the next statement has failed. Undefined: the server has only stopped to say how far it is. */
  readonly error: unknown;
}

const RETRY_PAUSE_MS = 100;

/**
 * Runs the statements of one session on the leader of a cluster. When the leader has changed, the session goes on there with its
 * settings. `SessionState` says which statements fail instead.
 */
export class SqlRunner {
  readonly database: string;
  readonly #servers: ServerList;
  readonly #state = new SessionState();
  #connection: DatabaseConnection | undefined;

  constructor(servers: readonly string[], database: string, dial: Dial = connectTo) {
    this.#servers = new ServerList(servers, dial);
    this.database = database;
  }

  get inTransaction(): boolean {
    return this.#state.inTransaction;
  }

  get hasUncommittedWrites(): boolean {
    return this.#state.hasUncommittedWrites;
  }

  /** The address of the server that the runner is connected to. */
  get leader(): string | undefined {
    return this.#connection?.address;
  }

  /** Connects to the leader and opens the database, if that is not done yet. */
  async connect(signal: AbortSignal | undefined): Promise<DatabaseConnection> {
    if (this.#connection?.usable === true) return this.#connection;
    const leader = await connectToLeader(this.#servers, signal, REFUSED_FOR_MS);
    const connection = await DatabaseConnection.open(leader, this.database, signal, {
      textsWithNul: true,
    }).catch((error) => {
      throw notExecuted(error);
    });
    this.#connection = connection;
    await this.#state.moveTo(connection, signal);
    return connection;
  }

  /** Runs one statement and prints its rows. Returns their number. Undefined: the statement never returns rows. */
  run(
    { effects, sql }: SentStatement,
    printer: RowPrinter,
    signal?: AbortSignal,
  ): Promise<number | undefined> {
    return this.use(effects, signal, async (connection) => {
      if (effects.returns !== 'none') return print(connection, sql, printer, signal);
      await connection.exec(sql, [], signal);
      return undefined;
    });
  }

  /** Runs one statement of the program itself, and calls `take` with each row. */
  async query(
    sql: string,
    take: (row: readonly Value[]) => Promise<void> | void,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const ignore = async (): Promise<void> => {};
    const printer: RowPrinter = { begin: ignore, row: async (row) => take(row), end: ignore };
    await this.run({ sql, effects: effectsOf(sql) }, printer, signal);
  }

  /** Calls `send`, which does what one statement with these effects does. Calls it again if the server has not executed it. */
  use<Result>(
    effects: Effects,
    signal: AbortSignal | undefined,
    send: (connection: DatabaseConnection) => Promise<Result>,
  ): Promise<Result> {
    return this.#onLeader(signal, async (connection) => {
      await this.#state.admit([effects], signal);
      try {
        const result = await send(connection);
        this.#state.ran([effects]);
        return result;
      } catch (error) {
        throw await this.#failed(effects, error);
      }
    });
  }

  /**
   * Runs the first of several statements, and says how far they have come. They return no rows, and neither begin nor end a
   * transaction. Undefined: the first statement has to go alone, for example to a C server.
   */
  runTogether(
    statements: readonly SentStatement<Buffer>[],
    signal?: AbortSignal,
  ): Promise<Progress | undefined> {
    return this.#onLeader(signal, (connection) =>
      this.#sendTogether(connection, statements, signal),
    ).catch((error: unknown) => ({ count: 0, error }));
  }

  /** Ends the open transaction. This never fails: a connection that does not answer is closed, which rolls back, too. */
  async rollBack(): Promise<void> {
    if (this.#connection !== undefined) await rollBack(this.#connection);
    this.#state.ran(effectsOfText('ROLLBACK'));
  }

  close(): void {
    this.#connection?.close();
  }

  async #sendTogether(
    connection: DatabaseConnection,
    all: readonly SentStatement<Buffer>[],
    signal: AbortSignal | undefined,
  ): Promise<Progress | undefined> {
    const state = this.#state;
    const firstToCheck = all.findIndex(({ effects }) => state.missesCounters(effects));
    const statements = firstToCheck < 0 ? all : all.slice(0, firstToCheck);
    const [first] = statements;
    if (first === undefined || statements.length < 2) return undefined;
    await state.admit([first.effects], signal);
    const ran = await connection
      .script(Buffer.concat(statements.map(({ sql }) => sql)), signal)
      .catch(async (error) => {
        throw await this.#failed(first.effects, error);
      });
    if (ran === undefined) return undefined;
    const count = countIn(statements, ran.taken);
    state.ran(statements.slice(0, count).map(({ effects }) => effects));
    if (ran.code === 0) return { count, error: undefined };
    const failure = signal?.aborted
      ? errorOfSignal(signal)
      : ClientError.ofFailure(ran.code, ran.message);
    const error = await this.#failed((statements[count] ?? first).effects, failure);
    if (!isRepeatable(error)) return { count, error };
    // The statements that have run are committed, and the next leader runs the rest.
    if (count === 0) throw error;
    return { count, error: undefined };
  }

  /** The error for a statement that has failed. Its message says so when nobody knows whether the statement was executed. */
  async #failed(effects: Effects, failure: unknown): Promise<unknown> {
    const wasOpen = this.inTransaction;
    const error = await this.#state.failed([effects], failure);
    const mayCommit = wasOpen
      ? !this.inTransaction && effects.control !== undefined
      : effects.returns !== 'found';
    if (!mayCommit || !(error instanceof ClientError)) return error;
    const isInDoubt = error.code === 'connection' || error.code === 'timeout';
    return isInDoubt ? new ClientError('leadershipLost', error.message, { cause: error }) : error;
  }

  /** Sends a request to the leader, and again to the next leader if it was not executed. */
  async #onLeader<Result>(
    signal: AbortSignal | undefined,
    ask: (connection: DatabaseConnection) => Promise<Result>,
  ): Promise<Result> {
    for (;;) {
      try {
        return await ask(await this.connect(signal));
      } catch (error) {
        if (!isRepeatable(error) || (error as ClientError).code !== 'notLeader') throw error;
        if (signal?.aborted) throw errorOfSignal(signal);
      }
      await pause(RETRY_PAUSE_MS, signal);
    }
  }
}

/** Returns the number of rows. */
async function print(
  connection: DatabaseConnection,
  sql: SqlText,
  printer: RowPrinter,
  signal: AbortSignal | undefined,
): Promise<number> {
  let rows: number | undefined;
  try {
    for await (const batch of connection.query(sql, [], signal)) {
      if (rows === undefined) await printer.begin(batch.columns);
      rows = (rows ?? 0) + batch.rows.length;
      for (const row of batch.rows) await printer.row(row);
    }
  } catch (error) {
    // A query that runs again would print its first rows twice.
    throw rows === undefined ? error : partlyExecuted(error);
  }
  await printer.end();
  return rows ?? 0;
}

/** How many statements begin in the first `bytes` of their text. */
function countIn(statements: readonly SentStatement<Buffer>[], bytes: number): number {
  let count = 0;
  for (let at = 0; at < bytes && count < statements.length; count++) {
    at += statements[count]?.sql.length ?? 0;
  }
  return count;
}
