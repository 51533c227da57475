import { DqliteError } from '../../../base/errors.ts';
import type { Lifetime } from '../../../base/lifetime.ts';
import { LiveMemoryFull } from '../../../changes/live/live-memory.ts';
import { DatabaseDropped, DropNotRuledOut } from '../../../changes/live/live-query.ts';
import type {
  Subscription,
  SubscriptionKind,
  Subscriptions,
} from '../../../changes/live/subscriptions.ts';
import {
  accessDeniedError,
  accessFor,
  hasNoAccess,
  refusalToRead,
} from '../../../gateway/access/access.ts';
import { nameOfText } from '../../../protocol/kinds.ts';
import { certificateEndEvent } from '../../../security/tls/certificate-end.ts';
import type { Exchange } from '../exchange.ts';
import { memoryUsedUp } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';
import { failureOf } from '../plain/failure.ts';
import { type Frame, LineWriter } from './line-writer.ts';

/** What a client subscribes to. */
export interface Subject {
  readonly kind: SubscriptionKind;
  readonly database: string;
  /** The SQL of a live query. */
  readonly sql?: string;
}

/** The response stream of a subscription. */
export interface Stream {
  /**
   * Aborted when the client disconnects or loses its permissions, an operator kills the
   * subscription, or the server shuts down.
   */
  readonly signal: AbortSignal;
  /** Whether the response status has been sent. */
  readonly hasBegun: boolean;
  /**
   * Sends one JSON value, which must not contain a newline. Resolves when there is room for the
   * next one, and rejects if the subscription has ended. Until the promise settles, the caller must
   * account for the memory of `json`.
   */
  send(json: Buffer): Promise<void>;
  /**
   * Like `send`, but for `count` values that are already framed. They count against
   * --max-client-memory.
   */
  sendLines(lines: Buffer, count: number): Promise<void>;
  /**
   * @param id the id of the server-sent event. A reconnecting browser sends the last one back as
   * `Last-Event-ID`
   */
  frame(id: string | undefined): Frame;
  /**
   * Sends filler that readers ignore, to show the client and any proxies that the connection is
   * alive. This starts the response.
   */
  heartbeat(): void;
}

/** How often an idle subscriber's permissions are rechecked. */
const checkMs = 1000;

const memoryErrors: readonly DqliteError['code'][] = ['clientMemoryFull', 'memoryLimit'];

/**
 * Streams the lines that `produce` sends, for as long as the client may read the database. An error
 * before the first line becomes an ordinary error response. A later one is sent as the last line:
 * `{"error":{"code":…,"message":…}}`.
 * @param produce must return when `Stream.signal` is aborted
 * @throws HttpError
 */
export async function subscribe(
  exchange: Exchange,
  subscriptions: Subscriptions,
  subject: Subject,
  produce: (stream: Stream) => Promise<void>,
): Promise<void> {
  const { memory, request, response } = exchange;
  const { socket } = request;
  const stream = new HttpSubscription(exchange, subscriptions, subject);
  const timer = setInterval(() => stream.check(), checkMs).unref();
  const leave = (): void => stream.end(undefined);
  const onCertificateEnd = (): void => stream.end(certificateEnded());
  response.isSubscription = true;
  memory.upload?.end();
  socket.once(certificateEndEvent, onCertificateEnd);
  response.once('close', leave);
  memory.onEviction = () => stream.end(memoryUsedUp());
  try {
    // A follower may not know yet that a suspension has ended.
    if (stream.refusal?.code === 'suspended') await subscriptions.shared.provesCurrent();
    if (response.destroyed) return;
    stream.open();
    await produce(stream);
    stream.end(undefined);
  } catch (error) {
    if (!stream.signal.aborted) stream.end(subscriptionFailureOf(error));
  } finally {
    clearInterval(timer);
    response.off('close', leave);
    socket.off(certificateEndEvent, onCertificateEnd);
    subscriptions.remove(stream);
  }
  if (response.headersSent) return;
  if (stream.signal.reason instanceof HttpError) throw stream.signal.reason;
  response.end();
}

class HttpSubscription implements Stream, Subscription {
  readonly kind: SubscriptionKind;
  readonly database: string;
  readonly sql: string | undefined;
  readonly client: string;
  readonly user: string;
  readonly signal: AbortSignal;
  readonly #exchange: Exchange;
  readonly #subscriptions: Subscriptions;
  readonly #writer: LineWriter;
  readonly #ending = new AbortController();
  /** The database name, in the encoding that `Rights` uses. */
  readonly #name: string;
  /** The first database that had the name during this subscription. */
  #lifetime: Lifetime | undefined;

  constructor(exchange: Exchange, subscriptions: Subscriptions, subject: Subject) {
    this.kind = subject.kind;
    this.database = subject.database;
    this.sql = subject.sql;
    this.client = exchange.sender?.address ?? 'HTTP';
    this.user = exchange.identity.name;
    this.signal = this.#ending.signal;
    this.#exchange = exchange;
    this.#subscriptions = subscriptions;
    this.#writer = new LineWriter(exchange, subscriptions.shared);
    this.#name = nameOfText(subject.database);
  }

