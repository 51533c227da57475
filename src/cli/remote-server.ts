import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { Failure } from '../base/errors.ts';
import { escaped } from '../base/terminal-text.ts';
import { basicAuthorization } from '../client/internal.ts';
import { type OperationRow, Refusal } from '../observe/operation-row.ts';
import {
  type OperationName,
  type OperationResult,
  type Operations,
  operationTable,
} from '../observe/operations.ts';
import { requestStream } from '../runtime/native/request-stream.ts';
import { ClientError } from '../wire/client-error.ts';
import { openSocket } from '../wire/cluster-guard.ts';
import { connectionError, type Dial } from '../wire/socket.ts';

const logIn = 'pass --auth-token, or name your certificate with --tls-dir';
const nameCertificate = 'name your certificate with --tls-dir';

/** What the user can do about a refusal, by its code. */
const nextSteps: { readonly [code: string]: string } = {
  LOGIN_NEEDED: logIn,
  CERTIFICATE_NEEDED: nameCertificate,
  NOT_FOUND: 'the server may be too old for this command: run the command on its machine',
};

/**
 * Calls an operation on the server at `address`, through the HTTP API on its main port. The console
 * uses the same routes, so a user has the same permissions in both.
 * @throws Refusal if the server rejects the request, or else Failure or ClientError
 */
export async function askRemoteServer<Q extends OperationName>(
  address: string,
  { dial, timeout }: { readonly dial: Dial; readonly timeout: number },
  operation: Q,
  ...given: Parameters<Operations[Q]>
): Promise<OperationResult<Q>> {
  const row = operationTable[operation] as OperationRow;
  const signal = AbortSignal.timeout(timeout);
  let socket: Socket | undefined;
  try {
    socket = await openSocket(address, signal, dial);
    if (row.needsTls && !('encrypted' in socket)) {
      throw new Failure(`this command needs TLS to ${address}: ${nameCertificate}`);
    }
    const response = await send(socket, row, given, dial, signal);
    const body = await text(response);
    return parseResponse(address, row, response.statusCode, body) as OperationResult<Q>;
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
  { encode, method, path: pattern }: OperationRow,
  given: unknown[],
  { login }: Dial,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const { body, names, query } = encode?.(...given) ?? {};
  const filled = pattern.replace(/:(\w+)/g, (_, name) => encodeURIComponent(names?.[name] ?? ''));
  const path = query === undefined ? filled : `${filled}?${query}`;
  const authorization = basicAuthorization(login);
  // Without TLS, a server rejects a public host name that it does not know as its own. That check
  // protects browsers from DNS rebinding, and always admits this name.
  const headers = { host: 'localhost', ...(authorization && { authorization }) };
  return new Promise((resolve, reject) => {
    request(
      { createConnection: () => requestStream(socket), headers, method, path, signal },
      resolve,
    )
      .on('error', reject)
      .end(body);
  });
}

function parseResponse(address: string, row: OperationRow, status = 0, body = ''): unknown {
  if (status === 200 && row.textType !== undefined) return body;
  let json: { readonly code?: string; readonly message?: string };
  try {
    json = Object(JSON.parse(body, status === 200 ? row.revive : undefined));
  } catch {
    // A port that requires TLS turns plain HTTP away before any route sees it, and not in JSON.
    if (/\bTLS\b/.test(body)) throw new Failure(`${address} requires TLS: ${nameCertificate}`);
    const [line = ''] = body.slice(0, 200).split('\n');
    throw new Failure(`${address} did not respond as dqlited does: ${status} ${escaped(line)}`);
  }
  if (status === 200) return json;
  const { code = '', message = `status ${status}` } = json;
  const next = Object.hasOwn(nextSteps, code) ? `; ${nextSteps[code]}` : '';
  throw new Refusal(status, code, `${address}: ${escaped(String(message))}${next}`);
}

function transportFailure(address: string, error: NodeJS.ErrnoException): Error {
  const isNotHttp = error.code === 'ECONNRESET' || error.code?.startsWith('HPE_') === true;
  if (!isNotHttp) return connectionError(address, error);
  return new Failure(
    `${address} closed the connection without an HTTP response: it is stopping, runs with --no-http, or is not dqlited`,
  );
}
