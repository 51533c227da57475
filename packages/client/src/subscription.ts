import type { Socket } from 'node:net';
import { baseCode } from '../../../src/base/sqlite-code-names.ts';
import { errorOfSignal, pause } from './deadline.ts';
import { ClientError, SubscriptionError } from './errors.ts';
import { connectionError, type Dial, openSocket, refusalOf } from './socket.ts';

/** Where subscriptions get their lines. */
export interface Source {
  /** The servers in the order in which they are tried. */
  addresses(): readonly string[];
  readonly dial: Dial;
  readonly database: string;
  /** How long all servers may fail. */
  readonly timeoutMs: number;
  /** Ends the subscription with an error. */
  readonly signal: AbortSignal;
  /** Called when a server has failed, and another one is tried. */
  readonly onLoss?: (error: ClientError) => void;
  /** Called when a server has begun to answer. */
  readonly onServed?: () => void;
}

/** One kind of subscription. */
export interface Subject {
  /** The path below the database, and the body of a POST. Asked for each connection. */
  request(): { readonly path: string; readonly body?: string };
  /** A server that sends nothing for this time is dead, or cut off from the others. */
  readonly silenceMs: number;
}

/** Comes before the lines of each connection. */
export const connected = Symbol('connected');

const CONNECT_MS = 2000;
/** The pause when all servers have failed. */
const PAUSE_MS = 100;
const LINE_FEED = 0x0a;

/** The subscription can be retried on another server, or on a new connection with the renewed certificate. */
const passingCodes = [
  'CERTIFICATE_ENDED',
  'NO_LEADER',
  'STOPPING',
  'BUSY',
  'TOO_MANY_SUBSCRIPTIONS',
  'WITNESS',
];

/**
 * The lines of a subscription, without empty ones. When a server fails, the next one is asked.
 * @throws SubscriptionError; ClientError `noLeader` when no server has answered for `timeoutMs`, or `aborted`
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
    if (failures.size === 0) throw new ClientError('misuse', 'there is no address of a server');
    await pause(PAUSE_MS, signal);
  }
}

/** The lines of one server. Ends only with an error. */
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
  const timer = setTimeout(abort, CONNECT_MS);
  signal.addEventListener('abort', abort);
  try {
    // The lines end after an error, too.
    return (await openSocket(address, attempt.signal, dial)).on('error', () => {});
  } catch (error) {
    throw attempt.signal.aborted ? new ClientError('connection', `${address} is silent`) : error;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
  }
}

/** With HTTP/1.0 the answer has no chunks. And the request needs no `Host`, which servers without TLS would have to know. */
function requestText({ database, dial: { login } }: Source, subject: Subject): string {
  const { body, path } = subject.request();
  const method = body === undefined ? 'GET' : 'POST';
  const head = [`${method} /db/${encodeURIComponent(database)}/${path} HTTP/1.0`];
  if (login !== undefined && 'password' in login) {
    const credential = Buffer.from(`${login.user}:${login.password}`).toString('base64');
    head.push(`authorization: Basic ${credential}`);
  }
  if (body !== undefined) head.push(`content-length: ${Buffer.byteLength(body)}`);
  return `${head.join('\r\n')}\r\n\r\n${body ?? ''}`;
}

/** The whole lines that arrive. Only the time counts as silence in which the caller waits for one. */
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
      for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, start)) {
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

/** The error in the body of an answer, or in its last line. */
function errorIn(line: string, address: string): ClientError {
  if (!line.startsWith('{')) return new ClientError('misuse', `${address}: ${line}`);
  const json = JSON.parse(line);
  const { code, message } = (json.error ?? json) as { code: string; message: string };
  if (message.startsWith('there is nothing at ')) {
    return new ClientError('protocol', `${address} is of a release without subscriptions`);
  }
  if (passingCodes.includes(code)) return new ClientError('notLeader', `${address}: ${message}`);
  const baseCodes = Array.from({ length: 26 }, (_, i) => i + 1);
  const wire = baseCodes.find((one) => `${code}_`.startsWith(`${baseCode(one)}_`));
  return new SubscriptionError(code, message, wire);
}

function noServer(failures: ReadonlyMap<string, ClientError>): ClientError {
  const reasons = Array.from(failures, ([address, error]) => {
    const refusal = refusalOf(error);
    return refusal === undefined ? error.message : `${address}: ${refusal}`;
  });
  return new ClientError('noLeader', `no server serves the subscription (${reasons.join('; ')})`);
}
