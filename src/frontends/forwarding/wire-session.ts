import { DqliteError, errorTable } from '../../base/errors.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { insertsRows, takesLock } from '../../base/sql-kinds.ts';
import { type Freshness, newest } from '../../gateway/ports/freshness.ts';
import { type Frame, Framer } from '../../protocol/framer.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { openFlag, supportedFlag } from '../../protocol/open-flags.ts';
import { noParameters, type Parameters } from '../../protocol/parameters.ts';
import { type Request, type RequestOf, requests } from '../../protocol/requests.ts';
import { decodeResponse, type Response, type ResponseOf } from '../../protocol/responses.ts';
import { EncodedRows, rowsType } from '../../protocol/rows.ts';
import { extensionSchema } from '../../protocol/table.ts';
import { Writer, wordBytes } from '../../protocol/words.ts';
import { inSlices } from '../../runtime/slices/time-slice.ts';
import type { Link, LinkUser, OpenLink } from './link.ts';
import { decodeLong, longBytes } from './long-values.ts';
import { haveSameCounts, newState, type SessionState } from './session-state.ts';

/** One batch of result rows. */
export type Rows = ResponseOf<'describedRows'>['batch'];
/** The counters of a completed statement, and the session's state after it. */
export type Ran = ResponseOf<'ran'> & {
  /** `lastInsertId`, if the statement is an insert that changed a row. */
  readonly insertedRowid: bigint | undefined;
};
/** The description of a compiled statement. */
export type StatementDetails = ResponseOf<'statementDetails'>;

/** Consumes the rows of a statement as they arrive. */
export interface RowsReader {
  /** If this returns a promise, no more rows are read until it settles. */
  take(rows: Rows): Promise<void> | void;
  /**
   * Called before the statement is retried from the start. Returns false to prevent the retry, if
   * the client has already seen some rows.
   */
  restart(): boolean;
}

/** Discards the rows of a statement. */
export const noReader: RowsReader = { take: () => {}, restart: () => true };

/** SQLITE_ERROR */
const sqliteError = 1;

/**
 * The size of the largest possible response. It is this large because a row is never split across
 * messages.
 */
const maxResponseBytes = 1024 ** 3 + 4096;

/**
 * If the server has a memory limit, memory must be reserved before a message of at least this size
 * is received.
 */
const reservedFromBytes = 1024 ** 2;
/** The same for `Link.admit`. */
const admittedFromBytes = 64 * 1024;
/**
 * How many copies of a message may be allocated while it is consumed: the concatenated network
 * chunks, the decoded pieces of a string, the flattened string, and the front end's encoded output.
 */
const copiesOfMessage = 4;

/**
 * Thrown when the connection closes before the response arrives. The request may have been
 * executed.
 */
export class SessionEnded extends Error {}

/** A session on the leader, with a database open. It runs one request at a time. */
export class WireSession implements LinkUser {
  /** Whether the client has a transaction to end. The server may already have aborted it. */
  inTransaction = false;
  /** The counters and settings left by the statements run so far. */
  state = newState;
  readonly #framer = new Framer(maxResponseBytes);
  readonly #writer = new Writer();
  #accepted = newest;
  #link: Link | undefined;
  #ended = false;
  #hasLocked = false;
  #canPark = false;
  /**
   * Whether the last statement failed and thereby ended a transaction. If so, the server would
   * reject a following COMMIT with that statement's error.
   */
  #hasJustFailed = false;
  /** Whether a SET_COUNTS is pipelined with the next request and its response is still unread. */
  #setsCounts = false;
  /**
   * The state of the current statement. `stopped` means that an INTERRUPT was sent, so the server
   * will send a response to the INTERRUPT after the statement's own response. While it is
   * `unwanted`, its rows are discarded, but an INTERRUPT could hit a later step of its batch.
   */
  #statement: 'none' | 'running' | 'unwanted' | 'stopped' = 'none';
  /** The number of steps of the current batch that have no result yet. */
  #stepsLeft = 0;
  /** How much more the server sends before it makes the current step the batch's last. */
  #batchBytesLeft = 0;
  #wake: (() => void) | undefined;
  /** Releases the memory reserved for the message that is being received or consumed. */
  #release: (() => void) | undefined;

  /**
   * Opens a database. If it doesn't exist, the first write creates it.
   * @param flags see `openFlag`
   * @throws DqliteError, SessionEnded, or the error from `openLink`. No statement was executed
   */
  static async open(openLink: OpenLink, database: string, flags = 0n): Promise<WireSession> {
    // Reject a name with a NUL, because the protocol would truncate it there and open a different
    // database.
    if (database.includes('\0')) throw DqliteError.of('textWithNul');
    const session = new WireSession();
    session.#link = await openLink(session);
    const filename = nameOfText(database);
    try {
      const all = openFlag.describedRows | openFlag.toldState | openFlag.batches | flags;
      session.#send({ kind: 'open', filename, flags: all, vfs: '' });
      const { described } = await session.#receive('database');
      session.#canPark = (described & supportedFlag.pooling) !== 0;
      if ((described & supportedFlag.toldState) !== 0) return session;
      throw DqliteError.of('unrecognizedSchema', 'the leader runs C dqlite');
    } catch (error) {
      session.close();
      throw error;
    }
  }

