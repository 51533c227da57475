import { randomBytes } from 'node:crypto';
import type { ServerId } from '../../../base/ids.ts';
import type { ClientMemory } from '../../../gateway/sessions/client-memory.ts';
import { HttpError } from '../http-error.ts';
import { ClientSession, type Sessions } from '../sessions/client-session.ts';
import type { Opening } from '../sessions/idle-sessions.ts';
import type { Stream } from './pipeline.ts';
import { StoredTexts } from './stored-texts.ts';

/** A stream without requests is closed after this time. Its client may be gone: HTTP does not tell. */
const SILENCE_MS = 10_000;

interface Waiting {
  readonly stream: Stream;
  readonly opening: Opening;
  readonly timer: NodeJS.Timeout;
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
 * which the next request must bring.
 */
export class Streams {
  readonly #sessions: Sessions;
  readonly #serverId: ServerId;
  readonly #memory: ClientMemory;
  readonly #waiting = new Map<unknown, Waiting>();
  readonly #cursors = new Map<unknown, OpenCursor>();

  constructor(sessions: Sessions, serverId: ServerId, memory: ClientMemory) {
    this.#memory = memory;
    this.#sessions = sessions;
    this.#serverId = serverId;
  }

  /** A cursor has the stream that will wait under this baton. */
  lend(baton: string, cursor: OpenCursor): void {
    this.#cursors.set(baton, cursor);
    void cursor.ended.then(() => this.#cursors.delete(baton));
  }

  /** Call it before `take`. Resolves when the cursor that has the stream of this baton has ended. Undefined: there is none. */
  untilReturned(opening: Opening, baton: unknown): Promise<void> | undefined {
    const cursor = this.#cursors.get(baton);
    if (cursor === undefined || !isSame(cursor.opening, opening)) return undefined;
    cursor.hurry();
    return cursor.ended;
  }

  /** The stream that waits under this baton, or a new one for null. @throws HttpError */
  take(opening: Opening, baton: unknown): Stream {
    if (baton === null || baton === undefined) {
      const session = new ClientSession(this.#sessions, opening);
      return { session, texts: new StoredTexts(this.#memory), closed: false };
    }
    const waiting = this.#waiting.get(baton);
    if (waiting === undefined || !isSame(waiting.opening, opening)) throw expired();
    this.#waiting.delete(baton);
    clearTimeout(waiting.timer);
    return waiting.stream;
  }

  /** Keeps a stream for the next request, which must bring the baton. Returns it; null when the stream is closed. */
  keep(opening: Opening, stream: Stream, given?: string): string | null {
    if (stream.closed || stream.session.lost) {
      closeStream(stream);
      return null;
    }
    const baton = given ?? this.newBaton();
    const timer = setTimeout(() => {
      this.#waiting.delete(baton);
      closeStream(stream);
    }, SILENCE_MS).unref();
    this.#waiting.set(baton, { stream, opening, timer });
    return baton;
  }

  /** A name that nobody can guess, and that tells which server has the stream: see `ownerOf`. */
  newBaton(): string {
    return `${this.#serverId}.${randomBytes(18).toString('base64url')}`;
  }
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

/** A baton is of use only to the client that has got it. Another server may bring it for that client: see `passOn`. */
function isSame(one: Opening, { database, identity }: Opening): boolean {
  const { name, proof } = one.identity;
  const isClient = name === identity.name && proof === identity.proof;
  const isServer = identity.rights === undefined || identity.rights.speaksRaft;
  return (isClient || isServer) && one.database === database;
}