  get isOutdated(): boolean {
    return this.#lifetime?.endedBy !== undefined;
  }

  /** The error for a client that may not read the database, as far as this server knows. */
  get refusal(): DqliteError | undefined {
    const { identity } = this.#exchange;
    const database = this.#name;
    const access = this.#subscriptions.shared.machine.settings.accessOf(database);
    return refusalToRead(identity, database, accessFor(identity, { database, access }));
  }

  get waitsForClient(): boolean {
    return this.#writer.stalledSince !== undefined;
  }

  /**
   * @throws HttpError if the client may not read the database, or the server accepts no more
   * subscriptions
   */
  open(): void {
    this.#checkRights();
    this.#noteLifetime();
    this.signal.throwIfAborted();
    const refusal = this.#subscriptions.add(this);
    if (refusal === 'stopping') throw stopping();
    if (refusal === undefined) return;
    const { limit } = this.#subscriptions;
    const cause =
      refusal === 'full'
        ? `this server has ${limit} subscriptions`
        : `the rest of this server's ${limit} subscriptions is reserved for other databases`;
    const message = `${cause}: use another one, or see --max-subscriptions`;
    throw new HttpError(503, 'TOO_MANY_SUBSCRIPTIONS', message);
  }

  get hasBegun(): boolean {
    return this.#exchange.response.headersSent;
  }

  frame(id: string | undefined): Frame {
    return this.#writer.frame(id);
  }

  async send(json: Buffer): Promise<void> {
    this.#beforeSending(1);
    await this.#writer.writeValue(json, this.signal);
  }

  async sendLines(lines: Buffer, count: number): Promise<void> {
    this.#beforeSending(count);
    await this.#writer.writeLines(lines, this.signal);
  }

  #beforeSending(lines: number): void {
    this.#checkRights();
    this.#noteLifetime();
    this.#endIfHead();
    this.signal.throwIfAborted();
    this.#subscriptions.counts[this.kind].lines += lines;
  }

  #endIfHead(): void {
    if (this.#exchange.request.method !== 'HEAD' || this.signal.aborted) return;
    this.#writer.begin();
    this.end(undefined);
  }

  heartbeat(): void {
    this.#endIfHead();
    if (!this.signal.aborted) this.#writer.heartbeat();
  }

  /**
   * Ends the subscription if the client has lost its permissions or has read nothing for
   * --query-stall-timeout.
   */
  check(): void {
    this.#checkRights();
    this.#noteLifetime();
    const { clock, limits } = this.#subscriptions.shared;
    const stalledMs = clock.now() - (this.#writer.stalledSince ?? Number.POSITIVE_INFINITY);
    if (limits.maxStalledQueryMs > 0 && stalledMs > limits.maxStalledQueryMs) this.end(undefined);
  }

  stop(reason: 'killed' | 'stopping'): void {
    const killed = new HttpError(400, 'KILLED', 'an operator has ended this subscription');
    this.end(reason === 'killed' ? killed : stopping());
  }

  end(error: HttpError | undefined): void {
    if (this.signal.aborted) return;
    this.#subscriptions.remove(this);
    if (this.#exchange.response.headersSent) this.#writer.end(error);
    this.#ending.abort(error);
  }

  #noteLifetime(): void {
    if (this.#lifetime !== undefined) return;
    const replica = this.#subscriptions.shared.machine.replicas.get(this.#name);
    this.#lifetime = replica?.replicated === true ? replica.lifetime : undefined;
  }

  #checkRights(): void {
    const { identity } = this.#exchange;
    const { name, proof } = identity;
    const { refusal } = this;
    if (refusal === undefined || this.signal.aborted) return;
    const error = hasNoAccess(identity)
      ? new HttpError(401, 'LOGIN_NEEDED', accessDeniedError(identity).message)
      : failureOf(refusal);
    const details = { reason: error.message };
    const { client } = this;
    this.#subscriptions.shared.onAudit?.({ event: 'refused', name, proof, client, details });
    this.end(error);
  }
}

/** Reports a possible drop and every kind of memory exhaustion as BUSY, which subscribers retry. */
function subscriptionFailureOf(error: unknown): HttpError {
  if (error instanceof DatabaseDropped) return new HttpError(404, 'NOT_FOUND', error.message);
  const isTransient =
    error instanceof DropNotRuledOut ||
    error instanceof LiveMemoryFull ||
    (error instanceof DqliteError && memoryErrors.includes(error.code));
  return isTransient ? new HttpError(503, 'BUSY', error.message) : failureOf(error);
}

function certificateEnded(): HttpError {
  const message =
    'the certificate of this connection has expired, or its CA is no longer trusted: subscribe again with a valid one';
  return new HttpError(401, 'CERTIFICATE_ENDED', message);
}

function stopping(): HttpError {
  return new HttpError(503, 'STOPPING', 'this server is stopping: subscribe on another one');
}