  /** False once the session has been closed and must be replaced. */
  get usable(): boolean {
    return !this.#ended;
  }

  /** Whether the session is idle in a transaction that, judging by its SQL, has the write lock. */
  get idlesWithLock(): boolean {
    return this.#hasLocked && this.inTransaction && this.#statement === 'none';
  }

  /** Whether the server has gone on to another step, so that `nextStep` must be called next. */
  get isInBatch(): boolean {
    return this.#stepsLeft > 0;
  }

  get isRemote(): boolean {
    return this.#link?.isRemote === true;
  }

  /** Whether `adopt` can prepare this session for another client. */
  get reusable(): boolean {
    const { inTransaction, state } = this;
    if (this.#hasJustFailed) return false;
    return !(
      this.#ended ||
      inTransaction ||
      state.irreplaceable === 1 ||
      state.settings.length > 0
    );
  }

  /**
   * Restores a client's state in a reusable session. The state is `newState` unless the client is
   * moving from another session. Returns a promise only if a round trip to the server is needed.
   * @throws DqliteError, SessionEnded
   */
  adopt(state: SessionState): Promise<void> | undefined {
    if (!haveSameCounts(state, this.state)) {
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
        await this.run(internalHint + setting, noParameters, noReader);
      } catch (error) {
        // Ignore SQLITE_ERROR, since the setting failed the same way when the client first ran it.
        if (!(error instanceof DqliteError) || error.wire !== sqliteError) throw error;
      }
    }
  }

  get unreadBytes(): number {
    return this.#framer.bufferedBytes;
  }

