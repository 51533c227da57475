import { escapedBreaks } from '../../../base/json.ts';
import type { HttpError } from '../http-error.ts';
import type { RequestHead } from '../request-head.ts';

/** Without this header, nginx holds back lines until its buffer is full. */
const unbuffered = { 'x-accel-buffering': 'no' } as const;

/** The response headers for server-sent events. */
export const eventStreamHeaders = { 'content-type': 'text/event-stream', ...unbuffered } as const;

/** The response headers for JSON lines. */
export const jsonLinesHeaders = { 'content-type': 'application/x-ndjson', ...unbuffered } as const;

/** Returns true if the client asks for server-sent events instead of JSON lines. */
export function acceptsEvents({ headers }: RequestHead): boolean {
  return /text\/event-stream(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(headers.accept ?? '');
}

/** Returns the final line of a failed subscription. */
export function errorJsonOf({ code, message }: HttpError): string {
  return escapedBreaks(JSON.stringify({ error: { code, message } }));
}
