import type { IncomingMessage } from 'node:http';
import type { Exchange } from '../exchange.ts';
import { HttpError } from '../http-error.ts';
import type { Route } from '../route.ts';
import { acceptsEvents, errorJsonOf, eventStreamHeaders } from './line-format.ts';

/**
 * Makes a route send retryable errors to an `EventSource` as an event, with status 200. The HTML
 * standard closes an `EventSource` for good on any other status, but reconnects after a stream ends.
 */
export function withRetryableErrorsAsEvents(route: Route): Route {
  const handle = async (exchange: Exchange): Promise<void> => {
    const { request, response } = exchange;
    try {
      await route.handle(exchange);
    } catch (error) {
      const isRetryable = error instanceof HttpError && error.status === 503;
      const mayBeEventSource = request.method === 'GET' && acceptsEvents(request);
      if (!isRetryable || !mayBeEventSource || response.headersSent) throw error;
      response.writeHead(200, eventStreamHeaders);
      response.end(`${idFieldOf(request)}event: error\ndata: ${errorJsonOf(error)}\n\n`);
    }
  };
  return { ...route, handle };
}

/** By the standard, a stream's first event without an id makes the client forget its cursor. */
function idFieldOf({ headersDistinct }: IncomingMessage): string {
  const id = headersDistinct['last-event-id']?.[0];
  return id ? `id: ${id}\n` : '';
}