  /**
   * Sets the freshness that later reads require on a follower.
   * @throws DqliteError, SessionEnded
   */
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
   * Runs a single SQL statement. If the reader throws, the statement is interrupted and the session
   * remains usable.
   * @throws DqliteError, SessionEnded, or the reader's error
   */
  run(sql: string, parameters: Parameters, reader: RowsReader): Promise<Ran> {
    if (this.#ended) return Promise.reject(hasEnded());
    this.#send({ kind: 'run', database: 0n, sql: Buffer.from(sql), parameters });
    return this.nextStep(sql, reader);
  }

  /**
   * Starts a batch in an open transaction, and runs its first step like `run`.
   * @param count the number of steps, none of which may be silent or end the transaction
   */
  async runBatch(
    sql: string,
    request: Omit<RequestOf<'batch'>, 'kind' | 'database'>,
    count: number,
    reader: RowsReader,
  ): Promise<Ran> {
    this.#send({ kind: 'batch', database: 0n, ...request });
    this.#stepsLeft = count;
    this.#batchBytesLeft = request.maxBytes;
    return this.nextStep(sql, reader);
  }

  /** Like `run`, for a statement that has already been sent. */
  async nextStep(sql: string, reader: RowsReader): Promise<Ran> {
    this.#statement = 'running';
    let refusal: { readonly error: unknown } | undefined;
    let response = this.#nextIfBuffered() ?? (await this.#next());
    for (
      ;
      response.kind === 'describedRows';
      response = this.#nextIfBuffered() ?? (await this.#next())
    ) {
      if (!this.#wantsRows()) continue;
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
    this.#stepsLeft = response.kind === 'stepRan' ? this.#stepsLeft - 1 : 0;
    const ran = response.kind === 'stepRan' ? ranOf(response) : this.#expect(response, 'ran');
    this.#hasJustFailed = false;
    this.inTransaction = ran.inTransaction === 1;
    this.#hasLocked = this.inTransaction && (this.#hasLocked || takesLock(sql));
    if (refusal !== undefined) throw refusal.error;
    // An unchanged rowid says nothing, because an insert may repeat the previous insert's rowid.
    const hasInserted = ran.rowsAffected > 0n && insertsRows(sql);
    return Object.assign(ran, { insertedRowid: hasInserted ? ran.lastInsertId : undefined });
  }

  /**
   * Stops the running statement from sending further rows. Call this only if the statement is a
   * read or has already sent rows. That rule ensures that a write is never interrupted midway,
   * because a write sends rows only after it has completed.
   */
  stop(): void {
    if (this.#statement === 'none' || this.#isStopped() || this.#ended) return;
    const isLast = this.#stepsLeft <= 1 || this.#batchBytesLeft < 0;
    this.#statement = isLast ? 'stopped' : 'unwanted';
    if (isLast) this.#send({ kind: 'interrupt', database: 0n });
  }

  /** Called for each message of rows. Interrupts an unwanted statement as soon as that is safe. */
  #wantsRows(): boolean {
    if (this.#statement === 'unwanted') this.stop();
    return this.#statement === 'running';
  }

  #isStopped(): boolean {
    return this.#statement === 'stopped';
  }

  /**
   * Uploads the next pages of a file. See the request `load`.
   * @throws DqliteError, SessionEnded
   */
  async load(fields: Omit<RequestOf<'load'>, 'kind'>): Promise<void> {
    this.#send({ kind: 'load', ...fields });
    await this.#receive(fields.check ? 'loaded' : 'empty');
  }

  /**
   * Describes the first statement in `sql`.
   * @throws DqliteError, SessionEnded
   */
  async inspect(sql: string): Promise<StatementDetails> {
    this.#send({ kind: 'inspect', database: 0n, sql: Buffer.from(sql) });
    return this.#receive('statementDetails');
  }

  /** Lets the server end this session before its next request. See `Session.park`. */
  park(continues: boolean): void {
    if (!this.#canPark || this.#ended) return;
    if (!this.#link?.park) this.#send({ kind: 'park', continues: continues ? 1n : 0n });
    // Temporary tables must not depend on the size of a cache.
    else if (this.state.irreplaceable === 0) this.#link.park(continues);
  }

  /** Closes the session. An open transaction is rolled back. */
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
    if (this.#ended || this.#link === undefined) throw hasEnded();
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
      this.inTransaction = response.inTransaction === 1;
      const error = failureOf(response.code, response.message, Number(response.position));
      if (response.committed === 1) failuresAfterCommit.add(error);
      throw error;
    }
    throw this.#outOfStep(`${response.kind} instead of ${kind}`);
  }

  #outOfStep(response: string): SessionEnded {
    this.close();
    return new SessionEnded(`the server has sent ${response}`);
  }

  /**
   * Returns the next response if it is short and has already arrived, as is usual on the leader. If
   * this returns undefined, await `#next`.
   */
  #nextIfBuffered(): Response | undefined {
    if (this.#release !== undefined) return undefined;
    if (this.#framer.nextBodyBytes >= Math.min(longBytes, admittedFromBytes)) return undefined;
    const frame = this.#framer.next();
    return frame && this.#unlessInternal(decodeShort(frame), frame);
  }

  /** Consumes a response that only concerns the session's state, and returns any other. */
  #unlessInternal(response: Response | undefined, { body, type }: Frame): Response | undefined {
    this.#batchBytesLeft -= wordBytes + body.length;
    if (response === undefined) throw this.#outOfStep(`an unknown response (type ${type})`);
    if (this.#setsCounts) {
      this.#setsCounts = false;
      // The server has ended the parked session, and has read neither request.
      if ('code' in response && response.code === errorTable.notLeader.wire) return response;
      if (response.kind !== 'empty') throw this.#outOfStep(`${response.kind} instead of empty`);
    } else if (response.kind === 'sessionState') this.state = response;
    else return response;
    return undefined;
  }

  async #next(): Promise<Response> {
    this.#release?.();
    this.#release = undefined;
    for (;;) {
      // The link is not drained while waiting for memory, so backpressure keeps the rest of the
      // message on the sender's side.
      const bytes = this.#framer.nextBodyBytes;
      if (bytes >= admittedFromBytes) this.#release ??= await this.#reserve(bytes);
      const frame = this.#framer.next();
      if (frame !== undefined) {
        const response =
          frame.body.length > longBytes ? await inSlices(decodeLong(frame)) : decodeShort(frame);
        const wanted = this.#unlessInternal(response, frame);
        if (wanted !== undefined) return wanted;
        continue;
      }
      if (this.#ended) {
        this.#release?.();
        throw new SessionEnded('the connection to the leader has ended');
      }
      const more = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#link?.drained();
      await more;
    }
  }

  /** Waits until there is memory for a message, and returns a function that releases it. */
  async #reserve(bytes: number): Promise<() => void> {
    const link = this.#link;
    // Delaying the holder of the write lock would delay every writer.
    const holdsLock = this.#hasLocked && this.inTransaction;
    const endTurn = holdsLock ? undefined : await link?.admit?.(bytes);
    const release =
      bytes < reservedFromBytes ? undefined : await link?.reserve?.(copiesOfMessage * bytes);
    return () => {
      release?.();
      endTurn?.();
    };
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

/** Like `decodeResponse`, but leaves rows encoded, because most readers only turn them into JSON. */
function decodeShort(frame: Frame): Response | undefined {
  if (frame.type !== rowsType || frame.schema !== extensionSchema) return decodeResponse(frame);
  return { kind: 'describedRows', batch: new EncodedRows(frame.body) };
}

function hasEnded(): SessionEnded {
  return new SessionEnded('the session has ended');
}

function ranOf({ lastInsertId, rowsAffected }: ResponseOf<'stepRan'>): ResponseOf<'ran'> {
  const state = { inTransaction: 1, bound: 0, index: undefined, since: undefined };
  return { kind: 'ran', lastInsertId, rowsAffected, ...state };
}

const failuresAfterCommit = new WeakSet<object>();

/** Returns true if the statement that threw `error` had committed changes by then. */
export function followsCommit(error: unknown): boolean {
  return error instanceof DqliteError && failuresAfterCommit.has(error);
}

function failureOf(code: number, message: string, position = -1): DqliteError {
  return DqliteError.received(code, message, position < 0 ? undefined : position);
}
