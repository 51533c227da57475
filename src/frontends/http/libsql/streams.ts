import { randomBytes } from 'node:crypto';
import type { ServerId } from '../../../base/ids.ts';
import { holderKey, isShutOut } from '../../../gateway/ports/access.ts';
import type { ClientMemory } from '../../../gateway/sessions/client-memory.ts';
import { ClientSession } from '../../../sessions/client-session.ts';
import type { Opening } from '../../../sessions/idle-sessions.ts';
import type { Sessions } from '../../../sessions/sessions.ts';
import { HttpError } from '../http-error.ts';
import { packContent, partsOfBaton, unpackContent } from './baton.ts';
import type { Stream } from './pipeline.ts';
import { StoredTexts } from './stored-texts.ts';

/** A stream without requests gives up its session after this time. Its client may be gone: HTTP does not tell. */
const SILENCE_MS = 10_000;
const CHECK_MS = 500;

/** So many streams keep a session although their batons could replace it. Behind a load balancer most of them go on elsewhere. */
const MAX_SPARE = 256;
/** So many batons are remembered as used, and so many contents that their batons lack. */
const MAX_REMEMBERED = 2000;

interface Waiting {
  readonly stream: Stream;
  readonly since: number;
}

/** A stream without a session. */
interface Resting {
  readonly opening: Opening;
  readonly content: string;
}

/** A cursor that is sending its rows. Its client knows the next baton already. */
export interface OpenCursor {
  readonly opening: Opening;
  /** The client goes on with the stream: the cursor must not wait for it to read. */
  hurry(): void;
  /** The stream waits under the baton by then, unless it is closed. Never rejects. */
  readonly ended: Promise<void>;
}

/**
 * The streams of libSQL's clients. Between two requests a stream waits under a *baton*: a secret name, which the answer tells, and
 * which the next request must bring. A stream without a transaction or temporary tables outlives its session: see `baton.ts`.
 */
export class Streams {
  readonly #sessions: Sessions;
  readonly #serverId: ServerId;
  readonly #memory: ClientMemory;
  /** All by the ids of their batons, the oldest first. */
  readonly #waiting = new Map<string, Waiting>();
  readonly #cursors = new Map<string, OpenCursor>();
  /** The waiting streams whose batons have a content. */
  readonly #spare = new Set<string>();
  /** Streams whose batons were given before the content was known, or had no room for the stored texts. */
  readonly #resting = new Map<string, Resting>();
  readonly #used = new Set<string>();
  #timer: NodeJS.Timeout | undefined;

  constructor(sessions: Sessions, serverId: ServerId, memory: ClientMemory) {
    this.#memory = memory;
    this.#sessions = sessions;
    this.#serverId = serverId;
  }

