import { onlyReads } from '../../../src/base/sql-kinds.ts';
import type { SqlText } from '../../../src/base/sql-lexer.ts';
import { nameOfText } from '../../../src/protocol/kinds.ts';
import { openFlag } from '../../../src/protocol/open-flags.ts';
import { encodeParameters, maxParametersOfSchema0 } from '../../../src/protocol/parameters.ts';
import type { Request } from '../../../src/protocol/requests.ts';
import type { Response, ResponseOf } from '../../../src/protocol/responses.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { Writer } from '../../../src/protocol/words.ts';
import type { Connection } from './connection.ts';
import { Deadline, deadlineOf, errorOfSignal, type Limit, timeoutError } from './deadline.ts';
import { withDeclaredTypes } from './declared-types.ts';
import { observe } from './diagnostics.ts';
import { ClientError } from './errors.ts';
import { batchesOf, type FirstRows, type RowBatch, whenEnded } from './first-rows.ts';
import type { BoundSql } from './parameters.ts';
import { notExecuted } from './repeating.ts';

/** When the server does not confirm an interrupt in this time, the connection closes. */
const INTERRUPT_GRACE_MS = 5000;
/** The code with which servers refuse a request that they do not know. */
const SQLITE_ERROR = 1;
/** How many compiled statements a connection keeps. */
const KEPT_STATEMENTS = 64;

interface SentSql extends BoundSql {
  readonly isPrepared: boolean;
}

export interface OpenOptions {
  /** The connection only reads, and its server may follow. What was written in `maxStalenessMs` before a query may be missing. */
  readonly reads?: { readonly maxStalenessMs: number };
  /** Values of columns that are declared as dates or booleans have these types of the protocol. */
  readonly declaredTypes?: boolean;
  /** A text that contains NUL arrives as a text instead of a blob, if the server supports that. */
  readonly textsWithNul?: boolean;
}

/**
 * A connection on which one database is open. Runs one request at a time, with values as the protocol has them. When a signal
 * ends a request, the server is asked to stop the statement; if it stops in time, the connection can be used again.
 */
export class DatabaseConnection {
  readonly #connection: Connection;
  readonly #hasDeclaredTypes: boolean;
  /** The ids of compiled statements, by SQL text. The statement that was used last is at the end. */
  readonly #statements = new Map<string, number>();
  #busy = false;
  #isShared = false;

