import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  basicAuthorization,
  ClientError,
  connectionError,
  type Dial,
  openSocket,
} from '../../packages/client/src/internal.ts';
import { Failure } from '../base/errors.ts';
import { escaped } from '../base/terminal-text.ts';
import type { OperationResult } from '../observe/control.ts';
import type { Operations } from '../observe/operations.ts';

/** The HTTP request that stands in for a method of `Operations`. */
interface Call {
  readonly method?: 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: string;
  /** Restores the values that JSON has no type for. */
  readonly revive?: (key: string, value: unknown) => unknown;
  /** Set if the request contains a secret, which must not be sent without TLS. */
  readonly needsTls?: true;
}

/**
 * The routes behind the commands for a running server. The console uses the same routes, so a user
 * has the same permissions in both.
 */
const calls = {
  status: () => ({ path: '/api/status', revive: serverIds }),
  overview: () => ({ path: '/api/overview', revive: serverIds }),
  health: (isLocal) => ({ path: isLocal ? '/api/health?local' : '/api/health' }),
  load: () => ({ path: '/api/load', revive: bucketLimits }),
  sessions: () => ({ path: '/api/sessions' }),
  kill: (id) => ({ method: 'POST', path: `/api/sessions/${id}/kill` }),
  statements: (query) => ({ path: `/api/statements?${queryString(query)}` }),
  resetStatements: (database) => ({
    method: 'DELETE',
    path: `/api/statements?${queryString({ database })}`,
  }),
  settings: () => ({ path: '/api/settings' }),
  change: (name, value) => ({ method: 'PUT', path: `/api/settings/${name}`, body: value }),
  invite: (invitation) => ({
    method: 'POST',
    path: '/api/invitations',
    body: JSON.stringify(invitation),
    revive: (key, value) =>
      key === 'id' || key === 'secret' ? Buffer.from(String(value), 'base64url') : value,
    needsTls: true,
  }),
} satisfies { readonly [Q in keyof Operations]?: (...given: Parameters<Operations[Q]>) => Call };

/** The methods of `Operations` that can be called from another machine. */
export type RemoteOperation = keyof typeof calls;

/** A server's refusal of a request. `code` is that of its `HttpError`. */
export class Refusal extends Failure {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

const logIn = 'pass --auth-token, or name your certificate with --tls-dir';
const nameCertificate = 'name your certificate with --tls-dir';

/** What the user can do about a refusal, by its code. */
const nextSteps: { readonly [code: string]: string } = {
  LOGIN_NEEDED: logIn,
  CERTIFICATE_NEEDED: nameCertificate,
  NOT_FOUND: 'the server may be too old for this command: run the command on its machine',
};

/**
 * Calls a method on the server at `address`, through the HTTP API on its main port.
 * @throws Refusal if the server rejects the request, or else Failure or ClientError
 */
export async function askRemoteServer<Q extends RemoteOperation>(
  address: string,
  { dial, timeout }: { readonly dial: Dial; readonly timeout: number },
  operation: Q,
  ...given: Parameters<Operations[Q]>
): Promise<OperationResult<Q>> {
  const call = (calls[operation] as (...given: unknown[]) => Call)(...given);
  const signal = AbortSignal.timeout(timeout);
  let socket: Socket | undefined;
  try {
    socket = await openSocket(address, signal, dial);
    if (call.needsTls && !('encrypted' in socket)) {
      throw new Failure(`this command needs TLS to ${address}: ${nameCertificate}`);
    }
    const response = await send(socket, call, dial, signal);
    return parseResponse(
      address,
      call,
      response.statusCode,
      await text(response),
    ) as OperationResult<Q>;
  } catch (error) {
    if (error instanceof Failure) throw error;
    if (signal.aborted) throw new Failure(`${address} did not respond within ${timeout} ms`);
    if (error instanceof ClientError) throw error;
    throw transportFailure(address, error as NodeJS.ErrnoException);
  } finally {
    socket?.on('error', () => {}).destroy();
  }
}

function send(
  socket: Socket,
  { body, method, path }: Call,
  { login }: Dial,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const authorization = basicAuthorization(login);
  // Without TLS, a server rejects a public host name that it does not know as its own. That check
  // protects browsers from DNS rebinding, and always admits this name.
  const headers = { host: 'localhost', ...(authorization && { authorization }) };
  return new Promise((resolve, reject) => {
    request({ createConnection: () => socket, headers, method, path, signal }, resolve)
      .on('error', reject)
      .end(body);
  });
}

function parseResponse(address: string, call: Call, status = 0, body = ''): unknown {
  let json: { readonly code?: string; readonly message?: string };
  try {
    json = Object(JSON.parse(body, status === 200 ? call.revive : undefined));
  } catch {
    // A port that requires TLS turns plain HTTP away before any route sees it, and not in JSON.
    if (/\bTLS\b/.test(body)) throw new Failure(`${address} requires TLS: ${nameCertificate}`);
    const [line = ''] = body.slice(0, 200).split('\n');
    throw new Failure(`${address} did not respond as dqlited does: ${status} ${escaped(line)}`);
  }
  if (status === 200) return json;
  const { code = '', message = `status ${status}` } = json;
  const next = Object.hasOwn(nextSteps, code) ? `; ${nextSteps[code]}` : '';
  throw new Refusal(code, `${address}: ${escaped(String(message))}${next}`);
}

function transportFailure(address: string, error: NodeJS.ErrnoException): Error {
  const isNotHttp = error.code === 'ECONNRESET' || error.code?.startsWith('HPE_') === true;
  if (!isNotHttp) return connectionError(address, error);
  return new Failure(
    `${address} closed the connection without an HTTP response: it is stopping, runs with --no-http, or is not dqlited`,
  );
}

function queryString(parameters: object): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return String(new URLSearchParams(given));
}

/** A server id is a number in JSON, or a string if it exceeds 2^53. */
function serverIds(key: string, value: unknown): unknown {
  return key === 'id' ? BigInt(value as number | string) : value;
}

/** The last bucket of a histogram has no upper limit, which JSON turns into null. */
function bucketLimits(key: string, value: unknown): unknown {
  if (key !== 'limitsMs') return value;
  return (value as (number | null)[]).map((limit) => limit ?? Number.POSITIVE_INFINITY);
}