  /** A cursor has the stream that will wait under this id. */
  lend(id: string, cursor: OpenCursor): void {
    this.#cursors.set(id, cursor);
    void cursor.ended.then(() => this.#cursors.delete(id));
  }

  /** Call it before `take`. Resolves when the cursor that has the stream of this baton has ended. Undefined: there is none. */
  untilReturned(opening: Opening, baton: unknown): Promise<void> | undefined {
    const cursor = this.#cursors.size === 0 ? undefined : this.#cursors.get(partsOfBaton(baton).id);
    if (cursor === undefined || !isSame(cursor.opening, opening)) return undefined;
    cursor.hurry();
    return cursor.ended;
  }

  /** The stream of this baton, or a new one for null. @throws HttpError */
  take(opening: Opening, baton: unknown): Stream {
    if (baton === null || baton === undefined) return this.#open(opening);
    const { content, id } = partsOfBaton(baton);
    const opener = this.#waiting.get(id)?.stream.session.opening.identity;
    if (opener !== undefined && isShutOut(opener)) this.#release(id);
    const waiting = this.#waiting.get(id)?.stream;
    const resting = this.#resting.get(id);
    const owner = waiting?.session.opening ?? resting?.opening ?? opening;
    if (this.#used.has(id) || !isSame(owner, opening)) throw expired();
    const stream = waiting ?? this.#revive(opening, resting?.content ?? content);
    this.#waiting.delete(id);
    this.#spare.delete(id);
    this.#resting.delete(id);
    if (content !== undefined) forgetOldest(this.#used.add(id));
    return stream;
  }

  /**
   * Keeps a stream for the next request, which must bring the baton. Returns it; null when the stream is closed.
   * @param known the id, if the stream has one already
   * @param given the baton, if the client has it already
   */
  keep(stream: Stream, known?: string, given?: string): string | null {
    if (stream.closed || stream.session.lost) {
      closeStream(stream);
      return null;
    }
    const id = known ?? this.newId();
    const baton = given ?? this.batonOf(stream, id);
    this.#waiting.set(id, { stream, since: performance.now() });
    if (baton !== id) this.#spare.add(id);
    const [oldest = ''] = this.#spare;
    if (this.#spare.size > MAX_SPARE) this.#release(oldest);
    this.#timer ??= setInterval(() => this.#releaseSilent(), CHECK_MS).unref();
    return baton;
  }

  /** A name that nobody can guess, and that tells which server has the stream: see `ownerOf`. */
  newId(): string {
    return `${this.#serverId}.${randomBytes(18).toString('base64url')}`;
  }

  /** The baton for the stream as it is now. */
  batonOf({ session, texts }: Stream, id: string): string {
    const state = session.portableState;
    const content = state && packContent(session.opening, { state, texts: texts.all });
    return content === undefined ? id : `${id}.${content}`;
  }

  #open(opening: Opening): Stream {
    const session = new ClientSession(this.#sessions, opening);
    return { session, texts: new StoredTexts(this.#memory), closed: false };
  }

  #revive(opening: Opening, packed: string | undefined): Stream {
    const content = packed === undefined ? undefined : unpackContent(opening, packed);
    if (content === undefined) throw expired();
    const stream = this.#open(opening);
    try {
      stream.session.startAgain(content.state);
      for (const [id, sql] of content.texts) stream.texts.set(id, sql);
      return stream;
    } catch (error) {
      closeStream(stream);
      throw error;
    }
  }

  /** Closes the session of a waiting stream. */
  #release(id: string): void {
    const { stream } = this.#waiting.get(id) as Waiting;
    const { opening, portableState: state } = stream.session;
    this.#waiting.delete(id);
    if (!this.#spare.delete(id) && state !== undefined) {
      const content =
        packContent(opening, { state, texts: stream.texts.all }) ??
        packContent(opening, { state, texts: [] });
      if (content !== undefined) forgetOldest(this.#resting.set(id, { opening, content }));
    }
    closeStream(stream);
  }

  #releaseSilent(): void {
    const limit = performance.now() - SILENCE_MS;
    for (const [id, { since, stream }] of this.#waiting) {
      if (since < limit || isShutOut(stream.session.opening.identity)) this.#release(id);
    }
    if (this.#waiting.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

function forgetOldest(remembered: Set<string> | Map<string, unknown>): void {
  const [oldest = ''] = remembered.keys();
  if (remembered.size > MAX_REMEMBERED) remembered.delete(oldest);
}

/** Rolls back the transaction of a stream, and frees its memory. */
export function closeStream({ session, texts }: Stream): void {
  session.close();
  texts.clear();
}

/** The stream of a request does not exist any more. */
export function expired(): HttpError {
  const message = `the stream has ended: its client was silent for ${SILENCE_MS / 1000} s, or its server has ended; an open transaction was rolled back`;
  return new HttpError(400, 'STREAM_EXPIRED', message);
}

/** A baton is of use only to the client that has got it, also in a forwarded request: see `passOn`. */
function isSame(one: Opening, { database, identity }: Opening): boolean {
  return (
    holderKey(one.identity) === holderKey(identity) &&
    one.identity.tokenId === identity.tokenId &&
    one.database === database
  );
}
