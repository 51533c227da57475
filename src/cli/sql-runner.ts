import type { SqlText } from '../base/sql-lexer.ts';
import {
  DatabaseConnection,
  type Effects,
  effectsOf,
  effectsOfText,
  notExecuted,
  partlyExecuted,
  rollBack,
  SessionState,
  shouldRetry,
} from '../client/internal.ts';
import type { RowPrinter } from '../formats/row-printers.ts';
import { largeMessageBytes, smallMessageBytes } from '../protocol/open-flags.ts';
import type { Value } from '../protocol/values.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import { ClientError } from '../wire/client-error.ts';
import { errorOfSignal, pause } from '../wire/deadline.ts';
import { connectToLeader, refusedForMs, ServerList } from '../wire/leader.ts';
import type { Dial } from '../wire/socket.ts';

export interface SentStatement<Text extends SqlText = SqlText> {
  readonly sql: Text;
  readonly effects: Effects;
}

/** The progress of a batch of statements. */
export interface Progress {
  /** The number of statements that have run. */
  readonly count: number;
  /**
   * The error of the statement that failed. Undefined if no statement failed, and the server merely
   * stopped partway through the batch to report its progress.
   */
  readonly error: unknown;
  /** The number of statements that `error` may be due to, if that is more than the next one. */
  readonly suspects?: number | undefined;
}

/** Opens the runner's database on the leader. */
type Open = (signal: AbortSignal | undefined) => Promise<DatabaseConnection>;

const retryPauseMs = 100;
/** More than the header, the fixed fields and the padding of a request. */
const envelopeBytes = 256;

/**
 * Runs one session's statements on the cluster's leader. After a leader change, the session
 * continues on the new leader with the same settings. `SessionState` decides which statements
 * cannot continue and must fail.
 */
export class SqlRunner {
  readonly database: string;
  readonly #open: Open;
  readonly #state = new SessionState();
  #connection: DatabaseConnection | undefined;

  /** @param servers their addresses, or a function that provides the connections */
  constructor(servers: readonly string[] | Open, database: string, dial: Dial = connectTo) {
    this.#open =
      typeof servers === 'function' ? servers : opener(new ServerList(servers, dial), database);
    this.database = database;
  }

  get inTransaction(): boolean {
    return this.#state.inTransaction;
  }

  /** Whether a transaction is open, and has survived any error. */
  get canContinue(): boolean {
    return this.inTransaction && !this.#state.isAborted && this.#connection?.usable === true;
  }

  get hasUncommittedWrites(): boolean {
    return this.#state.hasUncommittedWrites;
  }

  /** How much SQL and values a request can certainly carry. A larger one may close the connection. */
  get maxRequestBytes(): number {
    const isLarge = this.#connection?.takesLargeMessages === true;
    return (isLarge ? largeMessageBytes : smallMessageBytes) - envelopeBytes;
  }

  /** The address of the server that the runner is connected to. */
  get leader(): string | undefined {
    return this.#connection?.address;
  }

