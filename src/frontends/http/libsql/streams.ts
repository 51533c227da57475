import { randomBytes } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import type { ServerId } from '../../../base/ids.ts';
import { hasNoAccess, holderKey } from '../../../gateway/access/access.ts';
import type { Gateway } from '../../../gateway/gateway.ts';
import type { SessionLimits } from '../../../gateway/ports/limits.ts';
import type { ClientMemory } from '../../../gateway/sessions/client-memory.ts';
import type { ConnectionLimits, Place } from '../../../gateway/sessions/connection-limits.ts';
import { ClientSession } from '../../forwarding/client-session.ts';
import type { SessionTarget } from '../../forwarding/idle-sessions.ts';
import type { Sessions } from '../../forwarding/sessions.ts';
import { HttpError } from '../http-error.ts';
import { packContent, partsOfBaton, unpackContent } from './baton.ts';
import type { Stream } from './pipeline.ts';
import { StoredTexts } from './stored-texts.ts';

/**
 * An idle stream releases its session after this long, since HTTP gives no sign that a client has
 * gone away. An explicit --idle-transaction-timeout can extend it.
 */
const idleTimeoutMs = 10_000;
const checkMs = 500;

/**
 * The maximum number of idle streams that keep their session even though the session could be
 * rebuilt from the state in the stream's baton. Behind a load balancer, most such streams continue
 * on another server, so their sessions here are never reused.
 */
const maxSpare = 256;
/**
 * The maximum number of already used batons to remember. The same limit applies to the saved states
 * of idle streams whose batons don't embed their state.
 */
const maxRemembered = 2000;

interface Waiting {
  readonly stream: Stream;
  readonly since: number;
}

/** A stream whose session has been released. */
interface Resting {
  readonly opening: SessionTarget;
  readonly content: string;
}

/**
 * A cursor that is still sending rows. Its client has already received the baton for the stream's
 * next request, so that request may arrive before the cursor finishes.
 */
export interface OpenCursor {
  readonly opening: SessionTarget;
  /** Stops applying backpressure to the cursor, because the client wants to continue the stream. */
  hurry(): void;
  /** Resolves once the stream has been closed or parked for its next request. Never rejects. */
  readonly ended: Promise<void>;
}

/**
 * Manages the streams of libSQL clients. Between requests, a stream is parked under a *baton*, a
 * secret token that each response returns and the next request must present. If a stream has no
 * transaction or temporary tables, its state can be embedded in the baton, so that the stream can
 * outlive its session. See `baton.ts`.
 */
export class Streams {
  readonly #sessions: Sessions;
  readonly #serverId: ServerId;
  readonly #memory: ClientMemory;
  readonly #limits: SessionLimits;
  readonly #connections: ConnectionLimits;
  /**
   * The idle streams, and the streams that a cursor is still using. Both maps are keyed by baton
   * id, oldest first.
   */
  readonly #waiting = new Map<string, Waiting>();
  readonly #cursors = new Map<string, OpenCursor>();
  /** The parked streams that could be rebuilt from their batons alone. */
  readonly #spare = new Set<string>();
  /**
   * The saved states of idle streams whose sessions have been released and whose batons don't embed
   * that state. That happens if the baton was issued before the state was known, or had no room for
   * the stored SQL.
   */
  readonly #resting = new LRUCache<string, Resting>({ max: maxRemembered });
  readonly #used = new LRUCache<string, true>({ max: maxRemembered });
  /**
   * The open streams, keyed by their `usedBaton`. A client that presents such a baton again has not
   * received the latest response, so it can never continue the stream.
   */
  readonly #byUsedBaton = new Map<string, Stream>();
  #timer: NodeJS.Timeout | undefined;

  constructor(sessions: Sessions, { connections, shared }: Gateway) {
    this.#connections = connections;
    this.#limits = shared.limits;
    this.#memory = shared.clientMemory;
    this.#sessions = sessions;
    this.#serverId = shared.server.id;
  }

