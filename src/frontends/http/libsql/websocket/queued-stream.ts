import { SerialQueue } from '../../../../base/serial-queue.ts';
import { clientKey, hasNoAccess, type Identity } from '../../../../gateway/access/access.ts';
import type { Freshness } from '../../../../gateway/ports/freshness.ts';
import { nameOfText } from '../../../../protocol/kinds.ts';
import type { ClientSession } from '../../../forwarding/client-session.ts';
import type { FetchedCursor } from './fetched-cursor.ts';

/** The WebSocket of a stream. */
export interface StreamOwner {
  /** If the login is no longer valid, begins to close, and returns the error for new requests. */
  closeIfAccessLost(): Error | undefined;
  /** Counts a stream as in use until `release`, or throws a `DqliteError` if there is no room. */
  admit(identity: Identity): void;
  release(): void;
}

/** A stream on a WebSocket. The client may pipeline requests, which run in order. */
export class QueuedStream {
  readonly session: ClientSession;
  readonly #accepted: Freshness;
  readonly #owner: StreamOwner;
  #isInUse = false;
  #cursor: FetchedCursor | undefined;
  /** All cursors, including those that are still closing. */
  readonly #cursors = new Set<FetchedCursor>();
  readonly #requests = new SerialQueue();
  #queued = 0;
  #isClosing = false;
  #onEnqueue: (() => void) | undefined;

  constructor(session: ClientSession, accepted: Freshness, owner: StreamOwner) {
    this.#owner = owner;
    this.session = session;
    this.#accepted = accepted;
  }

  get cursor(): FetchedCursor | undefined {
    return this.#cursor;
  }

  /** Whether the running request is the last one before the stream closes. */
  get closesNext(): boolean {
    return this.#isClosing && this.#queued === 2;
  }

  /** Resolves once a request follows the running one, or else when `wait` does. */
  async untilNextOr(wait: () => Promise<void>): Promise<void> {
    if (this.#queued > 1) return;
    await new Promise<void>((resolve) => {
      this.#onEnqueue = resolve;
      void wait().then(resolve);
    });
  }

  /**
   * Runs `work` after all earlier requests.
   * @param identity the client's latest login
   */
  run<T>(identity: Identity, work: () => Promise<T> | T): Promise<T> {
    // Begin a new request on the session only if the client has received all earlier responses, so
    // that pipelined requests are treated as a single one. Otherwise, if a BEGIN failed for lack of
    // a leader, the statements pipelined behind it would run outside the transaction.
    const hasHeardAll = this.#queued === 0;
    return this.#enqueue(() => {
      const denied = this.#owner.closeIfAccessLost();
      if (denied !== undefined) throw denied;
      if (hasHeardAll) this.session.beginRequest(this.#accepted);
      this.#changeTo(identity);
      try {
        if (!this.#isInUse) this.#owner.admit(identity);
        this.#isInUse = true;
      } catch (error) {
        this.session.refuse(error as Error);
      }
      return work();
    });
  }

  /**
   * Updates the stream after the client's login has been renewed or has expired, even if the stream
   * is idle.
   */
  followLogin(identity: Identity): void {
    if (hasNoAccess(this.session.opening.identity)) this.#cursor?.abort();
    if (this.#queued === 0) this.#changeTo(identity);
  }

  openCursor(cursor: FetchedCursor): FetchedCursor {
    this.#cursor = cursor;
    this.#cursors.add(cursor);
    return cursor;
  }

  /** Closes the cursor, and resolves when its batch has finished. */
  async closeCursor(): Promise<void> {
    const cursor = this.#cursor;
    this.#cursor = undefined;
    if (cursor === undefined) return;
    const batch = this.#requests.idle();
    await cursor.close();
    await batch;
    this.#cursors.delete(cursor);
  }

  /** Closes the stream after all earlier requests. An open transaction is rolled back. */
  close(): Promise<void> {
    this.#isClosing = true;
    void this.closeCursor();
    return this.#enqueue(() => this.session.finish());
  }

  /** Aborts the stream and its cursors, because the client has disconnected. */
  abort(): void {
    this.session.abort();
    for (const cursor of this.#cursors) cursor.abort();
  }

  /** Like `abort`, but lets the queued requests finish. */
  abortAfterRequests(): void {
    void this.closeCursor();
    void this.#requests.idle().then(() => this.abort());
  }

  /**
   * Switches the stream to a new login, which normally means a new session. An open transaction or
   * temporary tables cannot move to a new session, so a stream that has either keeps its old
   * session. The exception is an old session with more permissions than the new login, which is
   * never kept.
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
      session.markTransactionLost();
    }
    session.changeIdentity(identity);
  }

  #enqueue<T>(work: () => Promise<T> | T): Promise<T> {
    this.#queued++;
    this.#onEnqueue?.();
    this.#onEnqueue = undefined;
    return this.#requests.run(async () => {
      try {
        return await work();
      } finally {
        if (--this.#queued === 0) this.#rest();
      }
    });
  }

  /** Between requests, a stream is in use only while it has a transaction or temporary tables. */
  #rest(): void {
    if (!this.#isInUse || (!this.#isClosing && this.session.portableState === undefined)) return;
    this.#isInUse = false;
    this.session.park();
    this.#owner.release();
  }
}
