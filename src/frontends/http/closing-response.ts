import { type ServerResponse, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { HttpError } from './http-error.ts';
import { safeHeaders } from './safe-response.ts';

/**
 * Serializes an error as the last response of a connection, for cases in which `node:http` has no
 * response object or a handler is still using it.
 * @param method the request's method, if it is known
 */
export function closingResponse(error: HttpError, method?: string): string {
  const { code, message, status } = error;
  const body = `${JSON.stringify({ code, message })}\n`;
  const headers = {
    ...safeHeaders,
    ...error.headers,
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    Date: new Date().toUTCString(),
    Connection: 'close',
  };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n`;
  return method === 'HEAD' ? head : head + body;
}

/**
 * Closes a connection, which stops the handler of `response`. If that response has not begun, the
 * client receives `error` in its place. Otherwise its framing shows that it is incomplete.
 */
export function abortConnection(
  socket: Socket,
  response: ServerResponse | undefined,
  error: HttpError,
): void {
  if (socket.writable && socket.writableLength === 0 && response?.headersSent !== true) {
    socket.end(closingResponse(error, response?.req.method), () => socket.destroy());
    // A request that is still arriving must not be completed and run.
    response?.req.pause();
  } else socket.destroy();
}
