import { DqliteError } from '../base/errors.ts';
import { pragmaOf } from '../base/sql-kinds.ts';
import { type Freshness, newest } from '../gateway/ports/freshness.ts';
import { Framer } from '../protocol/framer.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { heededFlag, openFlag } from '../protocol/open-flags.ts';
import { noParameters, type Parameters } from '../protocol/parameters.ts';
import { type Request, requests } from '../protocol/requests.ts';
import { decodeResponse, type Response, type ResponseOf } from '../protocol/responses.ts';
import { Writer } from '../protocol/words.ts';
import { inSlices } from '../runtime/slices/time-slice.ts';
import type { Link, LinkUser, OpenLink } from './link.ts';
import { decodeLong, LONG_BYTES } from './long-values.ts';
import { haveSameCounts, newState, type SessionState } from './session-state.ts';

/** Some of the rows of a result. */
export type Rows = ResponseOf<'describedRows'>['batch'];
/** The counts of a statement, and the state of the session after it. */
export type Ran = ResponseOf<'ran'>;
/** The description of a compiled statement. */
export type StatementDetails = ResponseOf<'statementDetails'>;

/** Gets the rows of a statement while they arrive. */
export interface RowsReader {
  /** No more rows are read until a returned promise is settled. */
  take(rows: Rows): Promise<void> | void;
  /** The statement runs again from its start. False: it cannot, because the client has seen some of the rows. */
  restart(): boolean;
}

/** Drops the rows of a statement. */
export const noReader: RowsReader = { take: () => {}, restart: () => true };

/** SQLITE_ERROR */
const sqliteError = 1;

/** The longest answer, which has at least one row in each message. */
const MAX_ANSWER_BYTES = 1024 ** 3 + 4096;

/**
 * The connection to the server has ended before its answer. The request may have been carried out.
 */
export class SessionEnded extends Error {}

/** One session on the leader, with a database open. Runs one request at a time. */
export class WireSession implements LinkUser {
  /** The client has a transaction to end. The server may have aborted it already. */
  inTransaction = false;
  /** The counts and settings that the statements so far have left in the session. */
  state = newState;
  readonly #framer = new Framer(MAX_ANSWER_BYTES);
  readonly #writer = new Writer();
  #accepted = newest;
  #link: Link | undefined;
  #ended = false;
  /** The last statement failed and ended a transaction. The server would repeat its error for a COMMIT. */
  #hasJustFailed = false;
  /** The server sends `sessionState`, and knows SET_COUNTS. Older versions of dqlited do neither. */
  #tellsState = false;
  /** A SET_COUNTS leaves together with the next request. Its answer has not been read. */
  #setsCounts = false;
  /** `stopped`: an INTERRUPT has been sent, whose answer follows that of the statement. */
  #statement: 'none' | 'running' | 'stopped' = 'none';
  #wake: (() => void) | undefined;

  /**
   * Opens a database, which the first write creates.
   * @param flags see `openFlag`
   * @throws DqliteError, SessionEnded, or the error of `openLink`. No statement was executed
   */
  static async open(openLink: OpenLink, database: string, flags = 0n): Promise<WireSession> {
    // The protocol would cut the name there, and open another database.
    if (database.includes('\0')) throw DqliteError.of('textWithNul');
    const session = new WireSession();
    session.#link = await openLink(session);
    const filename = nameOfText(database);
    try {
      const all = openFlag.describedRows | openFlag.toldState | flags;
      session.#send({ kind: 'open', filename, flags: all, vfs: '' });
      const { described } = await session.#receive('database');
      session.#tellsState = (described & heededFlag.toldState) !== 0;
      if ((described & heededFlag.describedRows) !== 0) return session;
      throw DqliteError.of(
        'unrecognizedSchema',
        'the leader is a server of C dqlite, or an old one',
      );
    } catch (error) {
      session.close();
      throw error;
    }
  }

  /** False: it has ended, and another one has to be opened. */
  get usable(): boolean {
    return !this.#ended;
  }

