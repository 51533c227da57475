import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';

/** The parse errors that `node:http` reports with a status other than 400. */
const statuses: Readonly<Record<string, number>> = {
  HPE_HEADER_OVERFLOW: 431,
  HPE_CHUNK_EXTENSIONS_OVERFLOW: 413,
};

/** Returns true if the error code comes from the HTTP parser, and not from the socket. */
export function isParseError(code: string | undefined): code is string {
  return code?.startsWith('HPE_') === true;
}

/** Writes the response that `node:http` would send for a parse error. */
export function refuseMalformed(socket: Socket, code: string): void {
  const status = statuses[code] ?? 400;
  socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`);
}