  /** Connects to the leader and opens the database, unless already connected. */
  async connect(signal: AbortSignal | undefined): Promise<DatabaseConnection> {
    if (this.#connection?.usable === true) return this.#connection;
    const connection = await this.#open(signal);
    this.#connection = connection;
    await this.#state.moveTo(connection, signal);
    return connection;
  }

  /**
   * Runs one statement and prints its rows. Returns the number of rows that it has returned or
   * changed, or undefined if it can do neither.
   */
  run(
    { effects, sql }: SentStatement,
    printer: RowPrinter,
    signal?: AbortSignal,
  ): Promise<number | undefined> {
    return this.use(effects, signal, async (connection) => {
      if (effects.returns !== 'none') return print(connection, sql, printer, signal);
      const { rowsAffected } = await connection.exec(sql, [], signal);
      return effects.changesRows ? Number(rowsAffected) : undefined;
    });
  }

  /** Runs one of the CLI's own statements, and calls `take` with each row. */
  async query(
    sql: SqlText,
    take: (row: readonly Value[]) => Promise<void> | void,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const ignore = async (): Promise<void> => {};
    const printer: RowPrinter = { begin: ignore, row: async (row) => take(row), end: ignore };
    await this.run({ sql, effects: effectsOf(sql) }, printer, signal);
  }

  /** Like `query`, but returns all rows, with each value as a string. */
  async texts(sql: string, signal: AbortSignal | undefined): Promise<string[][]> {
    const rows: string[][] = [];
    await this.query(
      sql,
      (row) => void rows.push(row.map((cell) => ('value' in cell ? String(cell.value) : ''))),
      signal,
    );
    return rows;
  }

  /**
   * Calls `send` with a connection to the leader. For tracking the session's state, whatever `send`
   * does counts as one statement with the given `effects`. The call is retried if the server didn't
   * execute it.
   */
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
   * Runs as many of the statements as it can in one request, and reports how far it got. The
   * statements must not return rows, or begin or end a transaction. Returns undefined if the first
   * statement must be sent on its own, for example because the server is C dqlite.
   */
  async runTogether(
    statements: readonly SentStatement<Buffer>[],
    signal?: AbortSignal,
  ): Promise<Progress | undefined> {
    const progress = await this.#onLeader(signal, (connection) =>
      this.#sendTogether(connection, statements, signal),
    ).catch((error: unknown) => ({ count: 0, error }));
    const error = progress?.error;
    // If the outcome is unknown, any number of these statements may have been committed.
    const isInDoubt = error instanceof ClientError && error.code === 'leadershipLost';
    return isInDoubt ? { count: 0, error, suspects: statements.length } : progress;
  }

  /**
   * Rolls back the open transaction. This never fails: if the server doesn't respond, the
   * connection is closed, which also rolls back.
   */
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
    // Some C servers would take the request for a PREPARE.
    if (!connection.supportsBatches) return undefined;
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
    const count = countIn(statements, ran.taken);
    state.ran(statements.slice(0, count).map(({ effects }) => effects));
    if (ran.code === 0) return { count, error: undefined };
    const failure = signal?.aborted
      ? errorOfSignal(signal)
      : ClientError.ofFailure(ran.code, ran.message);
    const error = await this.#failed((statements[count] ?? first).effects, failure);
    if (!shouldRetry(error)) return { count, error };
    // If some statements ran before this error, they are committed. Report them as progress rather
    // than failing, so that the caller sends the rest to the next leader.
    if (count === 0) throw error;
    return { count, error: undefined };
  }

  /** Returns the error for a failed statement. If the outcome is unknown, the error says so. */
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

  /** Sends a request to the leader, and retries on the next leader if it wasn't executed. */
  async #onLeader<Result>(
    signal: AbortSignal | undefined,
    ask: (connection: DatabaseConnection) => Promise<Result>,
  ): Promise<Result> {
    for (;;) {
      try {
        return await ask(await this.connect(signal));
      } catch (error) {
        if (!shouldRetry(error) || (error as ClientError).code !== 'notLeader') throw error;
        if (signal?.aborted) throw errorOfSignal(signal);
      }
      await pause(retryPauseMs, signal);
    }
  }
}

function opener(servers: ServerList, database: string): Open {
  return async (signal) => {
    const leader = await connectToLeader(servers, signal, refusedForMs);
    return DatabaseConnection.open(leader, database, signal, { textsWithNul: true }).catch(
      (error) => {
        throw notExecuted(error);
      },
    );
  };
}

/** Runs a query, prints its rows, and returns their count. */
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
    // Once rows have been printed, a retry would print them twice.
    throw rows === undefined ? error : partlyExecuted(error);
  }
  await printer.end();
  return rows ?? 0;
}

/** Returns how many statements start within the first `bytes` of their concatenated SQL. */
function countIn(statements: readonly SentStatement<Buffer>[], bytes: number): number {
  let count = 0;
  for (let at = 0; at < bytes && count < statements.length; count++) {
    at += statements[count]?.sql.length ?? 0;
  }
  return count;
}
