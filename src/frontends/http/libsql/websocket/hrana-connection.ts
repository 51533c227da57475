import { lengthOf } from '../../../../formats/cells.ts';
import { enclosed, type Text } from '../../../../formats/long-text.ts';
import {
  accessDeniedError,
  hasNoAccess,
  type Identity,
} from '../../../../gateway/access/access.ts';
import { renewable } from '../../../../gateway/access/grant.ts';
import type { Freshness } from '../../../../gateway/ports/freshness.ts';
import type { Place } from '../../../../gateway/sessions/connection-limits.ts';
import { nameOfText } from '../../../../protocol/kinds.ts';
import { inSlices } from '../../../../runtime/slices/time-slice.ts';
import type { Bound } from '../../../forwarding/bound-statement.ts';
import { ClientSession } from '../../../forwarding/client-session.ts';
import { lacksRoom } from '../../../forwarding/outcomes.ts';
import { parseJson } from '../../body/json.ts';
import { shown } from '../../body/values.ts';
import { type HeldMemory, memoryUsedUp } from '../../held-memory.ts';
import { HttpError, malformed } from '../../http-error.ts';
import { openingFor } from '../../named-database.ts';
import { toClientError } from '../../sql/client-error.ts';
import { ResponseSize } from '../../sql/response-size.ts';
import type { Upgrade } from '../../upgrade.ts';
import { stepsFrom } from '../batch.ts';
import { type Fields, fieldsOf, textOf } from '../input.ts';
import type { LibsqlDependencies } from '../libsql-routes.ts';
import { actionOf } from '../pipeline.ts';
import { StoredTexts } from '../stored-texts.ts';
import { FetchedCursor } from './fetched-cursor.ts';
import { closeCode, type MessageSocket, type MessageUser } from './message-socket.ts';
import { QueuedStream, type StreamOwner } from './queued-stream.ts';

/**
 * The maximum number of streams per WebSocket, as documented in docs/reference/http.md. Each stream has at
 * most one cursor.
 */
const maxStreams = 1024;
/** The memory overhead of a stream, excluding its session. */
const streamBytes = 1024;
const abortedReason =
  "the client's credential is no longer valid: a write in flight may or may not have happened";

/** The parameters taken from the request that opened the WebSocket. */
export interface HranaTarget {
  /** Undefined if the request names none. */
  readonly database: string | undefined;
  readonly accepted: Freshness;
  readonly logIn: Upgrade['logIn'];
  /** The negotiated subprotocol. Empty means version 1. */
  readonly protocol: string;
}

/**
 * The JSON response to a request. It is wrapped in an object so that an async function can return
 * the promise without waiting for it to resolve.
 */
interface Reply {
  readonly response: Promise<Text> | Text;
}

/**
 * Implements the libSQL protocol on one WebSocket: the login, the streams, their cursors, and the
 * stored SQL that all streams share.
 */
export class HranaConnection implements MessageUser, StreamOwner {
  readonly #socket: MessageSocket;
  readonly #target: HranaTarget;
  readonly #deps: LibsqlDependencies;
  readonly #memory: HeldMemory;
  readonly #texts: StoredTexts;
  readonly #streams = new Map<number, QueuedStream>();
  /** Streams that the client has closed, but whose last requests are still running. */
  readonly #closing = new Set<QueuedStream>();
  readonly #cursors = new Map<number, QueuedStream>();
  /**
   * The identity from the client's latest `hello` message, which is how it logs in. The connection
   * is closed when this identity expires.
   */
  #login: Identity | undefined;
  /**
   * The identity under which the streams run. It has the same permissions as `#login`, but stays
   * the same object when the token is renewed.
   */
  #identity: Identity | undefined;
  /** Known once the client has logged in. */
  #database = '';
  /** One place for each stream in use. The first is taken when the client logs in, and is kept. */
  readonly #places: Place[] = [];
  #streamsInUse = 0;
  #isClosed = false;
  /** Whether `tick` has found the login invalid. */
  #hasLostAccess = false;

  constructor(socket: MessageSocket, target: HranaTarget, deps: LibsqlDependencies) {
    this.#socket = socket;
    this.#target = target;
    this.#deps = deps;
    this.#memory = socket.newMemory();
    this.#texts = new StoredTexts(deps.gateway.shared.clientMemory);
  }

  get isAdmitted(): boolean {
    return this.#identity !== undefined;
  }

