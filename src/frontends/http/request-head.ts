import type { IncomingMessage } from 'node:http';

/** The request line and headers of a request, and its connection. */
export type RequestHead = Readonly<
  Pick<IncomingMessage, 'headers' | 'headersDistinct' | 'method' | 'socket' | 'url'>
>;