  /**
   * Returns true if a request body starts with the baton of a stream that may have the write lock.
   * That is assumed of any stream that is tied to another server.
   */
  readonly holdsLock = (start: Buffer): boolean => {
    const baton = /"baton"\s*:\s*"([^"]+)"/.exec(start.toString('latin1'))?.[1];
    if (baton === undefined) return false;
    const { content, id, server } = partsOfBaton(baton);
    if (server !== String(this.#serverId)) return content === undefined;
    return this.#waiting.get(id)?.stream.session.idlesWithLock === true;
  };

  /** Records that a cursor is still using the stream that will later be parked under `id`. */
  lend(id: string, cursor: OpenCursor): void {
    this.#cursors.set(id, cursor);
    void cursor.ended.then(() => this.#cursors.delete(id));
  }

  /**
   * Returns a promise that resolves when the cursor using this baton's stream has finished, or
   * undefined if there is no such cursor. Call it before `take`.
   */
  untilReturned(opening: SessionTarget, baton: unknown): Promise<void> | undefined {
    const cursor = this.#cursors.size === 0 ? undefined : this.#cursors.get(partsOfBaton(baton).id);
    if (cursor === undefined || !isSame(cursor.opening, opening)) return undefined;
    cursor.hurry();
    return cursor.ended;
  }

  /**
   * Returns the stream for this baton, or a new stream if the baton is null.
   * @throws HttpError
   */
  take(opening: SessionTarget, baton: unknown): Stream {
    if (baton === null || baton === undefined) return this.#open(opening);
    const { content, id } = partsOfBaton(baton);
    const abandoned = this.#byUsedBaton.get(id);
    if (abandoned !== undefined) {
      if (isSame(abandoned.session.opening, opening)) this.abandon(abandoned);
      throw expired();
    }
    const opener = this.#waiting.get(id)?.stream.session.opening.identity;
    if (opener !== undefined && hasNoAccess(opener)) this.#release(id);
    const waiting = this.#waiting.get(id)?.stream;
    const resting = this.#resting.get(id);
    const owner = waiting?.session.opening ?? resting?.opening ?? opening;
    if (this.#used.has(id) || !isSame(owner, opening)) throw expired();
    const stream = waiting ?? this.#revive(opening, resting?.content ?? content);
    this.#waiting.delete(id);
    this.#spare.delete(id);
    this.#resting.delete(id);
    if (content !== undefined) this.#used.set(id, true);
    this.#byUsedBaton.delete(stream.usedBaton ?? '');
    this.#byUsedBaton.set(id, stream);
    stream.usedBaton = id;
    if (stream.place !== undefined) this.#connections.unpark(stream.place);
    return stream;
  }

  /** Gives a stream the place of its request, unless it has one. */
  seat(stream: Stream, place: Place | undefined): void {
    if (stream.place === undefined) stream.place = place;
    else this.#connections.release(place);
  }

  /**
   * Rolls back the transaction of a stream whose client has missed a response, and stops the
   * request if it is still running. A parked stream stays, to report the rollback to a client that
   * has its baton after all.
   */
  abandon(stream: Stream): void {
    if (stream.disconnect === undefined) {
      if (stream.session.inTransaction) this.#releasePlace(stream);
      stream.session.abandonTransaction();
      return;
    }
    // The request may be committing, so only a closed connection describes its outcome.
    stream.disconnect();
    stream.closed = true;
    stream.session.abort();
  }

  /** Rolls back the stream's transaction and frees its memory. */
  close(stream: Stream): void {
    const { session, texts, usedBaton = '' } = stream;
    this.#releasePlace(stream);
    this.#byUsedBaton.delete(usedBaton);
    session.close();
    texts.clear();
  }

  /**
   * Parks a stream until its next request. Returns the baton for that request, or null if the
   * stream is closed.
   * @param known the baton id under which to park the stream, if one has already been chosen
   * @param given the complete baton, if it has already been sent to the client
   */
  keep(stream: Stream, known?: string, given?: string): string | null {
    stream.disconnect = undefined;
    if (stream.closed || stream.session.lost) {
      this.close(stream);
      return null;
    }
    const id = known ?? this.newId();
    const baton = given ?? this.batonOf(stream, id);
    this.#waiting.set(id, { stream, since: performance.now() });
    if (!stream.session.inTransaction) this.#park(stream, id);
    if (baton !== id) this.#spare.add(id);
    const [oldest = ''] = this.#spare;
    if (this.#spare.size > maxSpare) this.#release(oldest);
    this.#timer ??= setInterval(() => this.#releaseSilent(), checkMs).unref();
    return baton;
  }

  /**
   * Returns an unguessable id that also identifies the server holding the stream. See `ownerOf`.
   */
  newId(): string {
    return `${this.#serverId}.${randomBytes(18).toString('base64url')}`;
  }

  /** Returns a baton for the stream's current state. */
  batonOf({ session, texts }: Stream, id: string): string {
    const state = session.portableState;
    const content = state && packContent(session.opening, { state, texts: texts.all });
    return content === undefined ? id : `${id}.${content}`;
  }

  /** HTTP gives no sign that a client is done, so an idle stream must not keep others out. */
  #park(stream: Stream, id: string): void {
    const { place, session } = stream;
    session.park();
    if (place === undefined || session.portableState !== undefined) this.#releasePlace(stream);
    else this.#connections.park(place, { close: () => this.#release(id), hasState: true });
  }

  #releasePlace(stream: Stream): void {
    this.#connections.release(stream.place);
    stream.place = undefined;
  }

  #open(opening: SessionTarget): Stream {
    const session = new ClientSession(this.#sessions, opening);
    return { session, texts: new StoredTexts(this.#memory), closed: false };
  }

  #revive(opening: SessionTarget, packed: string | undefined): Stream {
    const content = packed === undefined ? undefined : unpackContent(opening, packed);
    if (content === undefined) throw expired();
    const stream = this.#open(opening);
    try {
      stream.session.resetTo(content.state);
      for (const [id, sql] of content.texts) stream.texts.set(id, sql);
      return stream;
    } catch (error) {
      this.close(stream);
      throw error;
    }
  }

  /**
   * Closes the session of a parked stream, and saves the stream's state unless it is embedded in
   * the baton.
   */
  #release(id: string): void {
    const { stream } = this.#waiting.get(id) as Waiting;
    const { opening, portableState: state } = stream.session;
    this.#waiting.delete(id);
    if (!this.#spare.delete(id) && state !== undefined) {
      const content =
        packContent(opening, { state, texts: stream.texts.all }) ??
        packContent(opening, { state, texts: [] });
      if (content !== undefined) this.#resting.set(id, { opening, content });
    }
    this.close(stream);
  }

  #idleTimeoutMs({ session }: Stream): number {
    const { idleTransactionTimeoutMs: timeoutMs, isIdleTimeoutExplicit } = this.#limits;
    if (!isIdleTimeoutExplicit || session.portableState !== undefined) return idleTimeoutMs;
    if (timeoutMs === 0 && session.inTransaction) return Number.POSITIVE_INFINITY;
    // The leader enforces a shorter timeout, and the stream stays to report the rollback.
    return Math.max(timeoutMs, idleTimeoutMs);
  }

  #releaseSilent(): void {
    const now = performance.now();
    for (const [id, { since, stream }] of this.#waiting) {
      const hasExpired = now - since > this.#idleTimeoutMs(stream);
      if (hasExpired || hasNoAccess(stream.session.opening.identity)) this.#release(id);
    }
    if (this.#waiting.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** Returns the error for a request whose stream no longer exists. */
export function expired(): HttpError {
  const message = `the stream has ended: its client was silent for ${idleTimeoutMs / 1000} s (or for --idle-transaction-timeout, if that is set) or missed a response, or its server has ended or needed its place for another client; an open transaction was rolled back`;
  return new HttpError(400, 'STREAM_EXPIRED', message);
}

/**
 * Returns true if both targets have the same client and database. A baton is valid only for the
 * client that received it, even if another server forwarded the request (see `forwardRequest`).
 */
function isSame(one: SessionTarget, { database, identity }: SessionTarget): boolean {
  return (
    holderKey(one.identity) === holderKey(identity) &&
    one.identity.tokenId === identity.tokenId &&
    one.database === database
  );
}
