import type { Socket } from 'node:net';
import { baseCode } from '../base/sqlite-code-names.ts';
import { ClientError, SubscriptionError } from '../wire/client-error.ts';
import { openSocket } from '../wire/cluster-guard.ts';
import { errorOfSignal, pause } from '../wire/deadline.ts';
import { connectionError, type Dial, refusalOf } from '../wire/socket.ts';

/** The cluster and database that a subscription reads from. */
export interface Source {
  /** Returns the server addresses in the order to try them. */
  addresses(): Iterable<string>;
  readonly dial: Dial;
  readonly database: string;
  /** How long to keep retrying while no server is available. */
  readonly timeoutMs: number;
  /** Aborting this signal ends the subscription with an error. */
  readonly signal: AbortSignal;
  /** Called when the current server fails, before failing over to the next. */
  readonly onLoss?: (error: ClientError) => void;
  /** Called when a server starts streaming. */
  readonly onServed?: () => void;
}

/**
 * Describes one kind of subscription, such as a live query or the change feed: the HTTP request
 * that starts it, and its read timeout.
 */
export interface Subject {
  /**
   * Returns the path relative to the database, plus the body for a POST. Called for each new
   * connection.
   */
  request(): { readonly path: string; readonly body?: string };
  /** The read timeout. A server that is silent for this long is presumed dead or partitioned. */
  readonly silenceMs: number;
}

/** A marker that is yielded before the first line of each connection. */
export const connected = Symbol('connected');

const connectMs = 2000;
/** The delay before another round, after all servers have failed. */
const pauseMs = 100;
const lineFeed = 0x0a;

/**
 * The error codes of transient failures. After one of these, the subscription is retried on a new
 * connection, which may be to another server or use a renewed certificate.
 */
const transientCodes = [
  'CERTIFICATE_ENDED',
  'NO_LEADER',
  'STOPPING',
  'BUSY',
  'TOO_MANY_SUBSCRIPTIONS',
  'WITNESS',
];

/**
 * Yields the non-empty lines of a subscription, failing over to the next server when one fails.
 * @throws SubscriptionError; or ClientError `aborted`, or `noLeader` if no server has been
 * available for `timeoutMs`
 */
export async function* linesOf(
  source: Source,
  subject: Subject,
): AsyncGenerator<string | typeof connected> {
  const { signal, timeoutMs } = source;
  const failures = new Map<string, ClientError>();
  let failsSince = performance.now();
  for (;;) {
    for (const address of source.addresses()) {
      let hasServed = false;
      try {
        for await (const line of linesFrom(address, source, subject)) {
          if (!hasServed) {
            source.onServed?.();
            yield connected;
          }
          hasServed = true;
          if (line !== '') yield line;
        }
      } catch (error) {
        if (signal.aborted) throw errorOfSignal(signal);
        if (!(error instanceof ClientError) || ['refused', 'misuse'].includes(error.code))
          throw error;
        if (hasServed) {
          failsSince = performance.now();
          failures.clear();
          source.onLoss?.(error);
        }
        failures.set(address, error);
      }
      if (performance.now() - failsSince > timeoutMs) throw noServer(failures);
    }
    if (failures.size === 0) throw new ClientError('misuse', 'no server address was given');
    await pause(pauseMs, signal);
  }
}

