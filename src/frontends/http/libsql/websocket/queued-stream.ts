import { clientKey, type Identity, isShutOut } from '../../../../gateway/ports/access.ts';
import type { Freshness } from '../../../../gateway/ports/freshness.ts';
import { nameOfText } from '../../../../protocol/kinds.ts';
import type { ClientSession } from '../../../../sessions/client-session.ts';
import type { FetchedCursor } from './fetched-cursor.ts';

/** A stream of a WebSocket. Its client may send requests without waiting for answers, and they run in order. */
export class QueuedStream {
  readonly session: ClientSession;
  readonly #accepted: Freshness;
  readonly #checkLogin: () => void;
  #cursor: FetchedCursor | undefined;
  /** Also the cursors that are being closed. */
  readonly #cursors = new Set<FetchedCursor>();
  #last: Promise<unknown> = Promise.resolve();
  #queued = 0;

  /** @param checkLogin called before each request, and aborts the stream if the login has ended */
  constructor(session: ClientSession, accepted: Freshness, checkLogin: () => void) {
    this.#checkLogin = checkLogin;
    this.session = session;
    this.#accepted = accepted;
  }

  get cursor(): FetchedCursor | undefined {
    return this.#cursor;
  }

  /** Runs `work` after all earlier requests. @param identity the latest login of the client */
  run<T>(identity: Identity, work: () => Promise<T> | T): Promise<T> {
    // Requests that were sent without waiting are like one pipeline: after a BEGIN that found no leader, none of them may run.
    const hasHeardAll = this.#queued === 0;
    return this.#enqueue(() => {
      this.#checkLogin();
      if (hasHeardAll) this.session.beginRequest(this.#accepted);
      this.#changeTo(identity);
      return work();
    });
  }

  /** Applies a new login, or the end of an old one, to a stream that gets no request. */
  followLogin(identity: Identity): void {
    if (isShutOut(this.session.opening.identity)) this.#cursor?.cut();
    if (this.#queued === 0) this.#changeTo(identity);
  }

  openCursor(cursor: FetchedCursor): FetchedCursor {
    this.#cursor = cursor;
    this.#cursors.add(cursor);
    return cursor;
  }

  /** Resolves when the batch of the cursor has ended. */
  async closeCursor(): Promise<void> {
    const cursor = this.#cursor;
    this.#cursor = undefined;
    if (cursor === undefined) return;
    const batch = this.#last;
    await cursor.close();
    await batch;
    this.#cursors.delete(cursor);
  }

  /** Rolls back an open transaction, after all earlier requests. */
  close(): Promise<void> {
    void this.closeCursor();
    return this.#enqueue(() => this.session.close());
  }

  /** The client has left. */
  abort(): void {
    this.session.abort();
    for (const cursor of this.#cursors) cursor.cut();
  }

  /**
   * A transaction, or temporary tables, cannot move to a session of the new login. They stay in the
   * old session, unless that would allow more than the new login does.
   */
  #changeTo(identity: Identity): void {
    const { session } = this;
    const { database, identity: old } = session.opening;
    if (old === identity || clientKey(old) === clientKey(identity)) return;
    const rightOf = ({ rights }: Identity) =>
      rights === undefined ? 'write' : rights.rightTo(nameOfText(database));
    if (session.portableState === undefined) {
      const kept = rightOf(old);
      if (kept !== undefined && (kept === rightOf(identity) || rightOf(identity) === 'write'))
        return;
      session.giveUp();
    }
    session.changeIdentity(identity);
  }

  #enqueue<T>(work: () => Promise<T> | T): Promise<T> {
    this.#queued++;
    const result = this.#last.then(work).finally(() => this.#queued--);
    this.#last = result.catch(() => {});
    return result;
  }
}
