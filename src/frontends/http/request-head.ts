import type { IncomingMessage } from 'node:http';

/** The request line and headers of a request, and its connection. */
export type RequestHead = Readonly<
  Pick<IncomingMessage, 'headers' | 'method' | 'rawHeaders' | 'socket' | 'url'>
>;

/**
 * Returns every value of the header with this lowercase name. `headersDistinct` cannot be used,
 * because on Node.js 20.19 it throws if any header has a name such as `constructor`.
 */
export function headerValues({ rawHeaders }: RequestHead, name: string): string[] {
  return rawHeaders.filter((_, i) => i % 2 === 1 && rawHeaders[i - 1]?.toLowerCase() === name);
}