/** Yields the lines from one server. Never returns normally. */
async function* linesFrom(
  address: string,
  source: Source,
  subject: Subject,
): AsyncGenerator<string> {
  const { dial, signal } = source;
  const socket = await connectTo(address, dial, signal);
  const close = (): void => void socket.destroy();
  signal.addEventListener('abort', close);
  try {
    signal.throwIfAborted();
    socket.write(requestText(source, subject));
    let status: string | undefined;
    let isBody = false;
    for await (const line of linesIn(socket, address, subject.silenceMs)) {
      signal.throwIfAborted();
      status ??= line.split(' ')[1];
      if (!isBody) isBody = line === '\r';
      else if (status !== '200' || line.startsWith('{"error"')) throw errorIn(line, address);
      else yield line;
    }
    const hint = status === undefined ? ': subscriptions need dqlited without --no-http' : '';
    throw new ClientError('connection', `${address} has closed the connection${hint}`);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

async function connectTo(address: string, dial: Dial, signal: AbortSignal): Promise<Socket> {
  const attempt = new AbortController();
  const abort = (): void => attempt.abort();
  const timer = setTimeout(abort, connectMs);
  signal.addEventListener('abort', abort);
  try {
    // Ignore `error` events. A socket error also makes the loop that reads the socket fail, and is
    // handled there.
    return (await openSocket(address, attempt.signal, dial)).on('error', () => {});
  } catch (error) {
    throw attempt.signal.aborted ? new ClientError('connection', `${address} is silent`) : error;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
  }
}

/**
 * Builds the HTTP request. It uses HTTP/1.0, which avoids chunked encoding and lets the client omit
 * the `Host` header. That matters because a server without TLS rejects requests whose `Host` it
 * doesn't recognize.
 */
function requestText({ database, dial: { login } }: Source, subject: Subject): string {
  const { body, path } = subject.request();
  const method = body === undefined ? 'GET' : 'POST';
  const head = [`${method} /db/${encodeURIComponent(database)}/${path} HTTP/1.0`];
  const authorization = basicAuthorization(login);
  if (authorization !== undefined) head.push(`authorization: ${authorization}`);
  if (body !== undefined) head.push(`content-length: ${Buffer.byteLength(body)}`);
  return `${head.join('\r\n')}\r\n\r\n${body ?? ''}`;
}

/** Returns the `Authorization` header for a password or token, if `login` has one. */
export function basicAuthorization(login: Dial['login']): string | undefined {
  if (login === undefined || !('password' in login)) return undefined;
  return `Basic ${Buffer.from(`${login.user}:${login.password}`).toString('base64')}`;
}

/**
 * Yields complete lines as they arrive. The read timeout runs only while the caller is waiting for
 * data.
 */
async function* linesIn(
  socket: Socket,
  address: string,
  silenceMs: number,
): AsyncGenerator<string> {
  const silent = (): void =>
    void socket.destroy(new ClientError('connection', `${address} is silent`));
  let timer = setTimeout(silent, silenceMs);
  let begun: Buffer[] = [];
  try {
    for await (const bytes of socket as AsyncIterable<Buffer>) {
      clearTimeout(timer);
      let start = 0;
      for (let end = bytes.indexOf(lineFeed); end >= 0; end = bytes.indexOf(lineFeed, start)) {
        yield Buffer.concat([...begun, bytes.subarray(start, end)]).toString();
        begun = [];
        start = end + 1;
      }
      begun.push(bytes.subarray(start));
      timer = setTimeout(silent, silenceMs);
    }
  } catch (error) {
    throw error instanceof ClientError ? error : connectionError(address, error as Error);
  } finally {
    clearTimeout(timer);
  }
}

/** Parses the error in a response body or in the last line of a stream. */
function errorIn(line: string, address: string): ClientError {
  if (!line.startsWith('{')) return new ClientError('misuse', `${address}: ${line}`);
  const json = JSON.parse(line);
  const { code, message } = (json.error ?? json) as { code: string; message: string };
  if (message.startsWith('there is nothing at ')) {
    return new ClientError(
      'protocol',
      `${address} runs a release that does not support subscriptions`,
    );
  }
  if (transientCodes.includes(code)) return new ClientError('notLeader', `${address}: ${message}`);
  const baseCodes = Array.from({ length: 26 }, (_, i) => i + 1);
  const wire = baseCodes.find((one) => `${code}_`.startsWith(`${baseCode(one)}_`));
  return new SubscriptionError(code, message, wire);
}

function noServer(failures: ReadonlyMap<string, ClientError>): ClientError {
  const reasons = Array.from(failures, ([address, error]) => {
    const refusal = refusalOf(error);
    return refusal === undefined ? error.message : `${address}: ${refusal}`;
  });
  return new ClientError('noLeader', `no server accepted the subscription (${reasons.join('; ')})`);
}