  /** Opens a database. The first write creates it. Closes the connection when this fails. */
  static async open(
    connection: Connection,
    database: string,
    signal?: AbortSignal,
    { declaredTypes, reads, textsWithNul }: OpenOptions = {},
  ): Promise<DatabaseConnection> {
    const filename = nameOfText(database);
    const plain = openFlag.plainValues | (textsWithNul === true ? openFlag.describedRows : 0n);
    const values = declaredTypes === true ? openFlag.describedRows : plain;
    const flags = values | (reads === undefined ? 0n : openFlag.readsAnywhere);
    try {
      await connection.ask({ kind: 'open', filename, flags, vfs: '' }, 'database', signal);
      const { maxStalenessMs = 0 } = reads ?? {};
      if (maxStalenessMs > 0) {
        await connection.ask({ kind: 'accept', maxStalenessMs, atLeast: 0 }, 'empty', signal);
      }
      return new DatabaseConnection(connection, declaredTypes === true);
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(connection: Connection, hasDeclaredTypes: boolean) {
    this.#connection = connection;
    this.#hasDeclaredTypes = hasDeclaredTypes;
  }

  /**
   * From now on several queries can run at the same time. They can have no limit, and no more than one batch of rows: otherwise the
   * connection closes.
   */
  share(): this {
    this.#isShared = true;
    this.#connection.share();
    return this;
  }

  /** The address of the server. */
  get address(): string {
    return this.#connection.address;
  }

  /** How long a call waits for an answer by now. */
  get silentMs(): number {
    return this.#connection.silentMs;
  }

  /** Closes the connection. Calls fail as when the network has failed. */
  giveUp(reason: string): void {
    this.#connection.giveUp(reason);
  }

  /** False when the connection is closed. */
  get usable(): boolean {
    return !this.#connection.closed;
  }

  /** Runs all statements of `sql`. No statement may return rows. */
  exec(sql: SqlText, values: readonly Value[], limit?: Limit): Promise<ResponseOf<'result'>> {
    return this.#single(sqlRequest('execSql', sql, values), 'result', limit);
  }

  /**
   * Runs the statements of `sql`, which must have two or more. The answer says how far they have come: an error or the time may have
   * stopped them. Undefined: a C server has refused the request, and nothing was executed.
   */
  async script(
    sql: Uint8Array,
    signal?: AbortSignal,
  ): Promise<ResponseOf<'scriptRan'> | undefined> {
    try {
      return await this.#single({ kind: 'script', database: 0n, sql }, 'scriptRan', signal);
    } catch (error) {
      if (error instanceof ClientError && error.wire === SQLITE_ERROR) return undefined;
      throw error;
    }
  }

  /** Runs the only statement of `sql`. The server stops it when the caller leaves the loop over the batches. */
  query(sql: SqlText, values: readonly Value[], limit?: Limit): AsyncGenerator<RowBatch> {
    return batchesOf(() => this.read(sql, values, limit));
  }

  /** Like `query`, but returns the first rows as soon as they are there. */
  read(sql: SqlText, values: readonly Value[], limit?: Limit): Promise<FirstRows> {
    return this.#firstRows(sqlRequest('querySql', sql, values), sql, limit);
  }

  /** Like `exec`, for one statement. The server keeps the compiled statement for the next call. */
  async execPrepared(
    sql: string,
    values: readonly Value[],
    limit?: Limit,
  ): Promise<ResponseOf<'result'>> {
    const statement = this.#kept(sql) ?? (await this.#compile(sql, limit));
    return this.#single(preparedRequest('exec', statement, values), 'result', limit, sql);
  }

  /** Like `read`. The server keeps the compiled statement for the next call. */
  async readPrepared(sql: string, values: readonly Value[], limit?: Limit): Promise<FirstRows> {
    const statement = this.#kept(sql) ?? (await this.#compile(sql, limit));
    return this.#firstRows(preparedRequest('query', statement, values), sql, limit);
  }

  /** `exec` or `execPrepared`, as the call asks. */
  execCall({ isPrepared, sql, values }: SentSql, limit: Limit): Promise<ResponseOf<'result'>> {
    return isPrepared ? this.execPrepared(sql, values, limit) : this.exec(sql, values, limit);
  }

  /** `read` or `readPrepared`, as the call asks. */
  readCall({ isPrepared, sql, values }: SentSql, limit: Limit): Promise<FirstRows> {
    return isPrepared ? this.readPrepared(sql, values, limit) : this.read(sql, values, limit);
  }

  /** The id of a compiled statement. Undefined: it has to be compiled. */
  #kept(sql: string): number | undefined {
    const statement = this.#statements.get(sql);
    if (statement === undefined) return undefined;
    this.#statements.delete(sql);
    this.#statements.set(sql, statement);
    return statement;
  }

  /**
   * Compiles a statement and returns its id. When too many are kept, the one that was not used for the longest time is removed. An error
   * here means that the statement was not executed.
   */
  async #compile(sql: string, limit: Limit): Promise<number> {
    try {
      const [oldest] = this.#statements;
      if (oldest !== undefined && this.#statements.size >= KEPT_STATEMENTS) {
        this.#statements.delete(oldest[0]);
        await this.#single({ kind: 'finalize', database: 0, statement: oldest[1] }, 'empty');
      }
      const text = Buffer.from(sql);
      const request = { kind: 'prepare', schema: 0, database: 0n, sql: text } as const;
      const { statement } = await this.#single(request, 'statement', limit);
      this.#statements.set(sql, statement);
      return statement;
    } catch (error) {
      throw notExecuted(error);
    }
  }

  close(): void {
    this.#connection.close();
  }

