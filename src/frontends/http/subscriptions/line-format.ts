import type { IncomingMessage } from 'node:http';
import { escapedBreaks } from '../../../base/json.ts';
import type { HttpError } from '../http-error.ts';

/** Without this header, nginx keeps the lines until its buffer is full. */
const unbuffered = { 'x-accel-buffering': 'no' } as const;

/** The response headers for server-sent events. */
export const eventStreamHeaders = { 'content-type': 'text/event-stream', ...unbuffered } as const;

/** The response headers for JSON lines. */
export const jsonLinesHeaders = { 'content-type': 'application/x-ndjson', ...unbuffered } as const;

/** Whether the client asks for server-sent events instead of JSON lines. */
export function acceptsEvents({ headers }: IncomingMessage): boolean {
  return /text\/event-stream(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(headers.accept ?? '');
}

/** The last line of a subscription that has failed. */
export function errorJsonOf({ code, message }: HttpError): string {
  return escapedBreaks(JSON.stringify({ error: { code, message } }));
}