  /** `adopt` can make the session what another client expects. */
  get reusable(): boolean {
    const { inTransaction, state } = this;
    if (this.#hasJustFailed) return false;
    if (this.#ended || inTransaction || state.irreplaceable === 1 || state.settings.length > 0)
      return false;
    return this.#tellsState || haveSameCounts(state, newState);
  }

  /**
   * Gives a reusable session the state of a client, which is `newState` unless the client comes from another session. Returns a
   * promise only when it has to wait for the server.
   * @throws DqliteError, SessionEnded
   */
  adopt(state: SessionState): Promise<void> | undefined {
    if (this.#tellsState && !haveSameCounts(state, this.state)) {
      const { changes, lastInsertRowid, totalChanges } = state;
      requests.write(this.#writer, { kind: 'setCounts', changes, totalChanges, lastInsertRowid });
      this.#setsCounts = true;
    }
    this.state = state;
    return state.settings.length === 0 ? undefined : this.#makeSettings(state.settings);
  }

  async #makeSettings(settings: readonly string[]): Promise<void> {
    for (const setting of settings) {
      try {
        await this.run(setting, noParameters, noReader);
      } catch (error) {
        // SQLite has refused the client this setting, too.
        if (!(error instanceof DqliteError) || error.wire !== sqliteError) throw error;
      }
    }
  }

  get unreadBytes(): number {
    return this.#framer.bufferedBytes;
  }

  /** Sets how new the data must be that later statements read on a server that follows. @throws DqliteError, SessionEnded */
  async accept(accepted: Freshness): Promise<void> {
    const { atLeast, maxStalenessMs } = accepted;
    const isSet =
      atLeast === this.#accepted.atLeast && maxStalenessMs === this.#accepted.maxStalenessMs;
    if (isSet) return;
    this.#send({ kind: 'accept', atLeast, maxStalenessMs });
    await this.#receive('empty');
    this.#accepted = accepted;
  }

  /**
   * Runs a text with one statement. When the reader throws, the statement is stopped, and the session goes on.
   * @throws DqliteError, SessionEnded, or the error of the reader
   */
  async run(sql: string, parameters: Parameters, reader: RowsReader): Promise<Ran> {
    if (!this.#tellsState) this.#guessState(sql);
    this.#send({ kind: 'run', database: 0n, sql: Buffer.from(sql), parameters });
    this.#statement = 'running';
    let refusal: { readonly error: unknown } | undefined;
    let response = await this.#next();
    for (; response.kind === 'describedRows'; response = await this.#next()) {
      if (this.#isStopped()) continue;
      this.#link?.taken?.();
      try {
        const reading = reader.take(response.batch);
        if (reading !== undefined) await reading;
      } catch (error) {
        refusal = { error };
        this.stop();
      }
    }
    const isStopped = this.#isStopped();
    this.#statement = 'none';
    if (isStopped) await this.#receive('empty');
    const ran = this.#expect(response, 'ran');
    this.#hasJustFailed = false;
    this.#noteEnd(ran);
    if (!this.#tellsState && ran.rowsAffected > 0n) {
      this.state = { ...this.state, changes: ran.rowsAffected, lastInsertRowid: ran.lastInsertId };
    }
    if (refusal !== undefined) throw refusal.error;
    return ran;
  }

  /** Ends the rows of the running statement. It must be a read, or have sent rows: a write sends them when it is done. */
  stop(): void {
    if (this.#statement !== 'running' || this.#ended) return;
    this.#statement = 'stopped';
    this.#send({ kind: 'interrupt', database: 0n });
  }

  #isStopped(): boolean {
    return this.#statement === 'stopped';
  }

  /** Describes the first statement of a text. @throws DqliteError, SessionEnded */
  async inspect(sql: string): Promise<StatementDetails> {
    if (!this.#tellsState) this.#guessState(sql);
    this.#send({ kind: 'inspect', database: 0n, sql: Buffer.from(sql) });
    return this.#receive('statementDetails');
  }

  /** Ends the session. An open transaction is rolled back. */
  close(): void {
    this.#ended = true;
    this.#link?.close();
  }

  received(bytes: Buffer): void {
    this.#framer.push(bytes);
    this.#wakeUp();
  }

  ended(): void {
    this.#ended = true;
    this.#wakeUp();
  }

  #send(request: Request): void {
    if (this.#ended || this.#link === undefined) throw new SessionEnded('the session has ended');
    requests.write(this.#writer, request);
    this.#link.send(this.#writer.takeBytes());
  }

  async #receive<K extends Response['kind']>(kind: K): Promise<ResponseOf<K>> {
    return this.#expect(await this.#next(), kind);
  }

  #expect<K extends Response['kind']>(response: Response, kind: K): ResponseOf<K> {
    if (response.kind === kind) return response as ResponseOf<K>;
    if (response.kind === 'failure') throw failureOf(response.code, response.message);
    if (response.kind === 'locatedFailure') {
      this.#hasJustFailed ||= this.inTransaction && response.inTransaction === 0;
      this.#noteEnd(response);
      throw failureOf(response.code, response.message, Number(response.position));
    }
    throw this.#outOfStep(`${response.kind} instead of ${kind}`);
  }

  #outOfStep(answer: string): SessionEnded {
    this.close();
    return new SessionEnded(`the server has sent ${answer}`);
  }

  #noteEnd({ inTransaction, bound }: { inTransaction: number; bound: number }): void {
    this.inTransaction = inTransaction === 1;
    if (!this.#tellsState && bound === 1) this.state = { ...this.state, irreplaceable: 1 };
  }

  /** An older server leaves most settings out of `bound`. */
  #guessState(sql: string): void {
    if (pragmaOf(sql)?.argument !== undefined) this.state = { ...this.state, irreplaceable: 1 };
  }

  async #next(): Promise<Response> {
    for (;;) {
      const frame = this.#framer.next();
      if (frame !== undefined) {
        const response =
          frame.body.length > LONG_BYTES
            ? await inSlices(decodeLong(frame))
            : decodeResponse(frame);
        if (response === undefined) throw this.#outOfStep(`an unknown answer (type ${frame.type})`);
        if (this.#setsCounts) {
          this.#setsCounts = false;
          if (response.kind !== 'empty') throw this.#outOfStep(`${response.kind} instead of empty`);
        } else if (response.kind === 'sessionState') this.state = response;
        else return response;
        continue;
      }
      if (this.#ended) throw new SessionEnded('the connection to the leader has ended');
      const more = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#link?.drained();
      await more;
    }
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

function failureOf(code: number, message: string, position = -1): DqliteError {
  return DqliteError.fromSqlite(code, message, position < 0 ? undefined : position);
}