  /** Sends a request that has one answer. */
  async #single<K extends Response['kind']>(
    request: Request,
    kind: K,
    limit?: Limit,
    sql?: string,
  ): Promise<ResponseOf<K>> {
    checkLimit(limit);
    const observed = observe(this.address, request, sql);
    this.#send(request);
    try {
      return this.#connection.expect(await this.#receive(limit), kind);
    } catch (error) {
      observed?.failed(error);
      throw error;
    } finally {
      this.#busy = false;
      observed?.ended();
    }
  }

  /** Sends a query, whose answers are batches of rows. */
  async #firstRows(request: Request, sql: SqlText, limit: Limit): Promise<FirstRows> {
    checkLimit(limit);
    const observed = observe(this.address, request, typeof sql === 'string' ? sql : undefined);
    const ended = (error?: unknown): void => {
      this.#busy = false;
      if (error !== undefined) observed?.failed(error);
      observed?.ended();
    };
    const next = async (): Promise<RowBatch> => {
      const response = await this.#receive(limit);
      if (response.kind !== 'describedRows') return this.#connection.expect(response, 'rows').batch;
      const { batch: described } = response;
      if (this.#hasDeclaredTypes) return withDeclaredTypes(described);
      return { ...described, columns: described.columns.map(({ name }) => name) };
    };
    this.#send(request);
    let batch: RowBatch;
    try {
      batch = await next();
    } catch (error) {
      ended(error);
      throw onlyReads(sql) ? notExecuted(error) : error;
    }
    const end = async (): Promise<void> => {
      if (this.usable) await this.#interrupt();
    };
    return whenEnded({ batch, others: batch.done ? undefined : { next, end } }, ended);
  }

  #send(request: Request): void {
    if (this.#busy && !this.#isShared) {
      const advice = 'await it, or read its rows to their end';
      throw new ClientError('misuse', `the previous statement is still running: ${advice}`);
    }
    try {
      this.#connection.send(request);
    } catch (error) {
      // The connection was closed before: the request was not sent.
      throw notExecuted(error);
    }
    this.#busy = true;
  }

  /**
   * Waits for the next answer. At the limit it interrupts the statement. The statement may have ended before the interrupt: then its
   * result is returned, so that the caller knows that the write was executed.
   */
  async #receive(limit: Limit): Promise<Response> {
    try {
      return await this.#connection.receive(limit);
    } catch (error) {
      if (!hasReachedLimit(error) || !this.usable) throw error;
      const last = await this.#interrupt();
      if (last?.kind === 'result' || last?.kind === 'scriptRan') return last;
      throw error;
    }
  }

  /** Stops the running statement. Returns the last answer before the answer to the interrupt, if there was one. */
  async #interrupt(): Promise<Response | undefined> {
    const grace = Deadline.of({ timeoutMs: INTERRUPT_GRACE_MS });
    let last: Response | undefined;
    try {
      this.#connection.send({ kind: 'interrupt', database: 0n });
      for (;;) {
        const response = await this.#connection.receive(grace);
        if (response.kind === 'empty') return last;
        last = response;
      }
    } catch {
      this.#connection.close();
      return last;
    }
  }
}

/** A short write would finish before the interrupt arrives, so a call that is over must not send it. */
function checkLimit(limit: Limit): void {
  const deadline = deadlineOf(limit);
  if (deadline?.hasPassed !== true) return;
  throw deadline.caller?.aborted === true ? errorOfSignal(deadline.caller) : timeoutError();
}

function hasReachedLimit(error: unknown): boolean {
  return error instanceof ClientError && (error.code === 'timeout' || error.code === 'aborted');
}

function sqlRequest(kind: 'execSql' | 'querySql', sql: SqlText, values: readonly Value[]): Request {
  const schema = values.length > maxParametersOfSchema0 ? 1 : 0;
  const parameters = encodeParameters(values, new Writer());
  return { kind, schema, database: 0n, sql: Buffer.from(sql), parameters };
}

function preparedRequest(
  kind: 'exec' | 'query',
  statement: number,
  values: readonly Value[],
): Request {
  const schema = values.length > maxParametersOfSchema0 ? 1 : 0;
  const parameters = encodeParameters(values, new Writer());
  return { kind, schema, database: 0, statement, parameters };
}
