import type { Exchange } from '../exchange.ts';
import { HttpError } from '../http-error.ts';
import { headerValues, type RequestHead } from '../request-head.ts';
import type { Route } from '../route.ts';
import { acceptsEvents, errorJsonOf, eventStreamHeaders } from './line-format.ts';

/**
 * Makes a route send retryable errors to an `EventSource` as an event, with status 200. Under the
 * HTML standard, any other status closes an `EventSource` permanently, whereas the end of a stream
 * makes it reconnect.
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

/**
 * Returns an `id:` field that repeats the `Last-Event-ID` of the client's request. Under the HTML
 * standard, a first event without an id would make an `EventSource` forget that id, which is its
 * position in the stream.
 */
function idFieldOf(request: RequestHead): string {
  const [id] = headerValues(request, 'last-event-id');
  return id ? `id: ${id}\n` : '';
}
