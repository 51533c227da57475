import { STATUS_CODES } from 'node:http';
import type { ShortResponse } from '../round-trip.ts';
import { safeHeaders } from '../safe-response.ts';
import { keepAliveMs } from '../timeouts.ts';

/** The status line and the security headers, by status. */
const openings = new Map<number, Buffer>();

/** The headers that `node:http` appends, as of `closingSecond`. */
let closing = Buffer.alloc(0);
let closingSecond = 0;

/** Serializes a response to a keep-alive request, byte for byte as `node:http` would. */
export function responseBytes({ body, bodyBytes, headers, status, type }: ShortResponse): Buffer {
  const first = openingOf(status);
  const middle = `${linesOf(headers)}content-type: ${type}\r\ncontent-length: ${bodyBytes}\r\n`;
  const last = currentClosing();
  const bodyAt = first.length + middle.length + last.length;
  const bytes = Buffer.allocUnsafe(bodyAt + bodyBytes);
  bytes.set(first);
  bytes.write(middle, first.length, 'latin1');
  bytes.set(last, bodyAt - last.length);
  if (typeof body === 'string') bytes.write(body, bodyAt);
  else bytes.set(body, bodyAt);
  return bytes;
}

function openingOf(status: number): Buffer {
  let opening = openings.get(status);
  if (opening === undefined) {
    const reason = STATUS_CODES[status] ?? 'unknown';
    opening = Buffer.from(`HTTP/1.1 ${status} ${reason}\r\n${linesOf(safeHeaders)}`);
    openings.set(status, opening);
  }
  return opening;
}

function currentClosing(): Buffer {
  const second = Math.floor(Date.now() / 1000);
  if (second !== closingSecond) {
    closingSecond = second;
    const lines = linesOf({
      Date: new Date(second * 1000).toUTCString(),
      Connection: 'keep-alive',
      'Keep-Alive': `timeout=${keepAliveMs / 1000}`,
    });
    closing = Buffer.from(`${lines}\r\n`);
  }
  return closing;
}

function linesOf(headers: ShortResponse['headers']): string {
  let lines = '';
  for (const name in headers) lines += `${name}: ${headers[name]}\r\n`;
  return lines;
}