  get idlesWithLock(): boolean {
    return [...this.#streams.values()].some(({ session }) => session.idlesWithLock);
  }

  get inTransaction(): boolean {
    return [...this.#streams.values()].some(({ session }) => session.inTransaction);
  }

  async read(bytes: Buffer, memory: HeldMemory): Promise<Reply> {
    const message = fieldsOf(await parseJson(bytes, memory), 'a message');
    if (this.#isClosed) return { response: '' };
    if (message.type === 'hello') return { response: await this.#hello(message) };
    if (message.type !== 'request') throw malformed(`unknown message type ${shown(message.type)}`);
    if (this.#identity === undefined) throw malformed('the first message must be hello');
    const id = idIn(message, 'request_id');
    const begun = this.#begin(fieldsOf(message.request, 'a request'), this.#identity, memory);
    const response = begun
      .then((response) => response.response)
      .then(
        (response) =>
          enclosed(`{"type":"response_ok","request_id":${id},"response":`, response, '}'),
        (error) => `{"type":"response_error","request_id":${id},"error":${this.#errorJson(error)}}`,
      );
    await begun.catch(() => {});
    // A driver keeps referring to the SQL that it has stored, until it reconnects.
    if (this.#texts.areIncomplete)
      this.#socket.closeAfterResponses(closeCode.later, memoryUsedUp().message);
    return { response };
  }

  tick(): void {
    const identity = this.#identity;
    if (identity === undefined) return;
    // As over HTTP, a running write has until the next tick to finish and report its outcome.
    if (this.#hasLostAccess) this.#socket.close(closeCode.policy, abortedReason);
    else if (this.closeIfAccessLost() !== undefined) this.#hasLostAccess = true;
    else for (const stream of this.#streams.values()) stream.followLogin(identity);
  }

  closeIfAccessLost(): HttpError | undefined {
    const login = this.#login;
    if (login === undefined || !hasNoAccess(login)) return undefined;
    const { message } = accessDeniedError(login);
    this.#socket.closeAfterResponses(closeCode.policy, message);
    return new HttpError(401, 'LOGIN_NEEDED', message);
  }

  inputEnded(): void {
    // No COMMIT can arrive any more, and a running request may be waiting for the write lock.
    for (const stream of this.#streams.values()) stream.abortAfterRequests();
  }

  closed(): void {
    this.#isClosed = true;
    for (const place of this.#places.splice(0)) this.#deps.gateway.connections.release(place);
    for (const stream of [...this.#streams.values(), ...this.#closing]) stream.abort();
    this.#streams.clear();
    this.#texts.clear();
    this.#memory.free();
  }

  async #hello({ jwt }: Fields): Promise<Text> {
    try {
      const identity = await this.#target.logIn(textOf(jwt ?? '', 'jwt') || undefined);
      const { database = this.#database } = this.#target;
      const opening =
        database === ''
          ? await this.#deps.defaultOpening(identity)
          : openingFor(identity, database);
      if (this.#isClosed) return '';
      this.#database = opening.database;
      if (this.#places.length === 0) this.#takePlace(identity);
      this.#login = identity;
      this.#identity = renewable(identity);
      return '{"type":"hello_ok"}';
    } catch (error) {
      if (!(error instanceof HttpError || lacksRoom(error))) throw error;
      await this.#socket.send(`{"type":"hello_error","error":${this.#errorJson(error)}}`);
      this.#socket.close(closeCode.policy, (error as Error).message);
      return '';
    }
  }

  /**
   * Parses a request and queues it on its stream. References to stored SQL are resolved now, not
   * when the request runs.
   */
  async #begin(request: Fields, identity: Identity, memory: HeldMemory): Promise<Reply> {
    const denied = this.closeIfAccessLost();
    if (denied !== undefined) throw denied;
    const { type } = request;
    const done = `{"type":"${type}"}`;
    switch (type) {
      case 'open_stream':
        this.#openStream(idIn(request, 'stream_id'), identity);
        return { response: done };
      case 'close_stream':
        return { response: this.#closeStream(idIn(request, 'stream_id')).then(() => done) };
      case 'open_cursor':
        await this.#openCursor(request, identity);
        return { response: done };
      case 'fetch_cursor': {
        const cursor = this.#cursors.get(idIn(request, 'cursor_id'))?.cursor;
        if (cursor === undefined) throw malformed(`there is no open cursor ${request.cursor_id}`);
        return { response: cursor.fetch(idIn(request, 'max_count'), memory) };
      }
      case 'close_cursor': {
        const id = idIn(request, 'cursor_id');
        const closed = this.#cursors.get(id)?.closeCursor();
        this.#cursors.delete(id);
        return { response: closed?.then(() => done) ?? done };
      }
      case 'store_sql':
        // Drivers do not wait for this response, so the text is checked when it is used.
        this.#texts.set(idIn(request, 'sql_id'), textOf(request.sql, 'sql'));
        return { response: done };
      case 'close_sql':
        this.#texts.delete(idIn(request, 'sql_id'));
        return { response: done };
      case 'execute':
      case 'batch':
      case 'sequence':
      case 'describe':
      case 'get_autocommit':
        return this.#run(request, identity, memory);
      default:
        throw malformed(`unknown request type ${shown(type)}`);
    }
  }

  async #run(request: Fields, identity: Identity, memory: HeldMemory): Promise<Reply> {
    const { extendedCodes, maxResponseBytes } = this.#deps;
    const stream = this.#freeStream(request);
    const size = new ResponseSize(maxResponseBytes, memory);
    const closesNext = (): boolean => stream.closesNext;
    const untilNextKnown = () => stream.untilNextOr(() => this.#socket.catchUp());
    const options = { size, memory, extendedCodes, closesNext, untilNextKnown };
    const target = { session: stream.session, texts: this.#texts, closed: false };
    const action = await inSlices(actionOf(request, target, options));
    return { response: stream.run(identity, action) };
  }

  #openStream(id: number, identity: Identity): void {
    if (this.#streams.has(id)) throw malformed(`the stream ${id} is already open`);
    if (this.#streams.size >= maxStreams) {
      throw new HttpError(400, 'TOO_MANY_STREAMS', `a WebSocket can have ${maxStreams} streams`);
    }
    this.#memory.take(streamBytes);
    const { accepted } = this.#target;
    const session = new ClientSession(this.#deps.sessions, { database: this.#database, identity });
    session.isEarlyHrana = this.#target.protocol !== 'hrana3';
    this.#streams.set(id, new QueuedStream(session, accepted, this));
  }

  admit(identity: Identity): void {
    if (this.#streamsInUse > 0 && !this.#isClosed) this.#takePlace(identity);
    this.#streamsInUse++;
  }

  release(): void {
    if (--this.#streamsInUse > 0) this.#deps.gateway.connections.release(this.#places.pop());
  }

  #takePlace(identity: Identity): void {
    const use = { identity, database: nameOfText(this.#database) };
    this.#places.push(this.#deps.gateway.connections.take(use));
  }

  async #closeStream(id: number): Promise<void> {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#streams.delete(id);
    for (const [cursor, owner] of this.#cursors) if (owner === stream) this.#cursors.delete(cursor);
    this.#closing.add(stream);
    await stream.close();
    this.#closing.delete(stream);
    this.#memory.free(streamBytes);
  }

  async #openCursor(request: Fields, identity: Identity): Promise<void> {
    const id = idIn(request, 'cursor_id');
    if (this.#cursors.has(id)) throw malformed(`the cursor ${id} is already open`);
    const stream = this.#freeStream(request);
    // The cursor keeps the batch's steps after the message that opened it has been answered and its
    // memory freed, so the steps need their own memory account.
    const memory = this.#socket.newMemory();
    try {
      const steps = await inSlices(stepsFrom(request.batch, this.#texts, memory));
      memory.take(steps.reduce((sum, { statement }) => sum + lengthOfStatement(statement), 0));
      const cursor = stream.openCursor(new FetchedCursor(stream.session, memory, this.#deps));
      this.#cursors.set(id, stream);
      void stream
        .run(identity, () => cursor.run(steps))
        .catch((error) => this.#socket.fail(error))
        .finally(() => memory.free());
    } catch (error) {
      memory.free();
      throw error;
    }
  }

  /** @throws HttpError */
  #freeStream(request: Fields): QueuedStream {
    const id = idIn(request, 'stream_id');
    const stream = this.#streams.get(id);
    if (stream === undefined) throw malformed(`there is no open stream ${id}`);
    if (stream.cursor !== undefined)
      throw malformed(`the stream ${id} has an open cursor: close it first`);
    return stream;
  }

  #errorJson(error: unknown): string {
    return JSON.stringify(toClientError(error, this.#deps.extendedCodes));
  }
}

function idIn(fields: Fields, name: string): number {
  const id = fields[name];
  if (typeof id === 'number' && Number.isInteger(id)) return id;
  throw malformed(`${name} must be an integer`);
}

function lengthOfStatement({ named, sql, values }: Bound): number {
  return [...values, ...named.values()].reduce((sum, value) => sum + lengthOf(value), sql.length);
}
